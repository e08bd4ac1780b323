//! Two coordinator processes move money from PostgreSQL to MariaDB while servers fail.
//!
//! One is the lock variant and connects directly. The other is the channel variant and connects
//! through pgbouncer. Each transfer also records its ID in both databases.
//!
//! Each coordinator is this test binary, started again to run only the test `coordinator`. It
//! reports the outcome of every transfer. In the end both databases must hold the same IDs,
//! including all that were reported as committed and none that were reported as aborted.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{env, thread};

use tempfile::TempDir;
use test_support::{
    PgBouncer, Process, ReplicatedPostgres, Replication, chaos_duration, report, sleep, wait_until,
};
use two_phase_commit::log::DiskLog;
use two_phase_commit::{
    BoxError, CommitError, MariaDb, Operations, ParticipantId, Participants, Postgres, channel,
    lock,
};

use super::pause;

const VARIANTS: [&str; 2] = ["lock", "channel"];
/// The participant IDs of the two databases.
const POSTGRES: ParticipantId = 1;
const MARIADB: ParticipantId = 2;
const ACCOUNTS: u64 = 8;
const VOTE_TIMEOUT: Duration = Duration::from_secs(3);
const POOL_SIZE: usize = 6;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a standby and pgbouncer"]
async fn the_total_is_right_after_a_thousand_transactions_and_twenty_promotions() {
    let mut system = System::start(Duration::from_millis(60)).await;
    for _ in 0..20 {
        system.wait_for_commits(25).await;
        system.fail_over().await;
    }
    system.check().await;
    assert!(system.committed.len() >= 1_000);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a standby and pgbouncer"]
async fn every_transfer_is_atomic_under_random_faults() {
    let mut system = System::start(Duration::from_millis(300)).await;
    let mut faults = 0;

    let end = Instant::now() + chaos_duration(60);
    while Instant::now() < end {
        system.inject_fault().await;
        faults += 1;

        // With a count of zero, the next fault hits during the recovery from this one.
        system.wait_for_commits(10 * fastrand::usize(..4)).await;
    }

    system.check().await;
    let failovers = system.failovers;
    eprintln!("COUNT two-phase commit survived {faults} faults, including {failovers} failovers");
}

/// Runs one coordinator, which makes transfers until it is killed.
#[test]
#[ignore = "the tests above run this in separate processes"]
fn coordinator() {
    let Ok(variant) = env::var("VARIANT") else { return };
    let log = DiskLog::open(env::var("LOG").unwrap()).unwrap();
    let participants = loop {
        match connect() {
            Ok(participants) => break participants,
            Err(error) => {
                report(&format!("waiting {error:?}"));
                pause(Duration::from_millis(200));
            }
        }
    };

    if variant == "lock" {
        let coordinator = lock::Coordinator::open(log, participants).unwrap();
        run_clients(|operations| coordinator.commit(operations, VOTE_TIMEOUT));
    } else {
        let coordinator = channel::Coordinator::open(log, participants).unwrap();
        run_clients(|operations| coordinator.commit(operations, VOTE_TIMEOUT));
    }
}

fn connect() -> Result<Participants, BoxError> {
    let postgres = Postgres::open(&env::var("POSTGRES_URL")?)?;
    let mariadb = MariaDb::open(&env::var("MYSQL_URL")?)?;
    Ok(vec![(POSTGRES, Arc::new(postgres)), (MARIADB, Arc::new(mariadb))])
}

/// Reports `committed ID` or `aborted ID REASON` for each transfer.
fn run_clients(commit: impl Fn(Operations) -> Result<(), CommitError> + Sync) {
    let interval = Duration::from_millis(env::var("INTERVAL_MS").unwrap().parse().unwrap());
    let client = || {
        loop {
            pause(interval.mul_f64(0.5 + fastrand::f64()));
            let id = fastrand::i64(0..);
            let transfer = vec![(POSTGRES, booking_sql(id, -1)), (MARIADB, booking_sql(id, 1))];
            match commit(transfer) {
                Ok(()) => report(&format!("committed {id}")),
                Err(CommitError::Aborted(reason)) => report(&format!("aborted {id} {reason:?}")),
                Err(error) => panic!("{error}"),
            }
        }
    };
    thread::scope(|scope| {
        scope.spawn(client);
        scope.spawn(client);
    });
}

/// Returns the SQL for one side of a transfer: it changes a balance, and records the ID.
fn booking_sql(id: i64, amount: i64) -> String {
    let account = id.unsigned_abs() % ACCOUNTS;
    format!(
        "UPDATE account SET balance = balance + {amount} WHERE number = {account}; \
         INSERT INTO transfer VALUES ({id})"
    )
}

/// The servers and the coordinators, and the IDs of the transfers that those have reported.
struct System {
    /// One process for each of the [`VARIANTS`].
    coordinators: Vec<Process>,
    postgres: ReplicatedPostgres,
    pooler: PgBouncer,
    mariadb: test_support::MariaDb,
    logs: TempDir,
    /// The average pause between two transfers of one client.
    interval: Duration,
    committed: BTreeSet<String>,
    aborted: BTreeSet<String>,
    failovers: u32,
}

impl System {
    /// Starts the servers and the coordinators. A client pauses about `interval` between transfers.
    async fn start(interval: Duration) -> Self {
        let postgres = ReplicatedPostgres::start(Replication::Synchronous).await;
        let pooler = PgBouncer::start(postgres.port(), POOL_SIZE).await;
        let mariadb = test_support::MariaDb::start().await;

        let accounts: Vec<_> = (0..ACCOUNTS).map(|number| format!("({number}, 0)")).collect();
        let schema = format!(
            "CREATE TABLE transfer (id bigint); \
             CREATE TABLE account (number int PRIMARY KEY, balance int); \
             INSERT INTO account VALUES {}",
            accounts.join(", ")
        );
        postgres.primary.sql(&schema).await;
        mariadb.sql(&format!("USE cookbook; {schema}")).await;

        let mut system = Self {
            coordinators: Vec::new(),
            postgres,
            pooler,
            mariadb,
            logs: tempfile::tempdir().unwrap(),
            interval,
            committed: BTreeSet::new(),
            aborted: BTreeSet::new(),
            failovers: 0,
        };
        system.coordinators = VARIANTS.map(|variant| system.start_coordinator(variant)).into();
        system
    }

    fn start_coordinator(&self, variant: &str) -> Process {
        let url = if variant == "lock" { self.postgres.url() } else { self.pooler.url() };
        let variables = [
            ("VARIANT", variant),
            ("LOG", &self.logs.path().join(variant).display().to_string()),
            ("POSTGRES_URL", &url),
            ("MYSQL_URL", &self.mariadb.url()),
            ("INTERVAL_MS", &self.interval.as_millis().to_string()),
        ];
        Process::start("two_phase_commit::failover::chaos::coordinator", &variables)
    }

    async fn restart_coordinator(&mut self, index: usize) {
        let lines = self.coordinators[index].kill().await;
        self.record(&lines);
        self.coordinators[index] = self.start_coordinator(VARIANTS[index]);
    }

    /// Records the reports, and returns how many of them are commits.
    fn record(&mut self, lines: &[String]) -> usize {
        let before = self.committed.len();
        for line in lines {
            let words: Vec<_> = line.split(' ').collect();
            match words[..] {
                ["committed", id] => self.committed.insert(id.to_owned()),
                ["aborted", id, ..] => self.aborted.insert(id.to_owned()),
                _ => continue,
            };
        }
        self.committed.len() - before
    }

    /// Waits until each coordinator has reported `count` more commits.
    async fn wait_for_commits(&mut self, count: usize) {
        let mut counts = [0; VARIANTS.len()];
        let start = Instant::now();
        wait_until("both coordinators make progress", async || {
            for (index, commits) in counts.iter_mut().enumerate() {
                let lines = self.coordinators[index].take_lines();
                *commits += self.record(&lines);
                if start.elapsed() > Duration::from_secs(30) && !lines.is_empty() {
                    eprintln!("progress is slow, and {} reports {lines:?}", VARIANTS[index]);
                }
            }
            counts.iter().all(|commits| *commits >= count)
        })
        .await;
    }

    async fn fail_over(&mut self) {
        // The coordinators retry once per second, so they reach the standby before its promotion.
        self.postgres.kill_primary();
        sleep(Duration::from_millis(1_500)).await;
        self.postgres.promote_standby().await;
        self.failovers += 1;
    }

    /// Fails over, crashes a server, or pauses or restarts a coordinator, at random.
    async fn inject_fault(&mut self) {
        let index = fastrand::usize(..VARIANTS.len());
        match fastrand::u32(..12) {
            0 => self.fail_over().await,
            1 => {
                // Writes pile up on the primary, and none of them reaches the standby.
                self.postgres.standby.kill();
                sleep(Duration::from_secs(2)).await;
                self.fail_over().await;
            }
            2 => self.postgres.primary.crash_and_restart().await,
            3 => self.postgres.standby.crash_and_restart().await,
            4 => self.mariadb.crash_and_restart().await,
            5 | 6 => self.pooler.crash_and_restart().await,
            7 | 8 => {
                self.coordinators[index].pause();
                sleep(Duration::from_millis(fastrand::u64(..5_000))).await;
                self.coordinators[index].resume();
            }
            _ => self.restart_coordinator(index).await,
        }
    }

    /// Stops the transfers, lets recovery finish, and compares the databases with the reports.
    async fn check(&mut self) {
        // With this pause, the restarted coordinators recover but begin no new transfer.
        self.interval = Duration::from_hours(24);
        for index in 0..VARIANTS.len() {
            self.restart_coordinator(index).await;
        }
        // A rare race makes MariaDB hide a prepared transaction from its list until it restarts.
        self.mariadb.crash_and_restart().await;
        wait_until("nothing is in doubt", async || {
            self.postgres.primary.sql("SELECT gid FROM pg_prepared_xacts").await.is_empty()
                && self.mariadb.sql("XA RECOVER").await.is_empty()
        })
        .await;

        let debits = self.postgres.primary.sql("SELECT id FROM transfer").await;
        let credits = self.mariadb.sql("SELECT id FROM cookbook.transfer").await;
        let debits: BTreeSet<_> = debits.lines().map(str::to_owned).collect();
        let credits: BTreeSet<_> = credits.lines().map(str::to_owned).collect();
        assert_eq!(debits.symmetric_difference(&credits).count(), 0, "transfers are half done");
        assert_eq!(self.committed.difference(&debits).count(), 0, "commits were lost");
        assert_eq!(self.aborted.intersection(&debits).count(), 0, "aborts were committed");

        let paid = self.postgres.primary.sql("SELECT -sum(balance) FROM account").await;
        let received = self.mariadb.sql("SELECT sum(balance) FROM cookbook.account").await;
        assert_eq!(paid, debits.len().to_string());
        assert_eq!(received, paid);

        let aborted = self.aborted.len();
        eprintln!("COUNT {paid} paid, {received} received, and {aborted} transfers aborted");
    }
}
