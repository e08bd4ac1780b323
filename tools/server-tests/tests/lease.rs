//! Tests of the lease, on SQLite and on the PostgreSQL server at `POSTGRES_URL`.
//!
//! `for_each_backend` runs a test with the URL of each database. The `holds_on_*` functions also
//! rerun it for every point at which a future wrapped in `cancel_anywhere` can be dropped.
//!
//! `holder` and `competitor` are not tests. `Process::start` runs them in child processes, which
//! the real tests pause and kill, and whose `report` lines they read.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;
use std::{env, process, thread};

use cancel_anywhere::cancel_anywhere;
use lease::{Lease, LeaseGuard};
use sqlx::{AnyConnection, Connection as _, query};
use test_support::sql::{
    Deployment, execute, for_each_backend, holds_on_each_backend, holds_on_sqlite,
    pause_between_writes,
};
use test_support::{
    ClockShift, Postgres, Process, Proxy, chaos_duration, open_with_retries, report, sleep,
    unix_time, wait_until,
};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

const SECOND: Duration = Duration::from_secs(1);

async fn open(url: &str, duration: Duration) -> Lease {
    Lease::open(url, "report", duration).await.unwrap()
}

async fn acquire(lease: &Lease) -> LeaseGuard {
    let result = timeout(30 * SECOND, lease.acquire("test")).await;
    result.expect("the lease should become free").unwrap()
}

async fn is_lost_within(guard: &LeaseGuard, time: Duration) -> bool {
    timeout(time, guard.lost()).await.is_ok()
}

async fn is_held(guard: &LeaseGuard) -> bool {
    !is_lost_within(guard, Duration::ZERO).await
}

#[tokio::test]
async fn dropping_the_guard_passes_the_lease_on_with_a_higher_token() {
    for_each_backend("dropping_the_guard", async |url| {
        let first = open(&url, 10 * SECOND).await;
        let second = open(&url, 10 * SECOND).await;
        let mut last_token = 0;

        for _ in 0..2 {
            let guard = acquire(&first).await;
            assert!(guard.fencing_token() > last_token);
            let stolen = timeout(SECOND / 2, second.acquire("test")).await;
            assert!(stolen.is_err(), "there are two holders");
            assert!(is_held(&guard).await);

            let start = Instant::now();
            drop(guard);
            last_token = acquire(&second).await.fencing_token();
            assert!(start.elapsed() < 10 * SECOND, "the lease expired instead of being released");
        }
    })
    .await;
}

#[tokio::test]
async fn a_live_holder_keeps_the_lease() {
    for_each_backend("a_live_holder", async |url| {
        let lease = open(&url, 3 * SECOND).await;
        let guard = acquire(&lease).await;

        let stolen = timeout(5 * SECOND, lease.acquire("test")).await;
        assert!(stolen.is_err(), "there are two holders");
        assert!(is_held(&guard).await);
    })
    .await;
}

/// Blocking the runtime's only thread stops both the heartbeats and tokio's timers.
#[tokio::test]
#[expect(clippy::disallowed_methods, reason = "the test must block the runtime")]
async fn work_neither_starts_nor_resumes_after_the_runtime_was_blocked_past_the_expiry() {
    for_each_backend("a_blocked_runtime", async |url| {
        let guard = acquire(&open(&url, 3 * SECOND).await).await;
        let (sender, receiver) = oneshot::channel();
        let mut started = pin!(guard.run(receiver));
        timeout(Duration::ZERO, &mut started).await.expect_err("the work waits for a message");

        sender.send(()).unwrap();
        thread::sleep(3 * SECOND);
        assert_eq!(guard.run(async {}).await, None);
        assert_eq!(started.await, None);
    })
    .await;
}

#[tokio::test]
async fn a_candidate_with_a_shorter_duration_respects_the_holders() {
    for_each_backend("a_shorter_duration", async |url| {
        // The holder's first heartbeat is due after 4 seconds.
        let guard = acquire(&open(&url, 12 * SECOND).await).await;
        let candidate = open(&url, SECOND).await;

        let stolen = timeout(2 * SECOND, candidate.acquire("test")).await;
        assert!(stolen.is_err(), "there are two holders");
        assert!(is_held(&guard).await);
    })
    .await;
}

#[tokio::test]
async fn the_holder_and_its_duration_can_be_queried() {
    for_each_backend("the_holder", async |url| {
        let observer = open(&url, 20 * SECOND).await;
        assert_eq!(observer.holder().await.unwrap(), None);

        for (name, duration) in [("alpha", 30 * SECOND), ("beta", 40 * SECOND)] {
            let guard = open(&url, duration).await.acquire(name).await.unwrap();
            let holder = observer.holder().await.unwrap().unwrap();
            assert_eq!(holder.name, name);
            assert_eq!(holder.duration, duration);
            assert_eq!(holder.fencing_token, guard.fencing_token());

            drop(guard);
            wait_until("it is free", async || observer.holder().await.unwrap().is_none()).await;
        }
    })
    .await;
}

#[tokio::test]
async fn leases_with_different_names_are_independent() {
    for_each_backend("different_names", async |url| {
        let report = open(&url, 9 * SECOND).await;
        let import = Lease::open(&url, "import", 9 * SECOND).await.unwrap();

        let report_guard = acquire(&report).await;
        let _import_guard = acquire(&import).await;
        assert!(is_held(&report_guard).await);
    })
    .await;
}

#[tokio::test]
#[should_panic(expected = "a lease must last")]
async fn a_duration_of_zero_panics() {
    open("sqlite::memory:", Duration::ZERO).await;
}

#[test]
#[ignore = "slow, so `.ci/nightly cancel` runs it"]
fn a_cancelled_open_leaves_a_database_that_can_be_opened() {
    holds_on_each_backend(async |url| {
        cancel_anywhere(Lease::open(&url, "report", SECOND)).await.transpose().unwrap();
        open(&url, SECOND).await;
        execute(&url, "SELECT token FROM leases").await;
    });
}

#[test]
fn a_cancelled_acquire_releases_the_lease() {
    holds_on_each_backend(async |url| {
        let lease = open(&url, 20 * SECOND).await;
        drop(cancel_anywhere(lease.acquire("test")).await.transpose().unwrap());

        // The background task of the cancelled call gets a head start.
        sleep(SECOND / 10).await;
        let next = timeout(15 * SECOND, lease.acquire("test")).await;
        drop(next.expect("the lease was not released").unwrap());
    });
}

#[test]
#[ignore = "slow, so `.ci/nightly cancel` runs it"]
fn a_cancelled_holder_query_affects_no_later_call() {
    holds_on_each_backend(async |url| {
        let lease = open(&url, 20 * SECOND).await;
        cancel_anywhere(lease.holder()).await.transpose().unwrap();

        let _guard = acquire(&lease).await;
        assert_eq!(lease.holder().await.unwrap().unwrap().name, "test");
    });
}

/// A guard never talks to the database itself, so this test and the next need only one backend.
#[test]
fn a_cancelled_lost_does_not_miss_the_loss() {
    holds_on_sqlite(async |url| {
        let guard = acquire(&open(&url, SECOND).await).await;
        // This looks to the holder as if another process had taken over.
        execute(&url, "UPDATE leases SET token = token + 1").await;

        while cancel_anywhere(guard.lost()).await.is_none() {}
        assert_eq!(guard.run(async {}).await, None);
    });
}

#[test]
fn a_cancelled_run_keeps_the_lease_and_loses_no_output_of_cancel_safe_work() {
    holds_on_sqlite(async |url| {
        let guard = acquire(&open(&url, 60 * SECOND).await).await;
        let (sender, mut receiver) = mpsc::channel(1);
        tokio::spawn(async move { sender.send(7).await });

        let mut result = None;
        while result.is_none() {
            result = cancel_anywhere(guard.run(receiver.recv())).await;
        }
        let output = result.unwrap().expect("the lease is still held");
        assert_eq!(output, Some(7));
    });
}

#[tokio::test]
#[ignore = "run by .ci/nightly sql-recipes"]
async fn a_holder_that_is_cut_off_gives_up_before_another_takes_over() {
    let Some(mut postgres) = Postgres::start("a_holder_that_is_cut_off").await else { return };
    let proxy = Proxy::start(&postgres).await;
    let behind_proxy = open(&proxy.url(), 9 * SECOND).await;
    let direct = open(&postgres.url(), 9 * SECOND).await;
    let guard = acquire(&behind_proxy).await;
    let candidate = tokio::spawn(async move { direct.acquire("test").await.unwrap() });

    proxy.hang_connections();
    assert!(!is_lost_within(&guard, 12 * SECOND).await, "the holder should have reconnected");

    postgres.crash_and_restart().await;
    assert!(!is_lost_within(&guard, 12 * SECOND).await, "the database was back in time");

    drop(proxy);
    assert!(is_lost_within(&guard, 10 * SECOND).await);
    assert!(!candidate.is_finished(), "the candidate took over before the holder gave up");

    let successor = timeout(30 * SECOND, candidate).await.unwrap().unwrap();
    assert!(successor.fencing_token() > guard.fencing_token());
}

/// Creates the storage that `holder` writes to. It remembers the highest token that it has seen.
async fn create_fenced_table(url: &str) {
    execute(url, "CREATE TABLE fenced (token BIGINT NOT NULL)").await;
    execute(url, "INSERT INTO fenced VALUES (0)").await;
}

/// Holds the lease and keeps writing. It reports `held TOKEN` after each write. When it has lost
/// the lease, it writes once more and reports `lost TOKEN WAS_ACCEPTED`.
#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn holder() {
    let url = env::var("URL").unwrap();
    let lease = open(&url, 3 * SECOND).await;
    let mut storage = AnyConnection::connect(&url).await.unwrap();

    loop {
        let guard = lease.acquire("test").await.unwrap();
        let token = guard.fencing_token();
        loop {
            let is_lost = !is_held(&guard).await;
            let write = query("UPDATE fenced SET token = $1 WHERE token <= $1").bind(token);
            let result = write.execute(&mut storage).await;
            if is_lost {
                let was_accepted = result.is_ok_and(|result| result.rows_affected() > 0);
                report(&format!("lost {token} {was_accepted}"));
                break;
            }

            report(&format!("held {token}"));
            sleep(Duration::from_millis(100)).await;
        }
    }
}

async fn wait_until_held(holder: &mut Process) -> i64 {
    holder.wait_for("held ").await.parse().unwrap()
}

#[tokio::test]
async fn a_paused_holder_is_replaced_and_fenced_off() {
    for_each_backend("a_paused_holder", async |url| {
        create_fenced_table(&url).await;
        let variables = [("URL", url.as_str())];

        // The first holder's clock is an hour ahead, which must make no difference.
        let clock = ClockShift::new(3_600);
        let mut first = Process::start("holder", &[&variables[..], &clock.variables()].concat());
        let first_token = wait_until_held(&mut first).await;

        pause_between_writes(&first, &url).await;
        let mut second = Process::start("holder", &variables);
        let second_token = wait_until_held(&mut second).await;
        assert!(second_token > first_token);

        first.resume();
        let late_write = first.wait_for("lost ").await;
        assert_eq!(late_write, format!("{first_token} false"), "the late write was accepted");

        second.kill().await;
        assert!(wait_until_held(&mut first).await > second_token);
    })
    .await;
}

/// Holds the lease for a while, again and again, and keeps reporting `TOKEN PID MICROSECONDS`.
#[tokio::test]
#[ignore = "the tests below run this in separate processes"]
async fn competitor() {
    let duration = Duration::from_secs(env::var("SECONDS").unwrap().parse().unwrap());
    let lease = open_with_retries(async |url| Lease::open(url, "report", duration).await).await;

    loop {
        let guard = lease.acquire("test").await;
        let guard = guard.inspect_err(|error| report(&error.to_string())).unwrap();
        for _ in 0..fastrand::u32(2..60) {
            // The time is read first, so the lease was still held at the time that is reported.
            let now = unix_time().as_micros();
            if !is_held(&guard).await {
                break;
            }
            report(&format!("{} {} {now}", guard.fencing_token(), process::id()));
            sleep(Duration::from_millis(50)).await;
        }
        drop(guard);
        sleep(SECOND / 4).await;
    }
}

/// The first and last time at which a token's holder reported that it had the lease.
#[derive(Debug)]
struct Tenure {
    pid: u64,
    first_micros: u64,
    last_micros: u64,
}

/// Adds the lines that a `competitor` has reported to `tenures`, which is keyed by fencing token.
fn record_tenures(tenures: &mut BTreeMap<u64, Tenure>, lines: Vec<String>) {
    for line in lines {
        let numbers: Vec<_> = line.split(' ').map_while(|word| word.parse().ok()).collect();
        let [token, pid, time] = numbers[..] else { panic!("a competitor has failed: {line}") };

        let tenure =
            tenures.entry(token).or_insert(Tenure { pid, first_micros: time, last_micros: time });
        assert_eq!(tenure.pid, pid, "two processes had the token {token}");
        tenure.last_micros = time;
    }
}

/// Four processes with two different durations compete while they are killed, paused and resumed.
async fn run_chaos_test(mut deployment: Deployment) {
    let url = deployment.url();
    let start = |index: usize| {
        let seconds = if index < 2 { "1" } else { "4" };
        Process::start("competitor", &[("URL", &url), ("SECONDS", seconds)])
    };
    let mut competitors = [0, 1, 2, 3].map(start);
    let mut tenures = BTreeMap::new();
    let mut faults = 0;

    let end = Instant::now() + chaos_duration(5);
    // Keep going until there have been at least four holders, and a new one has appeared since the
    // last round before `end`. That shows that the lease still changes hands after many faults.
    let mut tenures_to_see = 4;
    while Instant::now() < end || tenures.len() < tenures_to_see {
        assert!(end.elapsed() < 120 * SECOND, "the lease hardly changes hands");
        if Instant::now() < end {
            tenures_to_see = tenures_to_see.max(tenures.len() + 1);
        }

        let index = fastrand::usize(..competitors.len());
        match fastrand::u8(..20) {
            0 => deployment.inject_fault().await,
            1..6 => {
                record_tenures(&mut tenures, competitors[index].kill().await);
                competitors[index] = start(index);
            }
            6..10 => competitors[index].pause(),
            _ => competitors[index].resume(),
        }
        faults += 1;

        sleep(Duration::from_millis(fastrand::u64(50..1_500))).await;
        for competitor in &mut competitors {
            record_tenures(&mut tenures, competitor.take_lines());
        }
    }

    // In the order of their tokens, each holder must have finished before the next one began.
    let tenures: Vec<_> = tenures.into_values().collect();
    for [earlier, later] in tenures.array_windows() {
        assert!(earlier.last_micros < later.first_micros, "{earlier:?} overlaps {later:?}");
    }
    let holders = tenures.len();
    eprintln!("COUNT {holders} holders, one at a time, despite {faults} faults on {deployment}");
}

#[tokio::test]
#[ignore = "run by .ci/nightly sql-chaos"]
async fn at_most_one_process_holds_the_lease_under_chaos_on_sqlite() {
    run_chaos_test(Deployment::sqlite()).await;
}

#[tokio::test]
async fn at_most_one_process_holds_the_lease_under_chaos_on_one_server() {
    let Some(deployment) = Deployment::single("the lease's chaos test").await else { return };
    run_chaos_test(deployment).await;
}

#[tokio::test]
#[ignore = "needs a standby and pgbouncer, so `.ci/nightly sql-chaos` runs it"]
async fn at_most_one_process_holds_the_lease_under_chaos_with_failovers() {
    run_chaos_test(Deployment::replicated().await).await;
}
