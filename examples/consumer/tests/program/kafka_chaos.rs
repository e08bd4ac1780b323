//! Kills consumers in the middle of a rebalance, and kills Apache Kafka itself.
//!
//! Random kills would seldom hit a rebalance, so each round holds one record. Its owner cannot give
//! up its partitions while that command runs, which keeps the rebalance open. The held record is
//! also the one that a wrong commit would skip, and that the next record of its key would overtake.

use std::fs::{self, File};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, thread};

use tempfile::TempDir;
use test_support::{Process, chaos_duration, free_port, report_skip, wait_until};

use crate::guarantees::done_in_order;
use crate::harness::{Consumer, Folder};
use crate::kafka::{PARTITIONS, Topic};

/// Two keys share each partition, so that its records finish out of order.
const KEYS: usize = 2 * PARTITIONS;
/// Longer than the time between two commits of a consumer.
const COMMIT_DELAY: Duration = Duration::from_millis(1500);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes ten minutes, so `.ci/nightly kafka` runs it"]
async fn kills_of_consumers_and_the_broker_lose_reorder_and_skip_nothing() {
    if env::var_os("KAFKA_JARS").is_none() {
        return report_skip("killing Apache Kafka: `.ci/nightly kafka` installs it");
    }
    let mut chaos = Chaos::start().await;
    let end = Instant::now() + chaos_duration(0);
    let mut round = 0;

    while Instant::now() < end || chaos.consumer_kills < 20 || chaos.broker.kills < 5 {
        let hold = chaos.hold_a_record().await;
        chaos.publish_burst();

        // Each of these makes the owner give up its partitions.
        match round % 4 {
            0 => chaos.add_consumer(),
            1 => chaos.consumers.remove(OTHER).stop(),
            2 => chaos.kill_consumer(OTHER),
            _ => chaos.broker.kill(),
        }
        let is_rebalancing = || is_draining(&chaos.consumers[OWNER]);
        chaos.check_until("the owner is in a rebalance", is_rebalancing).await;

        // Four and five have no common factor, so this meets each of the cases above.
        if round % 5 == 0 {
            chaos.broker.kill();
        }
        chaos.kill_consumer(fastrand::usize(..chaos.consumers.len()));
        chaos.folder.clear(&hold);
        chaos.recover().await;
        round += 1;
    }

    let records: u32 = chaos.published.iter().sum();
    let runs = chaos.folder.journal().iter().filter(|line| line.starts_with("done")).count();
    println!("{records} records, {runs} finished runs, {round} rounds");
    println!("{} kills of consumers, {} of the broker", chaos.consumer_kills, chaos.broker.kills);
}

/// The index of the consumer that runs the held record.
const OWNER: usize = 0;
const OTHER: usize = 1;

struct Chaos {
    consumers: Vec<Consumer>,
    consumer_kills: u32,
    /// The last number of each key.
    published: [u32; KEYS],
    /// The records of each partition. The only producer is idempotent, so an index is an offset.
    partitions: [Vec<Record>; PARTITIONS],
    folder: Folder,
    topic: Topic,
    broker: Broker,
}

#[derive(Debug)]
struct Record {
    key: usize,
    number: u32,
}

impl Chaos {
    async fn start() -> Self {
        let broker = Broker::start();
        let mut chaos = Self {
            consumers: Vec::new(),
            consumer_kills: 0,
            published: [0; KEYS],
            partitions: Default::default(),
            folder: Folder::new(),
            topic: Topic::on_brokers(format!("127.0.0.1:{}", broker.port), None).await,
            broker,
        };
        chaos.folder.set("slow");
        chaos.recover().await;
        chaos
    }

    fn add_consumer(&mut self) {
        self.consumers.push(self.folder.start(&self.topic, &[]));
    }

    fn kill_consumer(&mut self, index: usize) {
        drop(self.consumers.remove(index));
        self.consumer_kills += 1;
    }

    /// Sends the next record of a key, and returns its name in the journal.
    fn send(&mut self, key: usize) -> String {
        self.published[key] += 1;
        let number = self.published[key];
        let partition = key % PARTITIONS;
        self.partitions[partition].push(Record { key, number });

        let message = format!("{key} {number}");
        self.topic.send(&message, Some(partition.try_into().unwrap()));
        message
    }

    /// Gives every partition work for the next fault to interrupt.
    fn publish_burst(&mut self) {
        for index in 0..5 * KEYS {
            self.send(index % KEYS);
        }
        self.topic.flush();
    }

    /// Leaves one record running while a later one of its partition has finished, and moves its
    /// consumer to [`OWNER`]. Returns the flag that holds it.
    async fn hold_a_record(&mut self) -> String {
        let key = fastrand::usize(..KEYS);
        let hold = format!("hold {key} {}", self.published[key] + 1);
        self.folder.set(&hold);
        let started = format!("start {}", self.send(key));
        let later_done = format!("done {}", self.send((key + PARTITIONS) % KEYS));
        self.check_until(&started, || self.folder.count(&started) > 0).await;
        // On a busy machine, a session can time out, and then the later record does not start.
        let is_settled =
            || self.folder.count(&later_done) > 0 || self.consumers.iter().any(is_draining);
        self.check_until(&later_done, is_settled).await;

        let committed = Instant::now() + COMMIT_DELAY;
        let has_checked_commit = || Instant::now() > committed && self.check().is_some();
        self.check_until("the broker reports the offsets", has_checked_commit).await;

        if self.consumers[OWNER].process.id() != self.folder.holder() {
            self.consumers.swap(OWNER, OTHER);
        }
        hold
    }

    /// Replaces what was killed, and waits until two consumers have finished all records.
    async fn recover(&mut self) {
        self.broker.start_if_killed();
        while self.consumers.len() < 2 {
            self.add_consumer();
        }
        let has_half = |consumer| last_event(consumer).contains("consuming 2 partitions");
        self.check_until("the group is stable", || self.consumers.iter().all(has_half)).await;

        let ends: Vec<usize> = self.partitions.iter().map(Vec::len).collect();
        self.check_until("all records are committed", || self.check().as_ref() == Some(&ends))
            .await;
    }

    /// Checks the guarantees again and again, until `condition` holds.
    async fn check_until(&self, description: &str, condition: impl Fn() -> bool) {
        wait_until(description, async || {
            self.check();
            condition()
        })
        .await;
    }

    /// Panics if a consumer has failed, or a record was overtaken or is committed but unfinished.
    /// Returns the committed offsets, unless the broker is down.
    fn check(&self) -> Option<Vec<usize>> {
        for consumer in &self.consumers {
            assert!(!consumer.log().contains("\nError: "), "a consumer stopped by itself");
        }

        // In the other order, a record could finish and be committed between the two reads.
        let offsets = self.topic.committed_offsets()?;
        let done = done_in_order(&self.folder.journal());
        for (records, &offset) in self.partitions.iter().zip(&offsets) {
            for record in &records[..offset] {
                let is_done = done.get(&record.key).is_some_and(|&last| last >= record.number);
                assert!(is_done, "offset {offset} is committed, but {record:?} is unfinished");
            }
        }
        Some(offsets)
    }
}

fn is_draining(consumer: &Consumer) -> bool {
    last_event(consumer).contains("running commands")
}

/// Returns the last line that the consumer has logged about its partitions.
fn last_event(consumer: &Consumer) -> String {
    let events = ["consuming", "running commands", "giving up"];
    let is_event = |line: &&str| events.iter().any(|event| line.contains(event));
    consumer.log().lines().rfind(is_event).unwrap_or_default().to_owned()
}

/// An Apache Kafka that no other test uses.
struct Broker {
    process: Option<Process>,
    command: Command,
    port: u16,
    kills: u32,
    folder: TempDir,
}

impl Broker {
    fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let port = free_port();
        let mut command = Command::new("bash");
        command.arg("tests/broker/run.sh").arg(folder.path());
        command.arg(port.to_string()).arg(free_port().to_string());
        command.stderr(File::create(folder.path().join("log")).unwrap());
        Self { process: Some(Process::spawn(&mut command)), command, port, kills: 0, folder }
    }

    /// Kills the broker with `SIGKILL`, if it is running.
    fn kill(&mut self) {
        if self.process.is_some() {
            self.process = None;
            self.kills += 1;
        }
    }

    fn start_if_killed(&mut self) {
        self.process.get_or_insert_with(|| Process::spawn(&mut self.command));
    }
}

impl Drop for Broker {
    fn drop(&mut self) {
        if thread::panicking() {
            let log = fs::read_to_string(self.folder.path().join("log")).unwrap_or_default();
            eprintln!("The broker's log:\n{log}");
        }
    }
}
