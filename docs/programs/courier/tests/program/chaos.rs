//! Chaos tests: every accepted message arrives, in order, while the program and its store fail.
//!
//! Several tasks each send a stream of numbered messages while the test injects faults. At the end,
//! the receiver must have every accepted message, and the streams that have an ordering key must
//! have arrived in order.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};

use test_support::{ClockShift, PgBouncer, Postgres, chaos_duration, sleep, wait_until};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::harness::{Api, Hook, NO_RESPONSE, Program, Store, TIMEOUT, on_each_store, streams};

/// Streams below this number have an ordering key.
const ORDERED_STREAMS: usize = 2;
const STREAMS: usize = 4;
const ALL_ARRIVED: &str = "All messages have arrived";

#[derive(Clone, Copy)]
enum Fault {
    CrashPostgres,
    CrashPooler,
    PauseProgram,
    KillProgram,
}

/// The faults that the test on PostgreSQL injects, over and over.
const FAULT_CYCLE: [Fault; 5] = [
    Fault::CrashPostgres,
    Fault::CrashPooler,
    Fault::PauseProgram,
    Fault::KillProgram,
    Fault::KillProgram,
];

#[tokio::test(flavor = "multi_thread")]
async fn accepted_messages_survive_kills() {
    on_each_store(async |store| {
        let (mut hook, receiver) = unreliable_receiver().await;
        let mut program = Program::start(store, &receiver);
        let senders = Senders::start(&[program.api.clone()], Duration::from_millis(100));
        for _ in 0..3 {
            let goal = senders.accepted.load(SeqCst) + 20;
            wait_until("more are accepted", async || senders.accepted.load(SeqCst) >= goal).await;
            program.kill_and_restart().await;
        }
        senders.verify(&mut hook).await;
        program.api.wait_for("", ALL_ARRIVED).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly courier"]
async fn nothing_is_lost_on_sqlite_with_kills_a_full_disk_and_clock_jumps() {
    const DAY: i64 = 86_400;
    const DRIFT_PER_ROUND: i64 = DAY / 8;

    let (mut hook, receiver) = unreliable_receiver().await;
    let clock = ClockShift::new(0);
    let store = Store::sqlite();
    let mut program = Program::start_with(&store.config(&receiver), &clock.variables());
    let senders = Senders::start(&[program.api.clone()], Duration::from_secs(2));

    let deadline = Instant::now() + chaos_duration(60);
    let mut rounds = 0;
    while Instant::now() < deadline {
        sleep_up_to(10).await;
        // The clock drifts forward, so that retries which a jump has postponed come due again.
        clock.set(rounds * DRIFT_PER_ROUND + fastrand::i64(-DAY / 2..DAY / 2));
        sleep_up_to(10).await;
        program.set_disk_full(true);
        sleep_up_to(15).await;
        if fastrand::bool() {
            program.set_disk_full(false);
            sleep_up_to(10).await;
        }
        program.kill_and_restart().await;
        rounds += 1;
    }
    clock.set(rounds * DRIFT_PER_ROUND + DAY);

    let count = senders.verify(&mut hook).await;
    program.api.wait_for("", ALL_ARRIVED).await;
    println!("COUNT courier: {count} messages across {rounds} kills, full disks and clock jumps");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly courier"]
async fn nothing_is_lost_on_postgres_with_two_programs_and_crashes_of_everything() {
    let (mut hook, receiver) = unreliable_receiver().await;
    let mut postgres = Postgres::start_with(&[], &[]).await;
    let mut pooler = PgBouncer::start(postgres.port(), 4).await;
    let store = Store::postgres(&pooler.url());
    let mut programs = [(); 2].map(|()| Program::start(&store, &receiver));
    let apis = programs.each_ref().map(|program| program.api.clone());
    let senders = Senders::start(&apis, Duration::from_secs(2));

    let deadline = Instant::now() + chaos_duration(60);
    let mut faults = 0;
    while Instant::now() < deadline {
        sleep_up_to(20).await;
        let program = &mut programs[fastrand::usize(..2)];
        match FAULT_CYCLE[faults % FAULT_CYCLE.len()] {
            Fault::CrashPostgres => postgres.crash_and_restart().await,
            Fault::CrashPooler => pooler.crash_and_restart().await,
            Fault::PauseProgram => {
                program.process.pause();
                sleep_up_to(15).await;
                program.process.resume();
            }
            Fault::KillProgram => program.kill_and_restart().await,
        }
        faults += 1;
    }

    let count = senders.verify(&mut hook).await;
    apis[0].wait_for("", ALL_ARRIVED).await;
    println!("COUNT courier: {count} messages on PostgreSQL across {faults} crashes and pauses");
}

/// Sends `[stream, number]` for each stream, and repeats each request until it is accepted.
struct Senders {
    tasks: JoinSet<()>,
    accepted: Arc<AtomicUsize>,
    stop: Arc<AtomicBool>,
}

impl Senders {
    fn start(apis: &[Api], pause: Duration) -> Self {
        let mut senders =
            Self { tasks: JoinSet::new(), accepted: Arc::default(), stop: Arc::default() };
        for stream in 0..STREAMS {
            let apis = apis.to_vec();
            let accepted = Arc::clone(&senders.accepted);
            let stop = Arc::clone(&senders.stop);
            senders.tasks.spawn(async move {
                let mut number = 0;
                while !stop.load(SeqCst) {
                    send_until_accepted(&apis, stream, number).await;
                    accepted.fetch_add(1, SeqCst);
                    number += 1;
                    sleep(pause).await;
                }
            });
        }
        senders
    }

    /// Stops sending, checks what arrives, and returns the number of messages.
    async fn verify(self, hook: &mut Hook) -> usize {
        self.stop.store(true, SeqCst);
        timeout(TIMEOUT, self.tasks.join_all()).await.expect("a message was never accepted");
        let count = self.accepted.load(SeqCst);
        let bodies = hook.distinct(count).await;
        for (stream, numbers) in streams(&bodies) {
            if stream < ORDERED_STREAMS {
                assert!(numbers.is_sorted(), "out of order: {numbers:?}");
            }
        }
        count
    }
}

/// Retries with random programs. The idempotency key keeps a retry from becoming a second message.
async fn send_until_accepted(apis: &[Api], stream: usize, number: usize) {
    let body = format!("[{stream}, {number}]");
    let key = stream.to_string();
    let mut headers = vec![("idempotency-key", body.as_str())];
    if stream < ORDERED_STREAMS {
        headers.push(("ordering-key", &key));
    }
    loop {
        let api = &apis[fastrand::usize(..apis.len())];
        let status = api.try_send("order", &body, &headers).await;
        match status {
            202 => return,
            NO_RESPONSE | 503 => sleep(Duration::from_millis(100)).await,
            _ => panic!("{body} got the status {status}"),
        }
    }
}

/// Returns a hook that fails one request in ten, and its configuration.
async fn unreliable_receiver() -> (Hook, String) {
    let status = |_: &_| match fastrand::u8(..20) {
        0 => 500,
        1 => 503,
        _ => 200,
    };
    let hook = Hook::slow(Duration::from_millis(10), status).await;
    let receiver = hook.receiver("shop", &format!("cooldown = 1\nretry_delays = {:?}", [0.1; 20]));
    (hook, receiver)
}

/// Sleeps for a random time of less than `seconds`.
pub(crate) async fn sleep_up_to(seconds: u64) {
    sleep(Duration::from_millis(fastrand::u64(..seconds * 1_000))).await;
}
