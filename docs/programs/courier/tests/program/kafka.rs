//! Consuming a Kafka topic. Each test starts the broker `tansu`, which keeps its data in `minio`.
//!
//! The body of a record is its own position, `[partition, offset]`, so a test can tell from the
//! bodies that arrive whether a record was lost or reordered.
//!
//! Tansu 0.6.0 has a bug that two tests work around. It removes a member whose session has expired,
//! but does not reassign that member's partitions until another one joins or leaves.

use std::collections::BTreeSet;
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{env, fs};

use krafka::admin::{CreateTopicsOptions, NewTopic};
use krafka::consumer::{AutoOffsetReset, Consumer, OffsetAndMetadata, TopicPartition};
use krafka::producer::Producer;
use krafka::{Kafka, Record};
use tempfile::TempDir;
use test_support::{Process, chaos_duration, report, sleep, wait_until};
use tokio::time::timeout;

use crate::chaos::sleep_up_to;
use crate::harness::{CLIENT, Hook, Program, Store, TIMEOUT, streams};

const TOPIC: &str = "orders";
const GROUP: &str = "couriers";
const PARTITIONS: usize = 4;
/// The same as courier's.
const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// The environment variable that passes the broker's address to a child process.
const BROKER_VARIABLE: &str = "MISTAKEN_CONSUMER_BROKER";

#[tokio::test(flavor = "multi_thread")]
async fn an_unreachable_broker_is_reported() {
    let store = Store::sqlite();
    let program = Program::start(&store, &kafka_setting("127.0.0.1:1"));
    let page = program.api.wait_for("", "Cannot consume from Kafka").await;
    assert!(page.contains("127.0.0.1:1: "), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly kafka"]
async fn a_partition_that_is_stuck_does_not_delay_the_others() {
    let mut broker = Broker::start().await;
    let mut hook = Hook::new(|request| if request.body == "[0, 0]" { 500 } else { 200 }).await;
    let store = Store::sqlite();
    let program = Program::start(&store, &broker.settings(&hook));
    broker.produce(5, Duration::ZERO).await;

    // Partition 0 is stuck at its first record, and all five records of each other one arrive.
    let arrived = streams(&hook.distinct(5 * (PARTITIONS - 1)).await);
    assert!(!arrived.contains_key(&0), "{arrived:?}");

    // Losing a broker that was reachable at first is reported too.
    broker.process.kill().await;
    program.api.wait_for("", "Cannot consume from Kafka").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly kafka"]
async fn records_that_were_polled_but_not_stored_are_read_again_after_a_crash() {
    let mut broker = Broker::start().await;
    let mut hook = Hook::working().await;
    let store = Store::sqlite();
    let mut program = Program::start(&store, &broker.settings(&hook));
    broker.produce(5, Duration::ZERO).await;
    wait_until("all are stored", async || consumed(&program).await >= 5 * PARTITIONS).await;
    program.api.wait_for("", "All messages have arrived").await;

    // The program can poll these records, but not store them.
    program.set_disk_full(true);
    broker.produce(2, Duration::ZERO).await;
    program.api.wait_for("health", "not ready").await;
    program.kill_and_restart().await;

    broker.verify(&mut hook).await;
    assert_eq!(consumed(&program).await, 2 * PARTITIONS, "the first records were not committed");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly kafka"]
async fn two_programs_share_the_partitions_and_take_over_from_each_other() {
    let mut broker = Broker::start().await;
    let mut hook = Hook::working().await;
    let store = Store::sqlite();
    let settings = broker.settings(&hook);
    let mut first = Program::start(&store, &settings);
    broker.produce(3, Duration::ZERO).await;
    wait_until("the first one consumes", async || consumed(&first).await > 0).await;

    let second = Program::start(&store, &settings);
    wait_until("both consume", async || {
        let first_before = consumed(&first).await;
        let second_before = consumed(&second).await;
        broker.produce(2, Duration::from_secs(1)).await;
        consumed(&first).await > first_before && consumed(&second).await > second_before
    })
    .await;

    // After a kill, Tansu would not reassign the partitions; see the module comment.
    first.process.signal("TERM");
    assert!(first.process.exit_status().success());
    broker.produce(3, Duration::ZERO).await;
    broker.verify(&mut hook).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly kafka"]
async fn nothing_is_lost_while_programs_and_the_broker_are_killed() {
    let mut broker = Broker::start().await;
    let mut hook = Hook::working().await;
    let store = Store::sqlite();
    let mut programs = [(); 2].map(|()| Program::start(&store, &broker.settings(&hook)));

    let deadline = Instant::now() + chaos_duration(60);
    let mut kills = 0;
    while Instant::now() < deadline {
        broker.produce(fastrand::usize(1..12), Duration::from_secs(2)).await;
        // The kill follows this batch closely, so that it can hit between a poll and its commit.
        broker.produce(3, Duration::ZERO).await;
        sleep(Duration::from_millis(fastrand::u64(..500))).await;
        let is_third_kill = kills % 3 == 2;
        if is_third_kill {
            broker.kill_and_restart().await;
        } else {
            programs[fastrand::usize(..2)].kill_and_restart().await;
        }
        kills += 1;
    }

    let arrived_during_chaos = hook.delivered.len();

    // Once the killed programs' sessions have expired, a new member makes Tansu reassign their partitions.
    sleep(2 * SESSION_TIMEOUT).await;
    let _new_member = Program::start(&store, &broker.settings(&hook));
    broker.verify(&mut hook).await;
    let count = broker.records_per_partition * PARTITIONS;
    assert!(arrived_during_chaos > count / 3, "the programs hardly ran between the kills");
    println!("COUNT courier: {count} Kafka records, {kills} kills, a third of them of the broker");
}

/// The common mistake: workers process records in parallel, and each commits its own.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "a child process of the test below"]
async fn workers_that_commit_their_own_records() {
    let Ok(address) = env::var(BROKER_VARIABLE) else { return };
    let consumer = Arc::new(join_group(&address).await);
    while let Some(record) = consumer.recv().await.unwrap() {
        let consumer = Arc::clone(&consumer);
        tokio::spawn(async move {
            if record.value_str() == Some("slow") {
                sleep(TIMEOUT).await;
            }
            let partition = TopicPartition::new(TOPIC, record.partition);
            let offset = OffsetAndMetadata::new(record.offset + 1);
            consumer.commit_offsets([(partition, offset)]).await.unwrap();
            report(record.value_str().unwrap());
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly kafka"]
async fn committing_a_later_offset_loses_an_unfinished_record_in_a_crash() {
    let broker = Broker::start().await;
    let producer = broker.producer().await;
    let send = async |value| producer.send(Record::new(TOPIC, value).partition(0)).await.unwrap();
    let _ = send("slow").await;
    let _ = send("fast").await;

    let variables = [(BROKER_VARIABLE, broker.address.as_str())];
    let mut child = Process::start("kafka::workers_that_commit_their_own_records", &variables);
    // The child reports "fast" once it has committed it, and is killed while it works on "slow".
    let mut processed = BTreeSet::from([child.next_line().await.unwrap()]);
    processed.extend(child.kill().await);

    // The next consumer starts at the committed offset, so it never sees "slow".
    let _ = send("last").await;
    let successor = join_group(&broker.address).await;
    while !processed.contains("last") {
        let record = timeout(TIMEOUT, successor.recv()).await.unwrap().unwrap().unwrap();
        processed.insert(record.value_str().unwrap().to_owned());
    }
    assert_eq!(Vec::from_iter(processed), ["fast", "last"]);
}

/// A broker with one topic, whose records survive a restart.
struct Broker {
    process: Process,
    command: Command,
    address: String,
    records_per_partition: usize,
    _storage: Process,
    _folder: TempDir,
}

impl Broker {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let endpoint = free_address();
        let storage = start_minio(folder.path(), &endpoint).await;

        let address = free_address();
        let mut command = tansu_command(&address, &endpoint);
        let process = Process::spawn(&mut command);
        let broker = Self {
            process,
            command,
            address,
            records_per_partition: 0,
            _storage: storage,
            _folder: folder,
        };

        let admin = broker.connect().await.admin();
        let topic = NewTopic::new(TOPIC, PARTITIONS.try_into().unwrap(), 1).unwrap();
        let created = admin.create_topics([topic], CreateTopicsOptions::default()).await.unwrap();
        assert!(created[TOPIC].is_ok(), "{created:?}");
        broker
    }

    async fn connect(&self) -> Kafka {
        wait_until("the broker listens", async || TcpStream::connect(&self.address).is_ok()).await;
        Kafka::builder(&self.address).connect().await.unwrap()
    }

    async fn producer(&self) -> Producer {
        self.connect().await.producer().build().await.unwrap()
    }

    /// Appends `[partition, offset]` to every partition, `count` times.
    async fn produce(&mut self, count: usize, pause: Duration) {
        let producer = self.producer().await;
        for _ in 0..count {
            for partition in 0..PARTITIONS {
                let body = format!("[{partition}, {}]", self.records_per_partition);
                let record = Record::new(TOPIC, body).partition(partition.try_into().unwrap());
                let _ = producer.send(record).await.unwrap();
            }
            self.records_per_partition += 1;
            sleep(pause).await;
        }
        producer.close().await.unwrap();
    }

    async fn kill_and_restart(&mut self) {
        self.process.kill().await;
        sleep_up_to(3).await;
        self.process = Process::spawn(&mut self.command);
    }

    /// Returns the settings of a program that forwards the topic to `hook`.
    fn settings(&self, hook: &Hook) -> String {
        kafka_setting(&self.address) + &hook.receiver("shop", "")
    }

    /// Checks that every record arrives, and each partition in order.
    async fn verify(&self, hook: &mut Hook) {
        let expected: Vec<_> = (0..self.records_per_partition).collect();
        let bodies = hook.distinct(self.records_per_partition * PARTITIONS).await;
        for offsets in streams(&bodies).values() {
            assert_eq!(*offsets, expected);
        }
    }
}

fn free_address() -> String {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string()
}

/// Returns the command for a broker that listens on `address` and uses the S3 server at `endpoint`.
fn tansu_command(address: &str, endpoint: &str) -> Command {
    let url = format!("tcp://{address}");
    let mut command = Command::new("tansu");
    command.args(["broker", "--storage-engine", "s3://tansu/"]);
    command.args(["--listener-url", &url, "--advertised-listener-url", &url]);
    command.env("AWS_ENDPOINT", format!("http://{endpoint}")).envs([
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_DEFAULT_REGION", "us-east-1"),
        ("AWS_ACCESS_KEY_ID", "minioadmin"),
        ("AWS_SECRET_ACCESS_KEY", "minioadmin"),
    ]);
    command
}

async fn start_minio(folder: &Path, address: &str) -> Process {
    // A folder that exists at the start becomes a bucket.
    fs::create_dir(folder.join("tansu")).unwrap();
    let mut command = Command::new("minio");
    command.args(["server", "--quiet", "--address", address]).arg(folder);
    let minio = Process::spawn(command.envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off")]));
    wait_until("MinIO is ready", async || {
        let response = CLIENT.get(format!("http://{address}/minio/health/cluster")).send().await;
        response.is_ok_and(|response| response.status().is_success())
    })
    .await;
    minio
}

fn kafka_setting(address: &str) -> String {
    format!("kafka = {{ url = 'kafka://{address}', topic = '{TOPIC}', group = '{GROUP}' }}\n")
}

/// Returns the number of records that a program has stored since it started.
async fn consumed(program: &Program) -> usize {
    let metrics = program.api.get("metrics").await;
    let count = metrics.lines().find_map(|line| line.strip_prefix("courier_messages_total "));
    count.map_or(0, |count| count.parse().unwrap())
}

/// Returns a consumer in the same group that courier uses, which commits only when told to.
async fn join_group(address: &str) -> Consumer {
    let kafka = Kafka::builder(address).connect().await.unwrap();
    let builder = kafka.consumer(GROUP).enable_auto_commit(false);
    let builder = builder.auto_offset_reset(AutoOffsetReset::Earliest);
    let consumer = builder.session_timeout(SESSION_TIMEOUT).build().await.unwrap();
    consumer.subscribe([TOPIC]).await.unwrap();
    consumer
}
