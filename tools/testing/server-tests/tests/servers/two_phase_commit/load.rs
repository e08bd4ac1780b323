//! Clients that compete for the same rows and connections, with both variants.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

use postgres::{Client, NoTls};
use two_phase_commit::log::{DiskLog, MemoryLog};
use two_phase_commit::{CommitError, Postgres};

use super::{Bank, Coordinator, INITIAL, TIMEOUT, VARIANTS, add, block_on, connect, wait_until};

/// Runs clients that repeat `transaction` for a while, and returns how often they all did.
fn run_clients(clients: usize, duration: Duration, transaction: impl Fn() + Sync) -> i64 {
    let end = Instant::now() + duration;
    let count = AtomicI64::new(0);
    thread::scope(|scope| {
        for _ in 0..clients {
            scope.spawn(|| {
                while Instant::now() < end {
                    transaction();
                    count.fetch_add(1, SeqCst);
                }
            });
        }
    });
    count.into_inner()
}

/// Moves 1 from the first bank to the second, and names them in a random order.
fn transfer(coordinator: &Coordinator, one: &Bank, two: &Bank) {
    let mut operations = [add(&one.database, -1), add(&two.database, 1)];
    fastrand::shuffle(&mut operations);
    coordinator.commit(operations).unwrap();
}

#[test]
fn transactions_on_one_and_on_two_hot_rows_all_commit() {
    for variant in VARIANTS {
        let Some([one, two]) = Bank::create() else { return };
        let coordinator =
            Coordinator::open(variant, MemoryLog::default(), &[&one.database, &two.database]);
        let run =
            |transaction: &(dyn Fn() + Sync)| run_clients(4, Duration::from_secs(2), transaction);
        let deposit = |bank: &Bank| coordinator.commit([add(&bank.database, 1)]).unwrap();

        let [both, first, second] = thread::scope(|scope| {
            let both = scope.spawn(|| run(&|| transfer(&coordinator, &one, &two)));
            let first = scope.spawn(|| run(&|| deposit(&one)));
            let second = scope.spawn(|| run(&|| deposit(&two)));
            [both, first, second].map(|clients| clients.join().unwrap())
        });

        println!("{variant}: {both} on both participants, {first} and {second} on one");
        assert_eq!([one.gain(), two.gain()], [first - both, second + both]);
    }
}

#[test]
#[ignore = "compares speeds, so it needs a quiet machine"]
fn eight_clients_on_hot_rows_commit_at_least_two_thirds_as_much_as_one() {
    for variant in VARIANTS {
        let Some([one, two]) = Bank::create() else { return };
        let folder = tempfile::tempdir().unwrap();
        let log = DiskLog::open(&folder).unwrap();
        let coordinator = Coordinator::open(variant, log, &[&one.database, &two.database]);
        let round = |clients| {
            run_clients(clients, Duration::from_secs(2), || transfer(&coordinator, &one, &two))
        };

        // The rounds take turns, because the machine's speed drifts.
        let mut alone = 0;
        let mut together = 0;
        for _ in 0..5 {
            alone += round(1);
            together += round(8);
        }
        println!("{variant}: {} per second with 1 client, {} with 8", alone / 10, together / 10);
        assert!(3 * together >= 2 * alone);
    }
}

#[test]
fn a_database_that_is_down_causes_no_failure_for_the_clients_of_another() {
    for variant in VARIANTS {
        let Some([healthy]) = Bank::create() else { return };
        let nowhere = test_support::postgres_url(1);
        let down = Arc::new(Postgres::new(2, &nowhere, TIMEOUT).unwrap());
        let coordinator =
            Coordinator::open(variant, MemoryLog::default(), &[&healthy.database, &down]);
        let duration = Duration::from_secs(2);

        let deposits = thread::scope(|scope| {
            scope.spawn(|| {
                run_clients(8, duration, || {
                    let result = coordinator.commit([add(&healthy.database, -1), add(&down, 1)]);
                    assert!(matches!(result, Err(CommitError::Aborted { participant: 2, .. })));
                })
            });
            run_clients(1, duration, || coordinator.commit([add(&healthy.database, 1)]).unwrap())
        });
        assert_eq!(healthy.gain(), deposits);
    }
}

#[test]
fn a_decision_needs_no_new_connection_when_operations_that_wait_for_it_have_taken_them_all() {
    let Some(server) = block_on(test_support::Postgres::start("full server")) else { return };
    for variant in VARIANTS {
        let one = Bank::create_on(&server.url(), 1);
        let two = Bank::create_on(&server.url(), 2);
        let coordinator =
            Coordinator::open(variant, MemoryLog::default(), &[&one.database, &two.database]);
        let mut observer = connect(&one.url);
        let mut other_programs = Vec::new();

        thread::scope(|scope| {
            let deposit = || coordinator.commit([add(&one.database, 10)]).unwrap();
            // This runs while the first bank is prepared.
            let fill_the_server = two.database.operation(|_| {
                scope.spawn(deposit);
                let waiters = "SELECT FROM pg_locks WHERE NOT granted";
                wait_until(|| !observer.query(waiters, &[]).unwrap().is_empty());
                while let Ok(client) = Client::connect(&server.url(), NoTls) {
                    other_programs.push(client);
                }
                Ok(())
            });
            coordinator.commit([add(&one.database, 1), fill_the_server]).unwrap();

            let balance = observer.query_one("SELECT balance FROM account", &[]).unwrap();
            assert!(balance.get::<_, i64>(0) > INITIAL, "the commit was not applied");
        });
        drop(other_programs);
        wait_until(|| Client::connect(&server.url(), NoTls).is_ok());
    }
}
