//! Two-phase commit against real servers, with killed connections and a killed coordinator.
//!
//! `.ci/databases cargo test -p server-tests two_phase_commit::` starts PostgreSQL and MariaDB.
//! Without `POSTGRES_URL` and `MYSQL_URL`, the tests print SKIP and pass.
//!
//! Each test creates its own database, a `Bank`. The functions that are generic over `Server` call
//! one participant directly, and `test_on_both_servers!` turns each of them into two tests. The last
//! test runs a real coordinator in a child process that crashes.

mod failover;

use std::env;
use std::marker::PhantomData;
use std::process::{self, Command};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::{Duration, Instant};

use mysql::Conn;
use postgres::NoTls;
use two_phase_commit::database::{Database, Session};
use two_phase_commit::log::{DiskLog, Log, MemoryLog};
use two_phase_commit::{
    BoxError, CommitError, MariaDb, Operations, Outcome, Participant, Participants, Postgres,
    PostgresSession, Record, TxId, channel, lock,
};

const TIMEOUT: Duration = Duration::from_mins(1);

/// What the tests need from a kind of server, in addition to [`Session`].
trait Server: Session {
    const URL_VARIABLE: &'static str;
    /// A statement that would make later operations fail if its effect outlived the transaction.
    const MAKE_SESSION_READ_ONLY: &'static str;

    /// Opens a plain connection, for the test's own queries.
    fn connect(url: &str) -> Self;
    /// Opens the participant under test.
    fn open(url: &str) -> Result<Database<Self>, BoxError>;
    fn kill_connections(&mut self, database: &str);
    /// Returns whether a connection to `database`, or one that is closing, still owns a transaction.
    fn owns_transaction(&mut self, _database: &str) -> bool {
        false // In PostgreSQL, a prepared transaction belongs to no connection.
    }
}

impl Server for PostgresSession {
    const URL_VARIABLE: &'static str = "POSTGRES_URL";
    const MAKE_SESSION_READ_ONLY: &'static str = "SET default_transaction_read_only = on";

    fn connect(url: &str) -> Self {
        Self::connect(url.parse().unwrap(), NoTls).unwrap()
    }

    fn open(url: &str) -> Result<Database<Self>, BoxError> {
        Postgres::open(url)
    }

    fn kill_connections(&mut self, database: &str) {
        let connections = format!("pg_stat_activity WHERE datname = '{database}'");
        self.run(&format!("SELECT pg_terminate_backend(pid, 10000) FROM {connections}")).unwrap();
    }
}

impl Server for Conn {
    const URL_VARIABLE: &'static str = "MYSQL_URL";
    const MAKE_SESSION_READ_ONLY: &'static str = "SET SESSION TRANSACTION READ ONLY";

    fn connect(url: &str) -> Self {
        Self::new(url).unwrap()
    }

    fn open(url: &str) -> Result<Database<Self>, BoxError> {
        MariaDb::open(url)
    }

    fn kill_connections(&mut self, database: &str) {
        let query =
            format!("SELECT id FROM information_schema.processlist WHERE db = '{database}'");
        let connections = self.run(&query).unwrap();
        for id in connections {
            // This fails if the connection has closed in the meantime.
            let _ = self.run(&format!("KILL {id}"));
        }
    }

    #[expect(clippy::disallowed_methods, reason = "the server requires a pause")]
    fn owns_transaction(&mut self, database: &str) -> bool {
        // MariaDB refreshes this table only if it has not been read for 100 ms.
        thread::sleep(Duration::from_millis(150));
        let query = format!(
            "SELECT trx_id FROM information_schema.innodb_trx
             WHERE trx_mysql_thread_id <> 0 AND trx_mysql_thread_id NOT IN
                 (SELECT id FROM information_schema.processlist WHERE db <> '{database}')"
        );
        !self.run(&query).unwrap().is_empty()
    }
}

/// A temporary database that holds one account with a balance of 100.
struct Bank<S: Server> {
    server_url: String,
    name: String,
    url: String,
    server: PhantomData<S>,
}

impl<S: Server> Bank<S> {
    /// Returns `None` if no server is configured.
    fn create() -> Option<Self> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let Ok(server_url) = env::var(S::URL_VARIABLE) else {
            test_support::report_skip(&format!(
                "{} is not set; see .ci/databases",
                S::URL_VARIABLE
            ));
            return None;
        };

        let number = NEXT.fetch_add(1, Relaxed);
        let name = format!("t{}_{number}", process::id());
        S::connect(&server_url).run(&format!("CREATE DATABASE {name}")).unwrap();

        let (host, _) = server_url.rsplit_once('/').unwrap();
        let url = format!("{host}/{name}");
        let mut session = S::connect(&url);
        session.run("CREATE TABLE account (balance int CHECK (balance >= 0))").unwrap();
        session.run("INSERT INTO account VALUES (100)").unwrap();
        Some(Self { server_url, name, url, server: PhantomData })
    }

    /// Opens a new participant with its own connections, as a restarted program would.
    fn participant(&self) -> Database<S> {
        S::open(&self.url).unwrap()
    }

    fn balance(&self) -> i64 {
        let rows = S::connect(&self.url).run("SELECT balance FROM account").unwrap();
        rows[0].parse().unwrap()
    }

    fn kill_connections(&self) {
        S::connect(&self.server_url).kill_connections(&self.name);
    }

    /// Waits until the server has taken over the prepared transactions of closed connections.
    ///
    /// MariaDB can lose a decision that arrives during the takeover, about once in 300 attempts.
    /// The participant then reports that the server needs a restart, which another test covers.
    fn wait_for_takeover(&self) {
        wait_until(|| !S::connect(&self.server_url).owns_transaction(&self.name));
    }
}

impl<S: Server> Drop for Bank<S> {
    fn drop(&mut self) {
        self.kill_connections();
        let dropped = S::connect(&self.server_url).run(&format!("DROP DATABASE {}", self.name));
        assert!(thread::panicking() || dropped.is_ok(), "{dropped:?}");
    }
}

/// Returns the SQL that adds `amount` to the balance.
fn add(amount: i64) -> String {
    format!("UPDATE account SET balance = balance + {amount}")
}

fn tx(number: u64) -> TxId {
    TxId { coordinator: u64::MAX, epoch: 1, number }
}

#[track_caller]
fn wait_until(condition: impl Fn() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < TIMEOUT, "timed out");
    }
}

/// Retries, because the participant notices a closed connection only when it uses it.
fn decide_with_retries(participant: &impl Participant, tx: TxId, outcome: Outcome) {
    let start = Instant::now();
    loop {
        let Err(error) = participant.decide(tx, outcome) else { return };
        assert!(start.elapsed() < TIMEOUT, "{error}");
    }
}

fn a_prepared_transaction_survives_lost_connections<S: Server>(bank: &Bank<S>) {
    for (number, outcome) in [(1, Outcome::Committed), (2, Outcome::Aborted)] {
        let participant = bank.participant();
        participant.prepare(tx(number), &add(-30)).unwrap();
        assert_eq!(participant.in_doubt().unwrap(), [tx(number)]);

        bank.kill_connections();
        bank.wait_for_takeover();
        // The second decision is a duplicate and must change nothing.
        decide_with_retries(&participant, tx(number), outcome);
        decide_with_retries(&participant, tx(number), outcome);
        assert_eq!(bank.balance(), 70, "only the first withdrawal commits");
        assert_eq!(participant.in_doubt().unwrap(), []);
    }

    // Dropping the participant closes its connections too.
    bank.participant().prepare(tx(3), &add(-30)).unwrap();
    bank.wait_for_takeover();
    let restarted = bank.participant();
    assert_eq!(restarted.in_doubt().unwrap(), [tx(3)]);
    decide_with_retries(&restarted, tx(3), Outcome::Committed);
    assert_eq!(bank.balance(), 40);
}

fn a_failed_prepare_leaves_nothing_behind<S: Server>(bank: &Bank<S>) {
    let participant = bank.participant();
    let overdraft = add(-101);
    for operation in [overdraft.as_str(), "not SQL", "COMMIT", "ROLLBACK", "COMMIT; BEGIN"] {
        participant.prepare(tx(1), operation).expect_err(operation);
        assert_eq!(bank.balance(), 100, "{operation}");
        assert_eq!(participant.in_doubt().unwrap(), [], "{operation}");
    }

    participant.prepare(tx(2), &add(-100)).unwrap();
    participant.prepare(tx(3), &add(-1)).expect_err("the wait for the row lock times out");
    participant.decide(tx(2), Outcome::Aborted).unwrap();

    participant.prepare(tx(4), &add(-1)).unwrap();
    participant.decide(tx(4), Outcome::Committed).unwrap();
    assert_eq!(bank.balance(), 99);
}

fn session_settings_do_not_leak_into_the_next_operation<S: Server>(bank: &Bank<S>) {
    let participant = bank.participant();
    let operation = format!("{}; {}", add(-1), S::MAKE_SESSION_READ_ONLY);
    for number in 0..3 {
        participant.prepare(tx(number), &operation).unwrap();
        participant.decide(tx(number), Outcome::Committed).unwrap();
    }
    assert_eq!(bank.balance(), 97);
}

fn a_wrongly_forced_outcome_is_reported_until_it_is_corrected<S: Server>(bank: &Bank<S>) {
    let participant = bank.participant();
    participant.prepare(tx(1), &add(-30)).unwrap();
    participant.force_outcome(tx(1), Outcome::Aborted).unwrap();
    participant.force_outcome(tx(2), Outcome::Aborted).expect_err("it is not in doubt");

    let restarted = bank.participant();
    for participant in [&participant, &restarted] {
        let error = participant.decide(tx(1), Outcome::Committed).unwrap_err().to_string();
        assert!(error.contains("repair the data"), "{error}");
        assert_eq!(participant.in_doubt().unwrap(), [tx(1)]);
    }

    // The operator repairs the data by hand, and then forces the right outcome.
    S::connect(&bank.url).run(&add(-30)).unwrap();
    participant.force_outcome(tx(1), Outcome::Committed).unwrap();
    participant.decide(tx(1), Outcome::Committed).unwrap();
    assert_eq!(bank.balance(), 70);
    assert_eq!(participant.in_doubt().unwrap(), []);
}

fn a_forced_outcome_that_never_took_effect_is_forgotten<S: Server>(bank: &Bank<S>) {
    let participant = bank.participant();
    for (number, forced) in [(1, Outcome::Committed), (2, Outcome::Aborted)] {
        let tx = tx(number);
        participant.prepare(tx, &add(-30)).unwrap();
        // `force_outcome` leaves this row if it loses its connection before it ends the transaction.
        let insert = format!("INSERT INTO two_phase_commit VALUES ('{tx}', '{forced}')");
        S::connect(&bank.url).run(&insert).unwrap();

        participant.decide(tx, Outcome::Committed).unwrap();
        assert_eq!(participant.in_doubt().unwrap(), [], "{forced}");
    }
    assert_eq!(bank.balance(), 40);
}

fn two_databases_on_one_server_are_separate_participants<S: Server>(bank: &Bank<S>) {
    let other_bank = Bank::<S>::create().unwrap();
    let first = bank.participant();
    let second = other_bank.participant();
    first.prepare(tx(1), &add(1)).unwrap();
    second.prepare(tx(1), &add(1)).unwrap();

    first.decide(tx(1), Outcome::Committed).unwrap();
    assert_eq!(second.in_doubt().unwrap(), [tx(1)]);
    second.decide(tx(1), Outcome::Aborted).unwrap();

    assert_eq!(bank.balance(), 101);
    assert_eq!(other_bank.balance(), 100);
}

fn a_table_in_an_unknown_format_is_refused<S: Server>(bank: &Bank<S>) {
    drop(bank.participant());
    let mut session = S::connect(&bank.url);
    session.run("UPDATE two_phase_commit SET outcome = '2' WHERE tx = 'format'").unwrap();

    let error = S::open(&bank.url).unwrap_err().to_string();
    assert!(error.contains("has format version 2"), "{error}");
    assert_eq!(session.run("SELECT outcome FROM two_phase_commit").unwrap(), ["2"]);
}

/// Turns each generic function into two tests, one per kind of server.
macro_rules! test_on_both_servers {
    ($($test:ident)+) => { $(mod $test {
        #[test]
        fn postgres() {
            if let Some(bank) = super::Bank::<super::PostgresSession>::create() {
                super::$test(&bank);
            }
        }

        #[test]
        fn mariadb() {
            if let Some(bank) = super::Bank::<mysql::Conn>::create() {
                super::$test(&bank);
            }
        }
    })+ };
}

test_on_both_servers! {
    a_prepared_transaction_survives_lost_connections
    a_failed_prepare_leaves_nothing_behind
    session_settings_do_not_leak_into_the_next_operation
    a_wrongly_forced_outcome_is_reported_until_it_is_corrected
    a_forced_outcome_that_never_took_effect_is_forgotten
    two_databases_on_one_server_are_separate_participants
    a_table_in_an_unknown_format_is_refused
}

#[test]
fn mariadb_votes_no_after_a_write_that_cannot_be_rolled_back() {
    let Some(bank) = Bank::<Conn>::create() else { return };
    for storage in ["Aria", "MyISAM", "MEMORY"] {
        let create = format!("CREATE OR REPLACE TABLE audit (number int) ENGINE = {storage}");
        Conn::connect(&bank.url).run(&create).unwrap();

        let operation = format!("{}; INSERT INTO audit VALUES (1)", add(-1));
        bank.participant().prepare(tx(1), &operation).expect_err(storage);
        assert_eq!(bank.balance(), 100);
    }
}

/// After a rare race, MariaDB hides a prepared transaction from its list without committing it. The
/// participant detects that by probing a row lock which every prepared transaction holds. The race
/// cannot be forced, so an ordinary transaction holds the lock here.
#[test]
fn mariadb_does_not_acknowledge_a_transaction_that_is_unlisted_but_holds_its_locks() {
    let Some(bank) = Bank::<Conn>::create() else { return };
    let participant = bank.participant();
    let mut hidden = Conn::connect(&bank.url);
    let database_id = hidden.run(Conn::DATABASE_ID).unwrap().concat();
    let name = format!("2pc {} {database_id}", tx(1));
    let probe = format!("SELECT tx FROM two_phase_commit WHERE tx = '{name}' FOR UPDATE NOWAIT");

    participant.prepare(tx(1), &add(-30)).unwrap();
    hidden.run(&probe).expect_err("a prepared transaction locks its name");
    participant.decide(tx(1), Outcome::Aborted).unwrap();

    hidden.run(&format!("BEGIN; INSERT INTO two_phase_commit VALUES ('{name}', '')")).unwrap();
    let error = participant.decide(tx(1), Outcome::Committed).unwrap_err().to_string();
    assert!(error.contains("restart MariaDB"), "{error}");

    hidden.run("ROLLBACK").unwrap();
    participant.decide(tx(1), Outcome::Committed).unwrap();
}

#[test]
fn an_invalid_url_is_rejected_with_an_explanation() {
    let error = Postgres::open("nonsense").unwrap_err().to_string();
    assert!(error.contains("invalid connection string"), "{error}");

    let error = MariaDb::open("mysql://root@127.0.0.1:1").unwrap_err().to_string();
    assert!(error.contains("name a database"), "{error}");
}

/// A log that kills the process when it is given a commit record.
#[derive(Debug)]
struct CrashingLog {
    log: DiskLog,
    crash_after_write: bool,
}

impl Log for CrashingLog {
    fn records(&self) -> Result<Vec<Record>, BoxError> {
        self.log.records()
    }

    fn force(&self, records: &[Record]) -> Result<(), BoxError> {
        if !matches!(records, [Record::Committed(..), ..]) {
            return self.log.force(records);
        }
        if self.crash_after_write {
            self.log.force(records)?;
        }
        process::abort()
    }
}

/// A coordinator of either variant, with PostgreSQL as participant 1 and MariaDB as participant 2.
enum Coordinator {
    Lock(lock::Coordinator),
    Channel(channel::Coordinator),
}

impl Coordinator {
    fn open(variant: &str, log: impl Log + 'static, postgres: &str, mariadb: &str) -> Self {
        let participants: Participants = vec![
            (1, Arc::new(Postgres::open(postgres).unwrap())),
            (2, Arc::new(MariaDb::open(mariadb).unwrap())),
        ];
        match variant {
            "lock" => Self::Lock(lock::Coordinator::open(log, participants).unwrap()),
            "channel" => Self::Channel(channel::Coordinator::open(log, participants).unwrap()),
            _ => panic!("there is no variant {variant}"),
        }
    }

    fn commit(&self, operations: Operations) -> Result<(), CommitError> {
        match self {
            Self::Lock(coordinator) => coordinator.commit(operations, TIMEOUT),
            Self::Channel(coordinator) => coordinator.commit(operations, TIMEOUT),
        }
    }
}

/// Returns the operations that move `amount` from PostgreSQL to MariaDB.
fn transfer(amount: i64) -> Operations {
    vec![(1, add(-amount)), (2, add(amount))]
}

/// This is the child process of the next test. When run on its own, it does nothing.
#[test]
fn crashing_child() {
    let Ok(arguments) = env::var("CHILD_ARGUMENTS") else { return };
    let arguments: Vec<&str> = arguments.lines().collect();
    let [variant, moment, directory, postgres, mariadb] = arguments[..] else {
        panic!("unexpected arguments: {arguments:?}");
    };

    let log = DiskLog::open(directory).unwrap();
    let log = CrashingLog { log, crash_after_write: moment == "after" };
    Coordinator::open(variant, log, postgres, mariadb).commit(transfer(30)).unwrap();
}

#[test]
fn a_transfer_is_atomic_when_the_coordinator_is_killed() {
    for variant in ["lock", "channel"] {
        crash_and_recover(variant, "before", [100, 100]);
        crash_and_recover(variant, "after", [70, 130]);
    }
}

/// Kills a coordinator `"before"` or `"after"` it logs the commit of a transfer of 30. Recovery
/// must then leave the `expected` balances in PostgreSQL and MariaDB.
fn crash_and_recover(variant: &str, moment: &str, expected: [i64; 2]) {
    let Some(ann) = Bank::<PostgresSession>::create() else { return };
    let Some(bob) = Bank::<Conn>::create() else { return };
    let directory = tempfile::tempdir().unwrap();

    // The child crashes after both databases have prepared the transfer.
    let arguments = [variant, moment, directory.path().to_str().unwrap(), &ann.url, &bob.url];
    let child = Command::new(env::current_exe().unwrap())
        .args(["--exact", "two_phase_commit::crashing_child"])
        .env("CHILD_ARGUMENTS", arguments.join("\n"))
        .output()
        .unwrap();
    assert!(!child.status.success());

    let postgres = ann.participant();
    let mariadb = bob.participant();
    let in_doubt = || [postgres.in_doubt().unwrap(), mariadb.in_doubt().unwrap()].concat();
    let left_by_crash = in_doubt();
    assert_eq!(left_by_crash.len(), 2, "{child:?}");

    // A coordinator with another log finishes its own transaction and leaves that one alone.
    let unrelated = Coordinator::open(variant, MemoryLog::default(), &ann.url, &bob.url);
    unrelated.commit(vec![(2, "SELECT 1".into())]).unwrap();
    wait_until(|| in_doubt().len() <= 2);
    assert_eq!(in_doubt(), left_by_crash);

    // A coordinator with the child's log finishes the transfer.
    let log = DiskLog::open(directory.path()).unwrap();
    let recovered = Coordinator::open(variant, log, &ann.url, &bob.url);
    wait_until(|| in_doubt().is_empty());
    assert_eq!([ann.balance(), bob.balance()], expected, "{variant}, crash {moment} the write");

    // It also commits and aborts new transfers as usual.
    recovered.commit(transfer(1)).unwrap();
    let overdraft = recovered.commit(transfer(1000));
    assert!(matches!(overdraft, Err(CommitError::Aborted(_))), "{overdraft:?}");
    wait_until(|| in_doubt().is_empty());
    assert_eq!([ann.balance(), bob.balance()], [expected[0] - 1, expected[1] + 1]);
}
