//! Two-phase commit with a standby, a connection pooler, and servers that crash.
//!
//! These tests start their own servers. `.ci/nightly two-phase-commit` runs them.
//!
//! The coordinator forgets a commit once it is acknowledged. A participant must therefore neither
//! vote nor acknowledge while a failover to the standby could still undo that answer.

mod chaos;
mod interrupted;

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use postgres::NoTls;
use test_support::{PgBouncer, ReplicatedPostgres, Replication, wait_until};
use tokio::runtime::Runtime;
use two_phase_commit::database::Session as _;
use two_phase_commit::log::MemoryLog;
use two_phase_commit::{
    CommitError, Coordinator, MariaDb, Outcome, Participant, Postgres, PostgresSession, TxId,
};

const TX: TxId = TxId { coordinator: 1, epoch: 1, number: 1 };
const WITHDRAW: &str = "UPDATE account SET balance = balance - 30";

/// An account with a balance of 100, on a primary with a synchronous standby.
///
/// The tests are not async, because a participant must not be called from async code.
struct Bank {
    servers: ReplicatedPostgres,
    runtime: Runtime,
}

impl Bank {
    fn start() -> Self {
        let runtime = Runtime::new().unwrap();
        let servers = runtime.block_on(ReplicatedPostgres::start(Replication::Synchronous));
        runtime.block_on(servers.primary.sql("CREATE TABLE account AS SELECT 100 AS balance"));
        Self { servers, runtime }
    }

    fn balance(&self) -> String {
        self.runtime.block_on(self.servers.primary.sql("SELECT balance FROM account"))
    }

    /// Waits until a commit on the primary is waiting for the standby, or until `condition` is true.
    fn wait_until_blocked_by_standby_or(&self, condition: impl Fn() -> bool) {
        let blocked = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
        self.runtime.block_on(wait_until("a commit waits for the standby", async || {
            condition() || self.servers.primary.sql(blocked).await != "0"
        }));
    }
}

#[test]
#[ignore = "needs a standby"]
fn a_standby_that_is_not_promoted_yet_acknowledges_nothing() {
    let mut bank = Bank::start();
    let url = bank.servers.url();
    // Unlike `open`, this connects to a standby too, as a pooler would.
    let participant = Postgres::new(move || PostgresSession::connect(url.parse()?, NoTls)).unwrap();
    participant.prepare(TX, WITHDRAW).unwrap();

    bank.servers.kill_primary();
    participant.decide(TX, Outcome::Committed).expect_err("nothing was committed");
    participant.in_doubt().expect_err("a standby does not know what is in doubt");

    bank.runtime.block_on(bank.servers.promote_standby());
    assert_eq!(participant.in_doubt().unwrap(), [TX]);
    participant.decide(TX, Outcome::Committed).unwrap();
    assert_eq!(bank.balance(), "70");
}

#[test]
#[ignore = "needs a standby"]
fn the_primary_is_found_among_several_hosts() {
    let bank = Bank::start();
    let standby = bank.servers.standby.port();
    let primary = bank.servers.primary.port();
    let url = format!("postgres://root@127.0.0.1:{standby},127.0.0.1:{primary}/postgres");

    Postgres::open(&url).unwrap().prepare(TX, WITHDRAW).unwrap();
    Postgres::open(&bank.servers.standby.url()).expect_err("there is no primary");
}

#[test]
#[ignore = "needs a standby"]
fn a_vote_does_not_count_before_the_standby_has_it() {
    let mut bank = Bank::start();
    let participant = Arc::new(Postgres::open(&bank.servers.url()).unwrap());
    let coordinator = Coordinator::open(MemoryLog::default(), vec![(1, participant)]).unwrap();

    // The primary lists the transaction as prepared, but a failover would lose it.
    bank.servers.standby.kill();
    let result = coordinator.commit(vec![(1, WITHDRAW.into())], Duration::from_secs(5));
    assert!(matches!(result, Err(CommitError::Aborted(_))), "{result:?}");
}

#[test]
#[ignore = "needs a standby"]
fn a_repeated_commit_is_not_acknowledged_before_the_standby_has_it() {
    let mut bank = Bank::start();
    let participant = Postgres::open(&bank.servers.url()).unwrap();
    participant.prepare(TX, WITHDRAW).unwrap();

    bank.servers.standby.kill();
    let coordinator = thread::spawn(move || commit_until_acknowledged(&participant));
    bank.wait_until_blocked_by_standby_or(|| false);

    // After this, the transaction is committed on the primary and still prepared on the standby.
    bank.runtime.block_on(bank.servers.primary.crash_and_restart());
    bank.wait_until_blocked_by_standby_or(|| coordinator.is_finished());

    // If a retry had been acknowledged by now, nothing would commit the transaction on the standby.
    bank.runtime.block_on(bank.servers.fail_over());
    coordinator.join().unwrap();
    assert_eq!(bank.balance(), "70");
}

/// Repeats the commit of [`TX`], as a coordinator does.
fn commit_until_acknowledged(participant: &Postgres) {
    for _ in 0..1_000 {
        pause(Duration::from_millis(100));
        let result = participant.decide(TX, Outcome::Committed);
        if result.is_ok() {
            return;
        }
    }
    panic!("the commit was never acknowledged");
}

#[test]
#[ignore = "needs pgbouncer"]
fn a_pooler_works_and_its_other_clients_see_no_settings() {
    let bank = Bank::start();
    // With a pool of one, both clients share the same connection to the server.
    let pool_size = 1;
    let pooler = bank.runtime.block_on(PgBouncer::start(bank.servers.port(), pool_size));
    let participant = Postgres::open(&pooler.url()).unwrap();
    let mut other_client = PostgresSession::connect(pooler.url().parse().unwrap(), NoTls).unwrap();

    participant.prepare(TX, &format!("SET enable_seqscan = off; {WITHDRAW}")).unwrap();
    let settings = other_client.run("SHOW enable_seqscan; SHOW lock_timeout").unwrap();
    assert_eq!(settings, ["on", "0"], "both settings have their defaults");

    // The participant's own lock timeout still applies to its next transaction.
    let error = participant.prepare(TxId { number: 2, ..TX }, WITHDRAW).unwrap_err();
    assert!(error.to_string().contains("lock timeout"), "{error}");

    participant.decide(TX, Outcome::Committed).unwrap();
    assert_eq!(bank.balance(), "70");
}

#[test]
#[ignore = "needs a server of its own"]
fn postgres_with_unsafe_settings_is_refused() {
    let settings = [
        "max_prepared_transactions=0",
        "fsync=off",
        "synchronous_commit=local",
        "client_min_messages=error",
        "synchronous_standby_names=*",
    ];
    let runtime = Runtime::new().unwrap();
    let server = runtime.block_on(test_support::Postgres::start_with(&settings, &[]));

    let error = Postgres::open(&server.url()).unwrap_err().to_string();
    // The last setting is not unsafe itself. Hiding warnings is only unsafe together with it.
    for setting in &settings[..settings.len() - 1] {
        let (name, _) = setting.split_once('=').unwrap();
        assert!(error.contains(name), "{error}");
    }
}

#[test]
#[ignore = "needs a standby"]
fn an_asynchronous_standby_is_refused_unless_it_is_allowed() {
    let runtime = Runtime::new().unwrap();
    let servers = runtime.block_on(ReplicatedPostgres::start(Replication::Asynchronous));
    // An ordinary role sees less of the server's state than a superuser.
    runtime.block_on(
        servers.primary.sql("CREATE ROLE shop LOGIN; GRANT ALL ON SCHEMA public TO shop"),
    );
    let url = servers.url().replace("root@", "shop@");

    let error = Postgres::open(&url).unwrap_err().to_string();
    assert!(error.contains("set synchronous_standby_names"), "{error}");

    let allow = "ALTER DATABASE postgres SET cookbook.allow_asynchronous_standby = on";
    runtime.block_on(servers.primary.sql(allow));
    Postgres::open(&url).unwrap();
}

#[test]
#[ignore = "needs a server of its own"]
fn mariadb_with_unsafe_settings_is_refused() {
    let runtime = Runtime::new().unwrap();
    let server = runtime.block_on(test_support::MariaDb::start());
    let participant = MariaDb::open(&server.url()).unwrap();

    runtime.block_on(server.sql("SET GLOBAL innodb_flush_log_at_trx_commit = 2"));
    let error = MariaDb::open(&server.url()).unwrap_err().to_string();
    assert!(error.contains("innodb_flush_log_at_trx_commit"), "{error}");

    runtime.block_on(server.sql("SET GLOBAL read_only = ON"));
    participant.decide(TX, Outcome::Committed).expect_err("a replica may lack the transaction");
}

#[expect(clippy::disallowed_methods, reason = "it keeps a client from overloading the servers")]
fn pause(duration: Duration) {
    thread::sleep(duration);
}
