//! What is known of the sites, and what of it the page shows. Whoever looks gets all of it once, and then each change.
//!
//! A check is judged at once, so that an alert waits for nothing. It is shown when it is stored, or when the store has
//! had its time: so what was shown is there again after a crash.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use axum::body::Bytes;
use batcher::Batches;
use broadcast_hub::{Hub, Subscriber};
use deadline::Deadline;
use live_page::event;
use metrics::Metrics;
use parking_lot::Mutex;

use crate::config::{Config, public};
use crate::page;
use crate::store::{HOUR, History, Rows, Store};

/// So many checks of each site are shown, and so many days.
pub(crate) const SHOWN: i64 = 90;
pub(crate) const DAY: i64 = 24 * HOUR;
/// What takes the store longer is shown before it is stored, and written later.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct Board {
    pub(crate) title: String,
    sites: Mutex<Vec<Site>>,
    /// All there is, made once for all who begin to look until something changes.
    all: Mutex<Option<Bytes>>,
    /// Each change, as it goes to those who look.
    changes: Hub<Bytes>,
    /// The last checks could be stored.
    pub(crate) stores: AtomicBool,
    pub(crate) metrics: Metrics,
}

#[derive(Debug)]
pub(crate) struct Site {
    pub(crate) name: String,
    pub(crate) address: Option<String>,
    /// When its certificate ends.
    pub(crate) certificate: Option<i64>,
    /// What is shown.
    pub(crate) history: History,
    /// Its part of the page, as it was last sent.
    pub(crate) card: String,
    /// What is known.
    state: State,
}

#[derive(Debug)]
struct State {
    /// How many checks there were.
    count: i64,
    last: Option<Instant>,
    /// How many failed in a row, and when the first did.
    failures: u32,
    began: i64,
    incident: Option<Incident>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Check {
    /// The first of a site has 0.
    pub(crate) number: i64,
    /// Milliseconds since 1970, as browsers count.
    pub(crate) at: i64,
    /// How long it took.
    pub(crate) ms: i64,
    /// What is wrong.
    pub(crate) problem: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Incident {
    pub(crate) began: i64,
    pub(crate) ended: Option<i64>,
    pub(crate) problem: String,
}

/// Milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) watched: i64,
    pub(crate) down: i64,
}

/// A check, and the incident that began or ended with it.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    site: usize,
    check: Check,
    /// The time since the check before.
    span: Span,
    pub(crate) incident: Option<Incident>,
}

impl Span {
    pub(crate) fn add(&mut self, other: Self) {
        self.watched += other.watched;
        self.down += other.down;
    }
}

impl Board {
    /// With what was stored before.
    pub(crate) async fn open(config: &Config, store: &mut Store) -> anyhow::Result<Self> {
        let (metrics, mut sites) = (Metrics::default(), Vec::new());
        for site in &config.sites {
            for result in ["up", "down"] {
                // From 0, or Prometheus would not see the first one as one more.
                metrics
                    .counter("sitewatch_checks_total", &[("result", result), ("site", &site.name)]);
            }
            let history = store.read(&site.name, now() / DAY - SHOWN).await?;
            let incident = history.incidents.last().filter(|it| it.ended.is_none()).cloned();
            let count = history.checks.last().map_or(0, |last| last.number + 1);
            let state = State { count, last: None, failures: 0, began: 0, incident };
            let address = (!site.hidden).then(|| public(&site.url));
            let (name, certificate, card) = (site.name.clone(), None, String::new());
            sites.push(Site { name, address, certificate, history, card, state });
        }
        let (title, changes, stores) = (config.title.clone(), Hub::new(1_000), true.into());
        let all = Mutex::default();
        Ok(Self { title, sites: Mutex::new(sites), all, changes, stores, metrics })
    }

    /// All there is, and what comes after it.
    pub(crate) fn look(&self) -> (Bytes, Subscriber<Bytes>) {
        let sites = self.sites.lock(); // nothing changes in between
        let mut all = self.all.lock();
        let all = all.get_or_insert_with(|| event(&page::all(&self.title, &sites)));
        (all.clone(), self.changes.subscribe())
    }

    pub(crate) fn page(&self) -> String {
        page::whole(&self.title, &self.sites.lock())
    }

    pub(crate) fn times(&self, number: usize) -> Option<String> {
        self.sites.lock().get(number).map(page::times)
    }

    /// Says what a check means. So many failures in a row are an incident, or three.
    pub(crate) fn judge(
        &self,
        number: usize,
        (at, took, problem): (i64, Duration, Option<String>),
        limit: Option<u32>,
    ) -> Change {
        let site = &mut self.sites.lock()[number];
        let State { count, last, failures, began, incident } = &mut site.state;
        // By this clock, which is never set. Before the first check nobody watched.
        let watched = last.replace(Instant::now()).map_or(took, |last| last.elapsed());
        let watched = watched.as_millis() as i64;
        let down = if problem.is_some() { watched } else { 0 };
        let check = Check { number: *count, at, ms: took.as_millis() as i64, problem };
        *count += 1;
        let mut news = None;
        match (&check.problem, &mut *incident) {
            (None, it) => {
                *failures = 0;
                news = it.take().map(|it| Incident { ended: Some(at), ..it });
            }
            (Some(problem), it) => {
                *failures = failures.saturating_add(1);
                if *failures == 1 {
                    *began = at;
                }
                if it.is_none() && *failures >= limit.unwrap_or(3) {
                    news = Some(Incident { began: *began, ended: None, problem: problem.clone() });
                    it.clone_from(&news);
                }
            }
        }
        Change { site: number, check, span: Span { watched, down }, incident: news }
    }

    /// Stores and shows all changes until the last who could add one is gone.
    pub(crate) async fn keep(&self, mut store: Store, mut batches: Batches<Change>) {
        let mut rows = Rows::default();
        while let Some(batch) = batches.next().await {
            for change in &batch {
                self.sites.lock()[change.site].note(change, &mut rows);
            }
            let write = async {
                if store.connect().await? {
                    rows = self.all_rows(&batch);
                }
                store.write(&rows).await
            };
            let error = match Deadline::after(PATIENCE).run(write).await {
                Ok(Ok(())) => None,
                Ok(Err(error)) => Some(error.to_string()),
                Err(_) => Some(format!("it takes more than {} s", PATIENCE.as_secs())),
            };
            if let Some(error) = &error
                && self.stores.load(Relaxed)
            {
                eprintln!("the history cannot be written: {error}");
            }
            self.stores.store(error.is_none(), Relaxed);
            if error.is_none() {
                rows = Rows::default();
            }
            self.show(batch);
        }
    }

    /// For a history that has nothing in it: what is shown, and what will be.
    fn all_rows(&self, batch: &[Change]) -> Rows {
        let (sites, mut rows) = (self.sites.lock(), Rows::default());
        for site in &*sites {
            site.note_all(&mut rows);
        }
        for change in batch {
            sites[change.site].note(change, &mut rows);
        }
        rows
    }

    /// One event for all of it: there may be a thousand who look.
    fn show(&self, batch: Vec<Change>) {
        let (mut sites, mut checked, mut is_more) = (self.sites.lock(), BTreeSet::new(), false);
        for change in batch {
            checked.insert(change.site);
            is_more |= change.incident.is_some() || change.check.number == 0;
            sites[change.site].show(change);
        }
        *self.all.lock() = None;
        self.changes.publish(event(&page::changes(&self.title, &mut sites, &checked, is_more)));
    }

    /// False if this certificate is a new one.
    pub(crate) fn certificate(&self, number: usize, ends: i64) -> bool {
        self.sites.lock()[number].certificate.replace(ends) == Some(ends)
    }
}

impl Site {
    fn note(&self, change: &Change, rows: &mut Rows) {
        let key = |of: i64| (self.name.clone(), of);
        rows.checks.insert(key(change.check.number), change.check.clone());
        rows.checks.remove(&key(change.check.number - SHOWN)); // it waits for a store that hangs
        rows.hours.entry(key(change.check.at / HOUR)).or_default().add(change.span);
        if let Some(incident) = &change.incident {
            rows.incidents.insert(key(incident.began), incident.clone());
        }
    }

    fn note_all(&self, rows: &mut Rows) {
        let key = |of: i64| (self.name.clone(), of);
        let History { checks, days, incidents } = &self.history;
        rows.checks.extend(checks.iter().map(|it| (key(it.number), it.clone())));
        for (day, span) in days {
            rows.hours.insert(key(day * 24), *span);
        }
        rows.incidents.extend(incidents.iter().map(|it| (key(it.began), it.clone())));
    }

    fn show(&mut self, Change { check, span, incident, .. }: Change) {
        let History { checks, days, incidents } = &mut self.history;
        days.entry(check.at / DAY).or_default().add(span);
        if days.len() > 2 * SHOWN as usize {
            days.pop_first(); // by their number, as a clock that jumps would take all
        }
        checks.push(check);
        checks.drain(..checks.len().saturating_sub(SHOWN as usize));
        if let Some(incident) = incident {
            incidents.retain(|it| it.began != incident.began);
            incidents.push(incident);
            incidents.drain(..incidents.len().saturating_sub(20));
        }
    }

    pub(crate) fn incident(&self) -> Option<&Incident> {
        self.history.incidents.last().filter(|it| it.ended.is_none())
    }
}

pub(crate) fn now() -> i64 {
    chrono::Utc::now().timestamp_millis()
}
