//! Tests of the lease, on SQLite and on the PostgreSQL server at `POSTGRES_URL`.

use std::collections::BTreeMap;
use std::env;
use std::time::Duration;

use cancel_anywhere::cancel_anywhere;
use job_queue_long_tests::{
    ClockShift, Postgres, Process, Proxy, chaos_duration, execute, for_each_backend,
    holds_on_each_backend, holds_on_sqlite, report, sleep, unix_time,
};
use lease::{Lease, LeaseGuard};
use sqlx::{AnyConnection, Connection as _, query};
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

const SECOND: Duration = Duration::from_secs(1);

async fn open(url: &str, duration: Duration) -> Lease {
    Lease::open(url, "report", duration).await.unwrap()
}

async fn acquire(lease: &Lease) -> LeaseGuard {
    timeout(30 * SECOND, lease.acquire()).await.expect("the lease should become free")
}

async fn is_lost_within(guard: &LeaseGuard, time: Duration) -> bool {
    timeout(time, guard.lost()).await.is_ok()
}

#[tokio::test]
async fn dropping_the_guard_passes_the_lease_on_with_a_higher_token() {
    for_each_backend("dropping_the_guard", async |url| {
        let first = open(&url, 2 * SECOND).await;
        let second = open(&url, 2 * SECOND).await;
        let mut last_token = 0;

        for _ in 0..5 {
            let guard = acquire(&first).await;
            assert!(guard.fencing_token() > last_token);
            assert!(timeout(SECOND / 2, second.acquire()).await.is_err(), "there are two holders");
            assert!(!is_lost_within(&guard, Duration::ZERO).await);

            let start = Instant::now();
            drop(guard);
            last_token = acquire(&second).await.fencing_token();
            assert!(start.elapsed() < SECOND, "the lease expired instead of being released");
        }
    })
    .await;
}

#[tokio::test]
async fn a_live_holder_keeps_the_lease() {
    for_each_backend("a_live_holder", async |url| {
        let lease = open(&url, SECOND).await;
        let guard = acquire(&lease).await;

        assert!(timeout(4 * SECOND, lease.acquire()).await.is_err(), "there are two holders");
        assert!(!is_lost_within(&guard, Duration::ZERO).await);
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
        assert!(!is_lost_within(&report_guard, Duration::ZERO).await);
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
        drop(cancel_anywhere(lease.acquire()).await);

        // The background task of the cancelled call gets a head start.
        sleep(SECOND / 10).await;
        let next = timeout(15 * SECOND, lease.acquire()).await;
        assert!(next.is_ok(), "the lease was not released");
    });
}

/// A guard never talks to the database itself, so this test and the next need only one backend.
#[test]
fn a_cancelled_lost_does_not_miss_the_loss() {
    holds_on_sqlite(async |url| {
        let guard = acquire(&open(&url, SECOND).await).await;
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
        assert_eq!(result, Some(Some(Some(7))));
    });
}

#[tokio::test]
async fn a_holder_that_is_cut_off_gives_up_before_another_takes_over() {
    let Some(mut postgres) = Postgres::start("a_holder_that_is_cut_off").await else { return };
    let proxy = Proxy::start(&postgres).await;
    let behind_proxy = open(&proxy.url(), 9 * SECOND).await;
    let direct = open(&postgres.url(), 9 * SECOND).await;
    let guard = acquire(&behind_proxy).await;
    let candidate = tokio::spawn(async move { direct.acquire().await });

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

/// Holds the lease and keeps writing. It reports `held TOKEN MICROSECONDS` after each write. When
/// it has lost the lease, it writes once more and reports `lost TOKEN WAS_ACCEPTED`.
#[tokio::test]
#[ignore = "the tests below run this in separate processes"]
async fn holder() {
    let url = env::var("URL").unwrap();
    let releases_voluntarily = env::var_os("NEVER_RELEASE").is_none();
    let lease = open(&url, SECOND).await;
    let mut storage = AnyConnection::connect(&url).await.unwrap();

    loop {
        let guard = lease.acquire().await;
        let token = guard.fencing_token();
        let release_at = Instant::now() + Duration::from_millis(fastrand::u64(100..3_000));

        loop {
            // The time is read first, so the lease was still held at the time that is reported.
            let now = unix_time().as_micros();
            let is_lost = is_lost_within(&guard, Duration::ZERO).await;

            let write = query("UPDATE fenced SET token = $1 WHERE token <= $1").bind(token);
            let result = write.execute(&mut storage).await;
            if is_lost {
                let was_accepted = result.is_ok_and(|result| result.rows_affected() > 0);
                report(&format!("lost {token} {was_accepted}"));
                break;
            }

            report(&format!("held {token} {now}"));
            if releases_voluntarily && Instant::now() > release_at {
                break;
            }
            sleep(Duration::from_millis(5)).await;
        }
    }
}

async fn wait_until_held(holder: &mut Process) -> i64 {
    let line = holder.wait_for("held ").await;
    let (token, _time) = line.split_once(' ').unwrap();
    token.parse().unwrap()
}

#[tokio::test]
async fn a_paused_holder_is_replaced_and_fenced_off() {
    for_each_backend("a_paused_holder", async |url| {
        create_fenced_table(&url).await;
        let variables = [("URL", url.as_str()), ("NEVER_RELEASE", "1")];

        // The first holder's clock is an hour ahead, which must make no difference.
        let clock = ClockShift::new(3_600);
        let mut first = Process::start("holder", &[variables, clock.variables()].concat());
        let first_token = wait_until_held(&mut first).await;

        first.pause();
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

/// The first and last time at which a token's holder reported that it had the lease.
#[derive(Debug)]
struct Tenure {
    first: u128,
    last: u128,
}

fn record_tenures(tenures: &mut BTreeMap<i64, Tenure>, lines: Vec<String>) {
    for line in lines {
        let Some(line) = line.strip_prefix("held ") else { continue };
        let (token, time) = line.split_once(' ').unwrap();
        let token = token.parse().unwrap();
        let time = time.parse().unwrap();

        let tenure = tenures.entry(token).or_insert(Tenure { first: time, last: time });
        tenure.first = tenure.first.min(time);
        tenure.last = tenure.last.max(time);
    }
}

/// Four processes compete for the lease while they are killed, paused and resumed at random.
#[tokio::test]
async fn at_most_one_process_holds_the_lease_under_chaos() {
    for_each_backend("at_most_one_process", async |url| {
        create_fenced_table(&url).await;
        let start_holder = || Process::start("holder", &[("URL", &url)]);
        let mut holders = [(); 4].map(|()| start_holder());
        let mut tenures = BTreeMap::new();
        let mut faults = 0;

        let end = Instant::now() + chaos_duration(10);
        while Instant::now() < end {
            sleep(Duration::from_millis(fastrand::u64(50..1_500))).await;
            for holder in &mut holders {
                record_tenures(&mut tenures, holder.take_lines());
            }

            let victim = &mut holders[fastrand::usize(..4)];
            match fastrand::u8(..4) {
                0 => {
                    record_tenures(&mut tenures, victim.kill().await);
                    *victim = start_holder();
                }
                1 => victim.pause(),
                _ => victim.resume(),
            }
            faults += 1;
        }

        let tenures: Vec<_> = tenures.into_values().collect();
        for [earlier, later] in tenures.array_windows() {
            assert!(earlier.last < later.first, "{earlier:?} overlaps {later:?}");
        }
        assert!(tenures.len() > 3, "the lease hardly changed hands: {tenures:?}");
        eprintln!("COUNT {} holders, one at a time, despite {faults} faults", tenures.len());
    })
    .await;
}
