//! Saves alerts and delivers them.
//!
//! Each receiver has its own outbox and its own task, so one that hangs delays no other. The
//! outbox is in memory, and an actor copies it to disk. Checks and deliveries wait for that copy,
//! but only up to a timeout, so a disk that fails or hangs cannot stop an alert.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use actor::Actor;
use anyhow::{Context as _, ensure};
use deadline::Deadline;
use futures_util::future::join_all;
use parking_lot::Mutex;
use reqwest::Client;
use scheduler::Scheduler;
use shutdown::Shutdown;
use tokio::sync::Notify;
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::config::Config;
use crate::history::now;
use crate::outbox::{self, Alert, Outbox};
use crate::receiver::{Message, Receiver, State};
use crate::reserved_file::ReservedFile;
use crate::text::log;

const SAVE_TIMEOUT: Duration = Duration::from_secs(5);
const SAVE_RETRY_INTERVAL: Duration = Duration::from_secs(1);
const SAVER_MAILBOX: usize = 64;
/// The disk space that is reserved for an outbox. An alert takes about 150 bytes.
const RESERVED_BYTES: usize = 64 << 10;
const RESERVED_BYTES_PER_SITE: usize = 1 << 10;
const FIRST_BACKOFF: Duration = Duration::from_millis(500);
const MAX_BACKOFF: Duration = Duration::from_mins(1);
/// After this many rejections in a row, a message is dropped once other alerts wait behind it.
const MAX_REJECTIONS: u32 = 3;

/// Queues each alert for all configured receivers.
#[derive(Debug)]
pub(crate) struct Alerts {
    channels: Vec<Channel>,
}

/// One receiver with its outbox, and the actor that saves the outbox.
#[derive(Clone, Debug)]
struct Channel {
    shared: Arc<Shared>,
    saver: actor::Handle<Saver>,
}

/// The state of one receiver that the checks, its delivery task and its [`Saver`] share.
#[derive(Debug)]
struct Shared {
    receiver: Receiver,
    outbox: Mutex<Outbox>,
    alert_added: Notify,
    has_unsaved_changes: AtomicBool,
    last_save_failed: AtomicBool,
}

/// The actor that writes an outbox to its file.
///
/// Each request saves all changes so far, so requests queued behind it often have nothing to write.
#[derive(Debug)]
struct Saver {
    shared: Arc<Shared>,
    file: ReservedFile,
}

impl Alerts {
    /// Opens each receiver's outbox, and starts the tasks that deliver and save its alerts.
    ///
    /// The outboxes are next to the SQLite file, or in the working directory if there is none.
    pub(crate) fn start(
        config: &Config,
        client: &Client,
        jobs: &mut Scheduler,
        shutdown: &Shutdown,
    ) -> anyhow::Result<Self> {
        let is_file = !config.store.contains("://") && config.store != ":memory:";
        let prefix = if is_file { config.store.as_str() } else { "sitewatch" };
        let mut channels = Vec::new();
        for receiver in &config.receivers {
            let name = format!("{prefix}.{:08x}.alerts", receiver.id());
            let channel = Channel::open(&name, receiver, config)
                .with_context(|| format!("cannot open the outbox {name}"))?;
            channels.push(channel.clone());

            let deliveries =
                channel.clone().deliver(client.clone(), config.group, shutdown.clone());
            shutdown.spawn("the alerts", deliveries);
            jobs.every(SAVE_RETRY_INTERVAL, move || {
                let channel = channel.clone();
                async move { channel.save().await }
            });
        }
        Ok(Self { channels })
    }

    pub(crate) async fn down(&self, site: &str, problem: &str) {
        self.report(|outbox| outbox.report_down(site, problem)).await;
    }

    pub(crate) async fn up(&self, site: &str, downtime: Option<i64>) {
        self.report(|outbox| outbox.report_up(site, downtime)).await;
    }

    pub(crate) async fn certificate_expires(&self, site: &str, expiry: i64) {
        self.report(|outbox| outbox.report_certificate(site, expiry)).await;
    }

    /// Returns whether some receiver's latest alert about the site says that it is down.
    pub(crate) fn is_down(&self, site: &str) -> bool {
        self.channels.iter().any(|channel| channel.shared.outbox.lock().is_down(site))
    }

    pub(crate) fn can_be_saved(&self) -> bool {
        !self.channels.iter().any(|channel| channel.shared.last_save_failed.load(SeqCst))
    }

    /// Returns the number of undelivered alerts of all receivers.
    pub(crate) fn waiting(&self) -> usize {
        self.channels.iter().map(|channel| channel.shared.outbox.lock().len()).sum()
    }

    /// Applies `change` to every outbox, and saves those for which it returns `true`.
    async fn report(&self, change: impl Fn(&mut Outbox) -> bool) {
        let mut saves = Vec::new();
        for channel in &self.channels {
            let mut outbox = channel.shared.outbox.lock();
            let is_changed = change(&mut outbox);
            if is_changed {
                channel.shared.has_unsaved_changes.store(true, SeqCst);
                channel.shared.alert_added.notify_one();
                saves.push(channel.save());
            }
        }
        join_all(saves).await;
    }
}

impl Channel {
    fn open(name: &str, receiver: &Receiver, config: &Config) -> anyhow::Result<Self> {
        let reserve = RESERVED_BYTES + RESERVED_BYTES_PER_SITE * config.sites.len();
        let (file, saved) = ReservedFile::open(name, reserve)?;
        let mut outbox = match saved {
            Some(json) => serde_json::from_str(&json)?,
            None => Outbox::default(),
        };
        let names = config.sites.iter().map(|site| site.name.as_str()).collect();
        let is_changed = outbox.retain_sites(&names);

        let shared = Arc::new(Shared {
            receiver: receiver.clone(),
            outbox: Mutex::new(outbox),
            alert_added: Notify::new(),
            has_unsaved_changes: AtomicBool::new(is_changed),
            last_save_failed: AtomicBool::new(false),
        });
        let (saver, _) = actor::spawn(Saver { shared: Arc::clone(&shared), file }, SAVER_MAILBOX);
        Ok(Self { shared, saver })
    }

    /// Waits until the earlier changes are on disk, or until that has failed or timed out.
    async fn save(&self) {
        let result = Deadline::after(SAVE_TIMEOUT).run(self.saver.call(())).await;
        if result.is_err() {
            self.shared.last_save_failed.store(true, SeqCst);
        }
    }

    /// Sends the alerts in order until shutdown.
    async fn deliver(self, client: Client, group_delay: Duration, shutdown: Shutdown) {
        while !shutdown.is_stopping() {
            let oldest_age = self.shared.outbox.lock().oldest_age();
            let Some(age) = oldest_age else {
                shutdown.run(self.shared.alert_added.notified()).await;
                continue;
            };
            // Sites that share a cause fail within moments of each other. Waiting combines their alerts.
            let _ = timeout(group_delay.saturating_sub(age), shutdown.stopped()).await;
            let group = self.shared.outbox.lock().next_group();

            // Save before sending. Otherwise a crash could make the outbox forget that it reported
            // a site as down, and the receiver would never be told of the recovery.
            self.save().await;
            let Some(()) = shutdown.run(self.send(&client, &group)).await else { return };
            self.shared.outbox.lock().remove(&group);
            self.shared.has_unsaved_changes.store(true, SeqCst);
            self.save().await;
        }
    }

    /// Retries until the group is delivered, or is rejected and holds up other alerts.
    async fn send(&self, client: &Client, group: &[Alert]) {
        let Shared { receiver, outbox, .. } = &*self.shared;
        let origin = receiver.origin();
        let mut backoff = FIRST_BACKOFF;
        let mut rejections = 0;
        loop {
            let message = outbox::message(group);
            let Err(failure) = receiver.send(client, &message).await else { return };
            log(&format!("cannot send an alert to {origin}: {}", failure.reason));

            rejections = if failure.is_rejection { rejections + 1 } else { 0 };
            let holds_up_others = outbox.lock().len() > group.len();
            if rejections >= MAX_REJECTIONS && holds_up_others {
                log(&format!("dropped an alert that {origin} rejects: {}", message.text));
                return;
            }
            #[expect(
                clippy::disallowed_methods,
                reason = "a receiver does not say when it is back"
            )]
            tokio::time::sleep(backoff).await;
            backoff = MAX_BACKOFF.min(2 * backoff);
        }
    }
}

impl Actor for Saver {
    type Message = ();
    type Reply = ();

    async fn handle(&mut self, (): ()) {
        let shared = &self.shared;
        // The flag is cleared before the outbox is read, so a change in between sets it again.
        let has_changes = shared.has_unsaved_changes.swap(false, SeqCst);
        let mut result = Ok(());
        if has_changes {
            let json = serde_json::to_string(&*shared.outbox.lock());
            let json = json.expect("an outbox has only strings as keys");
            result = block_in_place(|| self.file.write(&json));
        }

        let failed_before = shared.last_save_failed.swap(result.is_err(), SeqCst);
        if let Err(error) = result {
            shared.has_unsaved_changes.store(true, SeqCst);
            if !failed_before {
                log(&format!("cannot save the alerts for {}: {error}", shared.receiver.origin()));
            }
        }
    }
}

/// Sends a test message to every receiver, and prints what each answered.
pub(crate) async fn send_test(config: &Config, client: &Client) -> anyhow::Result<()> {
    ensure!(!config.receivers.is_empty(), "the configuration has no `receivers`");
    let text = format!("This is a test of the alerts of {}", config.title);
    let message = Message { state: State::Test, sites: Vec::new(), text, at: now() };
    let sends = config.receivers.iter().map(|receiver| receiver.send(client, &message));
    let results = join_all(sends).await;

    for (index, receiver) in config.receivers.iter().enumerate() {
        let answer = match &results[index] {
            Ok(()) => "accepted",
            Err(failure) => failure.reason.as_str(),
        };
        println!("receiver {} at {}: {answer}", index + 1, receiver.origin());
    }
    ensure!(results.iter().all(Result::is_ok), "not every receiver accepted the message");
    println!("Check that it has arrived: ntfy accepts any topic, even a mistyped one.");
    Ok(())
}
