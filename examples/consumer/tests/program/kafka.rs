//! Tests against librdkafka's mock cluster or, if `KAFKA_URL` is set, against those brokers. They
//! must create topics on first use, and the topics are not deleted afterwards.

use std::env;
use std::process::Command;
use std::time::Duration;

use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer as _};
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer as _, ThreadedProducer};
use rdkafka::{ClientConfig, Message as _, Offset, TopicPartitionList};
use test_support::{Partition, Process, sleep, wait_until};

use crate::guarantees::{self, GRACE, test_guarantees};
use crate::harness::{Folder, Source};

const TIMEOUT: Duration = Duration::from_mins(2);
/// The number of partitions of a new topic, on the mock cluster and in `broker/run.sh`.
pub(crate) const PARTITIONS: usize = 4;

test_guarantees!(one_partition, Some(Topic::create(Some(0)).await));

#[tokio::test(flavor = "multi_thread")]
async fn chaos_with_several_partitions_loses_and_reorders_nothing() {
    guarantees::chaos_loses_and_reorders_nothing(&Topic::create(None).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly partitions"]
async fn after_a_partition_the_consumer_soon_continues() {
    let topic = Topic::create(Some(0)).await;
    let folder = Folder::new();
    topic.publish("alice 1").await;
    let _consumer = folder.start(&topic, &[]);
    folder.wait_for("done alice 1").await;

    let mut partition = Partition::start(&[topic.brokers.parse().unwrap()]).await;
    partition.heal().await;
    // The old producer was cut off too.
    let topic = Topic { producer: connect_producer(&topic.brokers), ..topic };
    topic.publish("alice 2").await;
    partition.expect(20, "a new record is done", async || folder.count("done alice 2") > 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebalance_waits_for_running_commands_and_skips_no_record() {
    let topic = Topic::create(Some(0)).await;
    let folder = Folder::new();
    folder.set("hold alice 1");
    topic.publish_all(&["alice 1", "alice 2", "bob 1"]).await;
    let first = folder.start(&topic, &[]);
    folder.wait_for("done bob 1").await;
    sleep(GRACE).await;

    let _second = folder.start(&topic, &[]);
    first.wait_for_log("running commands").await;
    sleep(GRACE).await;
    assert!(!first.log().contains("giving up"), "a command is still running");

    folder.clear("hold alice 1");
    first.wait_for_log("giving up").await;
    assert!(folder.count("done alice 1") > 0);
    topic.publish("alice 3").await;
    folder.wait_for("done alice 3").await;
    assert_eq!(folder.count("done alice 2"), 1);
    // The mock refuses commits during a rebalance.
    if topic.cluster.is_none() {
        assert_eq!(folder.count("start alice 1"), 1, "it was not committed before the handover");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_commits_finished_records_without_waiting_for_the_slowest() {
    let topic = Topic::create(Some(0)).await;
    let folder = Folder::new();
    folder.set("hold alice 1");
    folder.set("hold bob 1");
    topic.publish_all(&["alice 1", "bob 1"]).await;
    let mut consumer = folder.start(&topic, &[]);
    folder.wait_for("start bob 1").await;
    consumer.process.signal("TERM");
    consumer.wait_for_log("running commands").await;

    folder.clear("hold alice 1");
    let is_committed = async || topic.committed_offsets().is_some_and(|offsets| offsets[0] == 1);
    wait_until("alice's record is committed", is_committed).await;
    folder.clear("hold bob 1");
    assert!(consumer.process.exit_status().success(), "the slowest command timed out first");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_consumer_outlives_an_outage_of_the_broker() {
    let mut topic = Topic::on_mock_cluster(Some(0)).await;
    let folder = Folder::new();
    topic.publish("alice 1").await;
    let consumer = folder.start(&topic, &[]);
    folder.wait_for("done alice 1").await;

    let cluster = topic.cluster.as_ref().unwrap();
    cluster.broker_down(1).unwrap();
    // It notices that its session has ended, although its log is flooded with errors.
    consumer.wait_for_log("giving up").await;
    cluster.broker_up(1).unwrap();
    // The old producer would take a minute to recover.
    topic.producer = connect_producer(&topic.brokers);
    topic.publish("alice 2").await;
    folder.wait_for("done alice 2").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shutdown_ends_although_the_broker_hangs() {
    let topic = Topic::on_mock_cluster(Some(0)).await;
    let folder = Folder::new();
    folder.set("hold alice 1");
    topic.publish("alice 1").await;
    let consumer = folder.start(&topic, &[]);
    folder.wait_for("start alice 1").await;

    topic.cluster.as_ref().unwrap().broker_round_trip_time(1, Duration::from_mins(10)).unwrap();
    folder.clear("hold alice 1");
    consumer.stop();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_demonstration_needs_no_broker() {
    let mut demo = Process::spawn(&mut Command::new(env!("CARGO_BIN_EXE_consumer")));
    for step in ["ordered", "paid", "shipped"] {
        assert_eq!(demo.word_after("alice: "), step);
    }
    demo.signal("INT");
    assert!(demo.exit_status().success());
}

/// The common mistake: each worker commits the offset of its own record.
#[tokio::test(flavor = "multi_thread")]
async fn committing_a_later_offset_loses_an_unfinished_record_in_a_crash() {
    let topic = Topic::create(Some(0)).await;
    topic.publish_all(&["alice 1", "bob 1"]).await;
    let mistaken: BaseConsumer = ClientConfig::new()
        .set("bootstrap.servers", &topic.brokers)
        .set("group.id", &topic.name)
        .set("auto.offset.reset", "earliest")
        .set("enable.auto.commit", "false")
        .set("session.timeout.ms", "6000")
        .create()
        .unwrap();
    mistaken.subscribe(&[&topic.name]).unwrap();

    // Bob's record finishes first. The consumer goes away while Alice's is still unfinished.
    {
        let receive = || (0..10).find_map(|_| mistaken.poll(TIMEOUT / 10)).unwrap().unwrap();
        let slow = receive();
        let fast = receive();
        assert_eq!(slow.key(), Some(&b"alice"[..]));
        mistaken.commit_message(&fast, CommitMode::Sync).unwrap();
    }
    drop(mistaken);

    let folder = Folder::new();
    let _successor = folder.start(&topic, &[]);
    topic.publish("alice 2").await;
    folder.wait_for("done alice 2").await;
    assert_eq!(folder.count("start alice 1"), 0, "nothing ever processes it");
}

/// A topic, and a consumer group with the same name.
pub(crate) struct Topic {
    name: String,
    brokers: String,
    /// The partition for all records. With `None`, it depends on the key.
    partition: Option<i32>,
    producer: ThreadedProducer<DefaultProducerContext>,
    /// Reads the group's offsets without joining it.
    observer: BaseConsumer,
    cluster: Option<MockCluster<'static, DefaultProducerContext>>,
}

impl Topic {
    async fn create(partition: Option<i32>) -> Self {
        match env::var("KAFKA_URL") {
            Ok(brokers) => Self::on_brokers(brokers, partition).await,
            Err(_) => Self::on_mock_cluster(partition).await,
        }
    }

    async fn on_mock_cluster(partition: Option<i32>) -> Self {
        let cluster = MockCluster::new(1).unwrap();
        let topic = Self::on_brokers(cluster.bootstrap_servers(), partition).await;
        Self { cluster: Some(cluster), ..topic }
    }

    pub(crate) async fn on_brokers(brokers: String, partition: Option<i32>) -> Self {
        let name = format!("consumer-test-{:x}", fastrand::u64(..));
        let observer = client_config(&brokers).set("group.id", &name).create().unwrap();
        let producer = connect_producer(&brokers);

        // Asking for the topic creates it, but a real broker answers before it has done so.
        wait_until("the topic exists", async || {
            let metadata = producer.client().fetch_metadata(Some(&name), TIMEOUT);
            metadata.is_ok_and(|metadata| metadata.topics()[0].error().is_none())
        })
        .await;
        Self { name, brokers, partition, producer, observer, cluster: None }
    }

    /// Publishes a message such as "alice 1", without waiting for the broker.
    pub(crate) fn send(&self, message: &str, partition: Option<i32>) {
        let (key, body) = message.split_once(' ').unwrap();
        let mut record = BaseRecord::to(&self.name).payload(body);
        record.key = Some(key).filter(|key| !key.is_empty());
        record.partition = partition;
        self.producer.send(record).unwrap();
    }

    pub(crate) fn flush(&self) {
        self.producer.flush(TIMEOUT).unwrap();
    }

    /// Returns the group's offset in each partition, or `None` if the broker does not answer.
    pub(crate) fn committed_offsets(&self) -> Option<Vec<usize>> {
        let mut partitions = TopicPartitionList::new();
        partitions.add_partition_range(&self.name, 0, (PARTITIONS - 1).try_into().unwrap());
        let committed = self.observer.committed_offsets(partitions, Duration::from_secs(2)).ok()?;
        let offsets = committed.elements().into_iter().map(|partition| match partition.offset() {
            Offset::Offset(offset) => offset.try_into().unwrap(),
            _nothing_committed => 0,
        });
        Some(offsets.collect())
    }
}

impl Source for Topic {
    fn arguments(&self) -> Vec<&str> {
        vec!["--kafka-url", &self.brokers, "--topic", &self.name, "--group", &self.name]
    }

    async fn publish(&self, message: &str) {
        self.send(message, self.partition);
        self.flush();
    }
}

fn connect_producer(brokers: &str) -> ThreadedProducer<DefaultProducerContext> {
    client_config(brokers).set("enable.idempotence", "true").create().unwrap()
}

fn client_config(brokers: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", brokers).set("reconnect.backoff.max.ms", "1000");
    config
}
