//! An operator or a timeout ends the primary's wait for its standby, which is down.
//!
//! The statement has then taken effect on the primary only. After a cancellation PostgreSQL reports
//! success all the same, with a warning. A participant must not pass that on as a vote or an
//! acknowledgement.

use std::thread;

use test_support::{PgBouncer, wait_until};
use tokio::runtime::Runtime;
use two_phase_commit::{BoxError, Outcome, Participant, Postgres};

use super::{Bank, TX, WITHDRAW};

const CANCEL: &str = "pg_cancel_backend";
const TERMINATE: &str = "pg_terminate_backend";

/// Runs `call`, and applies the SQL function `interrupt` to every wait for the standby meanwhile.
fn interrupted(
    primary: &test_support::Postgres,
    interrupt: &str,
    call: impl FnOnce() -> Result<(), BoxError> + Send,
) -> Result<(), BoxError> {
    let sql = format!("SELECT {interrupt}(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'");
    thread::scope(|scope| {
        let caller = scope.spawn(call);
        Runtime::new().unwrap().block_on(wait_until("the call returns", async || {
            primary.sql(&sql).await;
            caller.is_finished()
        }));
        caller.join().unwrap()
    })
}

/// This test is fast enough for every commit, because the standby that it waits for never exists.
#[test]
fn a_canceled_wait_for_the_standby_is_an_error() {
    let runtime = Runtime::new().unwrap();
    let started = runtime.block_on(test_support::Postgres::start("a canceled wait"));
    let Some(mut primary) = started else { return };
    let participant = Postgres::open(&primary.url()).unwrap();

    runtime.block_on(primary.sql("ALTER SYSTEM SET synchronous_standby_names = '*'"));
    runtime.block_on(primary.crash_and_restart());

    let vote = interrupted(&primary, CANCEL, || participant.prepare(TX, "SELECT 1"));
    assert_eq!(vote.unwrap_err().to_string(), "the wait for the synchronous standby was canceled");
    interrupted(&primary, CANCEL, || participant.decide(TX, Outcome::Aborted)).unwrap_err();
}

#[test]
#[ignore = "needs a standby"]
fn an_interrupted_prepare_is_a_no_vote() {
    let hides_warnings = format!("SET client_min_messages = error; {WITHDRAW}");
    let cases = [(TERMINATE, WITHDRAW), (CANCEL, WITHDRAW), (CANCEL, &hides_warnings)];

    for (interrupt, operation) in cases {
        let mut bank = Bank::start();
        let participant = Postgres::open(&bank.servers.url()).unwrap();

        bank.servers.standby.kill();
        let vote =
            interrupted(&bank.servers.primary, interrupt, || participant.prepare(TX, operation));
        assert_eq!(participant.in_doubt().unwrap(), [TX], "the primary has prepared it");

        bank.runtime.block_on(bank.servers.fail_over());
        assert_eq!(participant.in_doubt().unwrap(), [], "the failover has lost it");
        assert!(vote.is_err(), "a yes vote was lost after {interrupt} on {operation:?}");
    }
}

#[test]
#[ignore = "needs a standby"]
fn an_interrupted_decision_is_not_acknowledged_and_neither_is_its_retry() {
    let cases = [
        (TERMINATE, Outcome::Committed, "70"),
        (CANCEL, Outcome::Committed, "70"),
        (CANCEL, Outcome::Aborted, "100"),
    ];
    for (interrupt, outcome, balance) in cases {
        let mut bank = Bank::start();
        let participant = Postgres::open(&bank.servers.url()).unwrap();
        participant.prepare(TX, WITHDRAW).unwrap();

        bank.servers.standby.kill();
        let first =
            interrupted(&bank.servers.primary, interrupt, || participant.decide(TX, outcome));
        assert_eq!(participant.in_doubt().unwrap(), [], "the primary has finished it");
        let retry =
            interrupted(&bank.servers.primary, interrupt, || participant.decide(TX, outcome));

        bank.runtime.block_on(bank.servers.fail_over());
        assert_eq!(participant.in_doubt().unwrap(), [TX], "the failover has lost the decision");
        assert!(first.is_err() && retry.is_err(), "{interrupt}, {outcome}: {first:?}, {retry:?}");

        participant.decide(TX, outcome).unwrap();
        assert_eq!(bank.balance(), balance);
    }
}

#[test]
#[ignore = "needs a standby and pgbouncer"]
fn a_pooler_does_not_hide_the_interruption() {
    let mut bank = Bank::start();
    let pool_size = 1;
    let pooler = bank.runtime.block_on(PgBouncer::start(bank.servers.port(), pool_size));
    let participant = Postgres::open(&pooler.url()).unwrap();

    bank.servers.standby.kill();
    let error = interrupted(&bank.servers.primary, CANCEL, || participant.prepare(TX, WITHDRAW))
        .unwrap_err();
    assert_eq!(error.to_string(), "the wait for the synchronous standby was canceled");
}

#[test]
#[ignore = "needs a standby"]
fn an_interrupted_forced_outcome_fails_and_can_be_repeated() {
    let mut bank = Bank::start();
    let participant = Postgres::open(&bank.servers.url()).unwrap();
    participant.prepare(TX, WITHDRAW).unwrap();
    let force = || participant.force_outcome(TX, Outcome::Committed);

    bank.servers.standby.kill();
    interrupted(&bank.servers.primary, CANCEL, force)
        .expect_err("the standby does not have the outcome");

    bank.runtime.block_on(bank.servers.standby.ensure_running());
    force().unwrap();
    bank.runtime.block_on(bank.servers.fail_over());
    assert_eq!(bank.balance(), "70");
}

#[test]
#[ignore = "needs a standby"]
fn a_commit_that_hits_the_statement_timeout_is_not_acknowledged() {
    let mut bank = Bank::start();
    let participant = Postgres::open(&bank.servers.url()).unwrap();
    participant.prepare(TX, WITHDRAW).unwrap();

    // The restart makes every connection use the new setting.
    bank.runtime.block_on(bank.servers.primary.sql("ALTER SYSTEM SET statement_timeout = '2s'"));
    bank.servers.standby.kill();
    bank.runtime.block_on(bank.servers.primary.crash_and_restart());

    let committer = thread::spawn(move || participant.decide(TX, Outcome::Committed));
    // The timeout ends the wait of `COMMIT PREPARED`. Only the participant's own write, which it
    // makes after an error, goes on waiting.
    let waits_again = "SELECT count(*) FROM pg_stat_activity \
        WHERE wait_event = 'SyncRep' AND query LIKE 'UPDATE%'";
    bank.runtime.block_on(wait_until("the wait has timed out", async || {
        committer.is_finished() || bank.servers.primary.sql(waits_again).await == "1"
    }));

    bank.servers.kill_primary();
    committer.join().unwrap().expect_err("the standby does not have the commit");
}
