//! The state that all tasks share: the store, the receivers, and the problems that the page reports.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::time::Duration;

use anyhow::Context as _;
use chrono::Utc;
use metrics::Metrics;
use parking_lot::Mutex;
use reqwest::{Client, redirect};
use shutdown::Shutdown;
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::config::Config;
use crate::receiver::Receiver;
use crate::store::Store;

/// How long a task waits before it tries the store again.
pub(crate) const STORE_RETRY_DELAY: Duration = Duration::from_secs(1);

pub(crate) struct Courier {
    pub(crate) store: Store,
    pub(crate) receivers: BTreeMap<String, Receiver>,
    /// Wakes the task that routes the outbox.
    pub(crate) outbox_changed: Notify,
    pub(crate) metrics: Metrics,
    pub(crate) shutdown: Shutdown,
    problems: Mutex<BTreeMap<Part, String>>,
}

/// A part of the program that can fail for a while. The most important one comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Part {
    Store,
    Outbox,
    Rabbit,
    #[cfg(feature = "kafka")]
    Kafka,
}

impl Part {
    pub(crate) fn headline(self) -> &'static str {
        match self {
            Self::Store => "Cannot write to the store",
            Self::Outbox => "Cannot route the outbox",
            Self::Rabbit => "Cannot consume from RabbitMQ",
            #[cfg(feature = "kafka")]
            Self::Kafka => "Cannot consume from Kafka",
        }
    }
}

impl Courier {
    pub(crate) async fn open(config: &Config) -> anyhow::Result<Self> {
        // A redirect could point a request at the internal network.
        let client =
            Client::builder().user_agent("courier").redirect(redirect::Policy::none()).build()?;
        let mut receivers = BTreeMap::new();
        for receiver in &config.receivers {
            let name = receiver.name.clone();
            receivers.insert(name, Receiver::new(receiver.clone(), client.clone())?);
        }
        Ok(Self {
            store: Store::open(&config.store).await.context("cannot open the store")?,
            receivers,
            outbox_changed: Notify::new(),
            metrics: Metrics::default(),
            shutdown: Shutdown::new(),
            problems: Mutex::default(),
        })
    }

    /// Finds a receiver by its current or its former name.
    pub(crate) fn receiver(&self, name: &str) -> Option<&Receiver> {
        let was_renamed =
            |receiver: &&Receiver| receiver.config.former_name.as_deref() == Some(name);
        self.receivers.get(name).or_else(|| self.receivers.values().find(was_renamed))
    }

    /// Waits for `duration`, or until shutdown.
    pub(crate) async fn pause(&self, duration: Duration) {
        let _ = timeout(duration, self.shutdown.stopped()).await;
    }

    /// Records whether a part works. An error is logged once, and shown on the page while it lasts.
    pub(crate) fn set_status<T>(&self, part: Part, result: &anyhow::Result<T>) {
        let Err(error) = result else {
            self.problems.lock().remove(&part);
            return;
        };
        let problem = error.root_cause().to_string();
        let previous = self.problems.lock().insert(part, problem.clone());
        if previous.as_ref() != Some(&problem) {
            log(&format!("{}: {problem}", part.headline()));
        }
    }

    /// Returns the most serious of the current problems.
    pub(crate) fn problem(&self) -> Option<(Part, String)> {
        let problems = self.problems.lock();
        problems.first_key_value().map(|(part, problem)| (*part, problem.clone()))
    }
}

/// Prints a line to standard error. Unlike `eprintln!`, this does not panic on a full disk.
pub(crate) fn log(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

/// Returns the time in milliseconds since 1970.
pub(crate) fn now() -> i64 {
    Utc::now().timestamp_millis()
}
