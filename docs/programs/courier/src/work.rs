//! The way of a message: from the outbox to all who want it, and there again and again until it has arrived.
//!
//! The queue knows what to do next, and the store what came of it. After a crash a step may be done again: its key is
//! known then.
//!
//! Two rules prevent head-of-line blocking. Each receiver has a fixed number of *lanes*, which are ordering keys of the
//! queue, so it cannot occupy more workers than that. A message that fails leaves its lane until it is retried. And of a
//! *line*, the messages that a sender wants delivered in order, only the oldest waiting one is in the queue. The others
//! stay in the store, where they occupy neither a lane nor a worker.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use chrono::Utc;
use circuit_breaker::State::{Closed, HalfOpen, Open};
use futures_util::future::try_join_all;
use job_queue::database::{JobQueue, Options, Policy, Priority};
use live_page::Board;
use metrics::Metrics;
use serde::{Deserialize, Serialize, de::IgnoredAny};
use serde_json::json;
use sha2::{Digest as _, Sha256};
use shutdown::Shutdown;
use tokio::select;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::send::{Answer, Receiver, Verdict};
use crate::store::{ADDRESS, AGAIN, Delivery, FORGET, NOTE, State, Store, TAKE_IN, TAKE_OUT};
use crate::web::{Refused, later};

/// After a crash a lane goes on when the lease of its first message is over. How often to try is no matter of the queue.
pub(crate) const QUEUE: Policy = Policy {
    lease: Duration::from_secs(5),
    max_attempts: u32::MAX,
    retry_delay: SECOND,
    key_retention: Duration::from_hours(1),
};
const SECOND: Duration = Duration::from_secs(1);
/// So often it looks for what others have put into the outbox.
const LOOK: Duration = Duration::from_millis(500);
/// The number of lanes per receiver. They spend more time waiting for the store than for the receiver.
pub(crate) const LANES: usize = 32;
/// For a try that is under way when the program stops.
const GRACE_PERIOD: Duration = Duration::from_secs(4);

pub(crate) struct Courier {
    pub(crate) store: Store,
    pub(crate) queue: JobQueue<Step>,
    pub(crate) receivers: BTreeMap<String, Receiver>,
    pub(crate) board: Board,
    /// So many days is kept what has arrived or failed.
    pub(crate) keep: u32,
    /// How to send a message.
    pub(crate) example: String,
    /// Something was taken in.
    pub(crate) came: Notify,
    pub(crate) metrics: Metrics,
    pub(crate) shutdown: Shutdown,
}

/// Of the outbox.
type Row = (i64, String, String, String, Option<String>);

#[derive(Clone)]
pub(crate) struct Message {
    pub(crate) topic: String,
    pub(crate) body: String,
    /// Two of a topic with the same key are one.
    pub(crate) key: Option<String>,
    /// Those of a line arrive in order.
    pub(crate) line: Option<String>,
}

/// The next try of a delivery, after so many.
#[derive(Serialize, Deserialize)]
pub(crate) struct Step {
    id: String,
    receiver: String,
    tries: i64,
    /// It is not in a lane yet, and gets there when its pause is over.
    pauses: bool,
}

impl Courier {
    /// Returns the message's id once it is on disk.
    pub(crate) async fn take_in(&self, message: Message) -> Result<String, Refused> {
        let Message { topic, body, key, line } = message;
        let key = key.unwrap_or_else(new_key);
        let is_good = |it: &String| (1..=200).contains(&it.len()) && !it.contains(char::is_control);
        let bad = |words: String| (StatusCode::BAD_REQUEST, words + "\n");
        if !is_good(&topic) || !is_good(&key) || !line.as_ref().is_none_or(is_good) {
            let rule = "topic, key and line have 1 to 200 bytes, and no control characters";
            return Err(bad(rule.to_owned()));
        }
        let json = serde_json::from_str::<IgnoredAny>(&body);
        json.map_err(|error| bad(format!("this is no JSON: {error}")))?;
        if !self.receivers.values().any(|it| it.config.wants(&topic)) {
            return Err((StatusCode::NOT_FOUND, format!("no receiver wants {topic}\n")));
        }
        let row = json!({ "topic": topic, "body": body, "key": key, "line": line });
        let written = self.store.write(TAKE_IN, row).await;
        written.map_err(|_| later("the store is away"))?;
        self.metrics.counter("courier_messages_total", &[]).add(1);
        self.came.notify_one();
        Ok(id(&topic, &key))
    }

    /// Sends on what came in, and forgets what is old.
    pub(crate) async fn sort(self: Arc<Self>) {
        let mut tidied: Option<Instant> = None;
        while !self.shutdown.is_stopping() {
            let sorted = self.sort_some().await;
            if let Err(error) = &sorted {
                eprintln!("what came in has to wait: {error:#}");
            }
            if !matches!(sorted, Ok(1..)) {
                let _ = timeout(LOOK, self.shutdown.run(self.came.notified())).await;
            }
            if tidied.is_none_or(|then| then.elapsed() > 60 * SECOND) {
                tidied = Some(Instant::now());
                let before = now() - i64::from(self.keep) * 86_400_000;
                let _ = self.store.write(FORGET, json!({ "before": before })).await; // or next time
            }
        }
    }

    /// If this is done twice, or by two processes, all is known the second time.
    async fn sort_some(&self) -> anyhow::Result<usize> {
        let columns = "number, topic, body, key, line";
        let found: Vec<Row> =
            self.store.read(columns, "outbox ORDER BY number LIMIT 100", &[]).await?;
        let (mut taken, mut all) = (Vec::new(), Vec::new());
        for (number, topic, body, key, line) in found {
            taken.push(json!({ "number": number }));
            let wants = |it: &&Receiver| it.config.wants(&topic);
            let names = self.receivers.values().filter(wants).map(|it| it.config.name.clone());
            let mut names: Vec<_> = names.collect();
            if names.is_empty() {
                names.push("nobody".into()); // so that the page shows it
            }
            let id = id(&topic, &key);
            let it = Delivery { id, topic, line, body, time: now(), ..Delivery::default() };
            all.extend(names.into_iter().map(|receiver| Delivery { receiver, ..it.clone() }));
        }
        self.store.write_all(ADDRESS, all.iter().map(|it| json!(it)).collect()).await?;

        let mut startable = Vec::new();
        let mut lines = BTreeSet::new();
        for delivery in all {
            if let Some(line) = delivery.line {
                lines.insert((delivery.receiver, line));
            } else {
                startable.push(delivery);
            }
        }
        for (receiver, line) in lines {
            startable.extend(self.next_in_line(&receiver, &line).await?);
        }
        try_join_all(startable.iter().map(|delivery| self.push(delivery, 0, Duration::ZERO)))
            .await?;

        let count = taken.len();
        self.store.write_all(TAKE_OUT, taken).await?;
        Ok(count)
    }

    /// Returns the oldest waiting message of a line, unless it has been tried and so has a job already.
    ///
    /// This is called after adding a message and after finishing one. Both callers write before they read, so if they
    /// race, at least one finds the new message. If both push it, the idempotency key makes that one job.
    async fn next_in_line(&self, receiver: &str, line: &str) -> anyhow::Result<Option<Delivery>> {
        let oldest = "state = 'waiting' AND receiver = $1 AND line = $2 ORDER BY number LIMIT 1";
        let oldest = self.store.find(oldest, &[receiver, line]).await?.pop();
        Ok(oldest.filter(|delivery| delivery.tries == 0))
    }

    /// Puts the next try into a lane, after a pause if there is one.
    async fn push(&self, it: &Delivery, tries: i64, pause: Duration) -> anyhow::Result<()> {
        let (id, receiver, pauses) = (it.id.clone(), it.receiver.clone(), !pause.is_zero());
        let lane = match &it.line {
            // Always the same lane, so that failed messages that are sent again start in order.
            Some(line) => usize::from(Sha256::digest(line)[0]) % LANES,
            None => fastrand::usize(..LANES),
        };
        let key = Some(format!("{id}/{receiver}/{tries}{}", if pauses { "/pause" } else { "" }));
        let options = Options {
            priority: Priority::Normal,
            delay: pause,
            idempotency_key: key,
            ordering_key: (!pauses).then(|| format!("{receiver}/{lane}")),
        };
        Ok(self.queue.push(options, Step { id, receiver, tries, pauses }).await?)
    }

    /// Does one step after the other.
    pub(crate) async fn work(self: Arc<Self>) -> job_queue::database::Result<()> {
        while let Some(job) = self.shutdown.run(self.queue.next()).await {
            let job = job?;
            // The step goes on even if the lease is lost. Cancelling it would forget that a message has arrived.
            let next = self.step(&job).await;
            match next {
                Ok(None) => drop(job.done().await), // if that fails, it comes back, and all is done
                Ok(Some(pause)) => job.retry_after(pause),
                Err(error) => {
                    eprintln!("{} for {} has to wait: {error:#}", job.id, job.receiver);
                    job.retry_after(SECOND);
                }
            }
        }
        Ok(())
    }

    /// Returns after how long the step is to be done again, if it is.
    async fn step(&self, step: &Step) -> anyhow::Result<Option<Duration>> {
        let names = [&*step.id, &*step.receiver];
        let found = self.store.find("id = $1 AND receiver = $2", &names).await?.pop();
        let Some(mut it) = found else { return Ok(None) };
        if step.pauses {
            if it.state == State::Waiting {
                self.push(&it, step.tries, Duration::ZERO).await?;
            }
            return Ok(None);
        }
        // Else this try was made and noted, and then something went wrong.
        if it.tries == step.tries {
            let late = async {
                self.shutdown.stopped().await;
                let _ = timeout(GRACE_PERIOD, pending::<()>()).await;
            };
            select! {
                pause = self.attempt(&mut it) => if pause.is_some() { return Ok(pause) },
                () = late => return Ok(Some(Duration::ZERO)),
            }
        }

        if it.state == State::Waiting {
            let pause = Duration::from_millis((it.time - now()).max(0) as u64);
            self.push(&it, it.tries, pause).await?;
        } else if let Some(line) = &it.line
            && let Some(next) = self.next_in_line(&it.receiver, line).await?
        {
            self.push(&next, 0, Duration::ZERO).await?;
        }
        Ok(None)
    }

    /// Returns after how long to come again, if it could not be tried now.
    async fn attempt(&self, it: &mut Delivery) -> Option<Duration> {
        let (at, start, receiver) = (now(), Instant::now(), self.receivers.get(&it.receiver));
        let answer = match receiver {
            Some(receiver) => receiver.deliver(it).await,
            None => Ok(Answer::never("the configuration has no such receiver")),
        };
        let Answer { verdict, words } = match answer {
            Ok(answer) => answer,
            Err(pause) => return Some(pause),
        };
        if it.state != State::Waiting {
            it.base = it.tries; // somebody wants it again
        }
        let pause = receiver.and_then(|to| to.config.pause(it.tries + 1 - it.base));
        let (state, pause) = match (verdict, pause) {
            (Verdict::Arrived, _) => (State::Done, Duration::ZERO),
            (Verdict::Again(least) | Verdict::Down(least), Some(pause)) => {
                (State::Waiting, least.max(pause))
            }
            _ => (State::Failed, Duration::ZERO),
        };
        (it.state, it.time) = (state, now() + pause.as_millis() as i64);
        let ms = start.elapsed().as_millis() as i64;
        it.log = json!([at, ms, state == State::Done, words]).to_string() + "\n";
        it.body.clear(); // it stays as it is
        // If the store is away, it is remembered here, or the receiver would get it once more.
        while self.store.write(NOTE, json!(it)).await.is_err() {
            if timeout(SECOND, self.shutdown.stopped()).await.is_ok() {
                // The job must stay in the queue, because the store still has the message as waiting.
                return Some(Duration::ZERO);
            }
        }
        it.tries += 1;
        let labels =
            [("ok", if state == State::Done { "1" } else { "0" }), ("receiver", &it.receiver)];
        self.metrics.counter("courier_tries_total", &labels).add(1);
        None
    }

    /// Has it tried now, and then after all its pauses.
    pub(crate) async fn again(&self, it: Delivery) -> anyhow::Result<()> {
        if it.tries == 0 {
            // It is in the queue already, or it must wait for the earlier messages of its line.
            return Ok(());
        }
        // In this order a crash in between loses nothing.
        self.push(&it, it.tries, Duration::ZERO).await?;
        let row = json!({ "number": it.number, "tries": it.tries, "time": now() });
        Ok(self.store.write(AGAIN, row).await?)
    }

    /// The same with all for which this holds. It must hold no longer after that.
    pub(crate) async fn all_again(&self, which: &str, values: &[&str]) -> anyhow::Result<()> {
        let which = format!("{which} ORDER BY time LIMIT 100");
        loop {
            let some = self.store.find(&which, values).await?;
            if some.is_empty() {
                return Ok(());
            }
            try_join_all(some.into_iter().map(|it| self.again(it))).await?;
        }
    }

    /// Tells those who want to know when a receiver seems dead, and when it is back.
    pub(crate) async fn watch(self: Arc<Self>, name: String) {
        let (mut circuit, mut was_down) = (self.receivers[&name].breaker.subscribe(), false);
        while let Some(Ok(())) = self.shutdown.run(circuit.changed()).await {
            let state = *circuit.borrow_and_update();
            let (topic, words) = match (state, was_down) {
                (Open, false) => ("courier.down", "does not answer"),
                (Closed, true) => ("courier.up", "is back"),
                (Open | HalfOpen, true) | (Closed | HalfOpen, false) => continue,
            };
            was_down = !was_down;
            let text = format!("{name} {words}");
            eprintln!("{text}");
            let body = json!({ "receiver": name, "text": text }).to_string();
            let line = Some("alarms".to_owned());
            // It may be that nobody wants it.
            let _ = self.take_in(Message { topic: topic.into(), body, key: None, line }).await;
            if !was_down {
                // Now is better than after pauses that grew while it was down.
                let which =
                    "state <> 'done' AND state = 'waiting' AND receiver = $1 AND tries > base
                    AND time > CAST($2 AS BIGINT)";
                let again = self.all_again(which, &[&name, &now().to_string()]).await;
                let _ = again.inspect_err(|error| eprintln!("{name} has to wait: {error:#}"));
            }
        }
    }
}

pub(crate) fn new_key() -> String {
    format!("{:032x}", fastrand::u128(..))
}

fn id(topic: &str, key: &str) -> String {
    let hash = Sha256::digest(format!("{topic}\0{key}"));
    format!("msg_{:032x}", u128::from_be_bytes(*hash.first_chunk().expect("it has 32 bytes")))
}

pub(crate) fn now() -> i64 {
    Utc::now().timestamp_millis()
}
