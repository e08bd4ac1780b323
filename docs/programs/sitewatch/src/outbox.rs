//! The alerts that wait for one receiver, together with what that receiver has been told.
//!
//! Every check reports its site's status, and an alert is queued if that differs from the last
//! one. The status and the queue are saved as one document. So after a crash the outbox itself
//! knows that it still owes an "is back", even if the history has lost the incident.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::history::now;
use crate::receiver::{Message, State};
use crate::text;

/// A message spells out this many alerts, and counts the rest.
const MAX_LINES: usize = 10;
/// A message that is older than this, in milliseconds, says when its first alert was raised.
const LATE_AFTER: i64 = 5 * 60 * 1000;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Outbox {
    /// The sites whose latest alert said that they are down.
    down: BTreeSet<String>,
    /// For each site, the expiry of the last certificate that was warned about.
    certificates: BTreeMap<String, i64>,
    /// Oldest first.
    waiting: Vec<Alert>,
    next_id: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Alert {
    id: u64,
    site: String,
    state: State,
    text: String,
    /// When the alert was raised, in milliseconds since 1970.
    at: i64,
    #[serde(skip, default = "Instant::now")]
    queued: Instant,
}

/// The methods that report a status return whether they queued an alert.
impl Outbox {
    pub(crate) fn report_down(&mut self, site: &str, problem: &str) -> bool {
        let is_new = self.down.insert(site.to_owned());
        if is_new {
            self.push(site, State::Down, format!("{site} is down: {problem}"));
        }
        is_new
    }

    pub(crate) fn report_up(&mut self, site: &str, downtime: Option<i64>) -> bool {
        let was_down = self.down.remove(site);
        if was_down {
            let text = match downtime {
                Some(downtime) => format!("{site} is back after {}", text::duration(downtime)),
                None => format!("{site} is back"),
            };
            self.push(site, State::Up, text);
        }
        was_down
    }

    pub(crate) fn report_certificate(&mut self, site: &str, expiry: i64) -> bool {
        // Servers behind one address may alternate between certificates.
        let is_new = self.certificates.get(site).is_none_or(|previous| expiry > *previous);
        if is_new {
            self.certificates.insert(site.to_owned(), expiry);
            let remaining = text::duration(expiry - now());
            let text = format!("The certificate of {site} expires in {remaining}");
            self.push(site, State::Certificate, text);
        }
        is_new
    }

    /// Forgets the sites that are no longer monitored, and ends their incidents.
    pub(crate) fn retain_sites(&mut self, sites: &HashSet<&str>) -> bool {
        self.certificates.retain(|site, _| sites.contains(site.as_str()));
        let removed: Vec<String> =
            self.down.extract_if(.., |site| !sites.contains(site.as_str())).collect();
        for site in &removed {
            self.push(site, State::Removed, format!("{site} is no longer monitored"));
        }
        !removed.is_empty()
    }

    pub(crate) fn is_down(&self, site: &str) -> bool {
        self.down.contains(site)
    }

    pub(crate) fn len(&self) -> usize {
        self.waiting.len()
    }

    /// Returns how long the oldest alert has waited in this process.
    pub(crate) fn oldest_age(&self) -> Option<Duration> {
        self.waiting.first().map(|alert| alert.queued.elapsed())
    }

    /// Returns the alerts for the next message: the oldest, and others with the same state.
    ///
    /// Only the oldest alert of each site can be included, so that a site's alerts stay in order.
    pub(crate) fn next_group(&self) -> Vec<Alert> {
        let mut sites = HashSet::new();
        let mut group = Vec::new();
        for alert in &self.waiting {
            let is_oldest_of_site = sites.insert(&alert.site);
            if is_oldest_of_site && alert.state == self.waiting[0].state {
                group.push(alert.clone());
            }
        }
        group
    }

    pub(crate) fn remove(&mut self, group: &[Alert]) {
        let ids: HashSet<u64> = group.iter().map(|alert| alert.id).collect();
        self.waiting.retain(|alert| !ids.contains(&alert.id));
    }

    fn push(&mut self, site: &str, state: State, text: String) {
        let site = site.to_owned();
        let queued = Instant::now();
        self.waiting.push(Alert { id: self.next_id, site, state, text, at: now(), queued });
        self.next_id += 1;
    }
}

/// Combines a group, which must not be empty, into one message.
pub(crate) fn message(group: &[Alert]) -> Message {
    let first = &group[0];
    let count = group.len();
    let mut lines = Vec::new();
    if count > 1 {
        lines.push(match first.state {
            State::Down => format!("{count} sites are down"),
            State::Up => format!("{count} sites are back"),
            State::Removed => format!("{count} sites were removed"),
            State::Certificate | State::Test => format!("{count} certificates expire soon"),
        });
    }
    lines.extend(group.iter().take(MAX_LINES).map(|alert| alert.text.clone()));
    if count > MAX_LINES {
        lines.push(format!("and {} more", count - MAX_LINES));
    }

    let mut text = lines.join("\n");
    if now() - first.at > LATE_AFTER {
        let raised = chrono::DateTime::from_timestamp_millis(first.at).unwrap_or_default();
        text += &format!(" (delayed since {})", raised.format("%-d %b, %H:%M UTC"));
    }
    let sites = group.iter().map(|alert| alert.site.clone()).collect();
    Message { state: first.state, sites, text, at: first.at }
}
