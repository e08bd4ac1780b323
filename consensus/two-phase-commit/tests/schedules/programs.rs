//! Random programs with several clients, faults and restarts. `world.rs` has further assertions.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use interleave::{assert_explored, calm, holds, note};

use super::variant::Coordinator;
use crate::error::{CommitError, PrepareError};
use crate::participant::Operation;
use crate::protocol::{Record, TxId};
use crate::world::{Faults, MS, Shared, Store};

/// A call may wait this long for the log.
const SYNCS: Duration = Duration::from_millis(100);

fn new_stores(world: &Shared, count: u64) -> Vec<Arc<Store>> {
    (0..count).map(|id| Arc::new(Store { id, world: world.clone() })).collect()
}

fn open(world: &Shared, stores: &[Arc<Store>]) -> Option<Coordinator> {
    Coordinator::open(world.clone(), stores.iter().map(|store| store.clone() as _).collect()).ok()
}

/// Runs a transaction on some of the stores, and checks its result. Returns its ID, if it got one.
fn commit(coordinator: &Coordinator, world: &Shared, stores: &[Arc<Store>]) -> Option<TxId> {
    let mut stores = fastrand::choose_multiple(stores, fastrand::usize(1..=stores.len()));
    fastrand::shuffle(&mut stores);
    let ids = &stores.iter().map(|store| store.id).collect::<Vec<_>>();
    let asked = &Cell::new(None);
    let refusal = &RefCell::new(PrepareError::Failed("it panicked".into()));
    let was_stopped = world.lock().is_failure_reported;
    let result = coordinator.commit(stores.iter().map(|store| {
        Operation::new(&***store, move |tx| {
            asked.set(Some((tx, store.id)));
            store.prepare(tx, ids).inspect_err(|reason| *refusal.borrow_mut() = reason.clone())
        })
    }));

    let mut world = world.lock();
    assert!(!was_stopped || asked.get().is_none(), "it is prepared although the log has failed");
    if result == Err(CommitError::LogFailed) {
        assert!(world.has_log_failed, "`LogFailed` is returned although the log works");
        world.is_failure_reported = true;
        return None;
    }
    let (tx, last_asked) = asked.get().unwrap();
    let known = &world.transactions[&tx];
    assert!(known.told.is_superset(&known.voted_yes), "a yes voter is not told the outcome");
    if let Err(CommitError::Aborted { participant, reason }) = result {
        assert_eq!(reason, *refusal.borrow(), "an abort does not give the reason of the vote");
        let has_refused = participant == last_asked && !known.voted_yes.contains(&participant);
        assert!(has_refused, "an abort does not name the participant that refused");
        assert_eq!(world.commit_record(tx), None, "an aborted transaction has a commit record");
    } else {
        assert!(world.is_committed(tx), "`Ok` is returned before the record is synced");
    }
    Some(tx)
}

/// Runs a transaction, and checks how long it and its recovery take.
fn client(coordinator: &Coordinator, world: &Shared, stores: &[Arc<Store>]) {
    let start = Instant::now();
    let tx = commit(coordinator, world, stores);
    let mut limit = start + SYNCS;
    for trouble in &world.lock().troubles {
        limit += trouble.delay * u32::from(trouble.thread == thread::current().id());
    }
    assert!(Instant::now() <= limit, "it has waited for more than its own calls and the log");

    let Some(tx) = tx else { return };
    for _round in 0..fastrand::u8(..4) {
        let start = Instant::now();
        sleep(1_000 * MS + SYNCS);
        let world = world.lock();
        let is_troubled = |id: &u64| {
            let mut recent = world.troubles.iter().filter(|trouble| trouble.end >= start);
            world.has_log_failed || recent.any(|trouble| trouble.id == *id)
        };
        let known = &world.transactions[&tx];
        assert!(known.in_doubt.iter().all(is_troubled), "a participant is left in doubt");
        if world.is_committed(tx) && !known.voted_yes.iter().any(is_troubled) {
            assert!(world.records.contains(&Record::Ended(tx)), "a commit is never ended");
        }
    }
}

/// Loses some of the records that are not synced, and checks that one round finishes everything.
fn recover(world: &Shared, stores: &[Arc<Store>]) {
    world.lock().crash(Faults::default());
    drop(open(world, stores).unwrap());

    let world = world.lock();
    for (&tx, known) in &world.transactions {
        assert!(known.in_doubt.is_empty(), "a restart leaves a transaction in doubt");
        let is_ended = world.records.contains(&Record::Ended(tx));
        assert_eq!(
            is_ended,
            world.is_committed(tx),
            "a restart must end all commits, and only those"
        );
    }
}

fn run_program(seed: u64, max_clients: usize) {
    note!("runs the program with the seed {seed}");
    fastrand::seed(seed);
    let world = &Shared::default();
    let stores = &new_stores(world, fastrand::u64(1..=4));

    for clients in [max_clients, fastrand::usize(..4), fastrand::usize(..4)] {
        world.lock().crash(Faults {
            log_fails: if clients < 100 { fastrand::choice([0, 0, 10]).unwrap() } else { 0 },
            call_fails: fastrand::choice([3, 15]).unwrap(),
            call_is_slow: fastrand::choice([0, 10]).unwrap(),
            decision_is_lost: 0,
            sync_time: 10 * MS,
        });
        let Some(coordinator) = open(world, stores) else { continue };
        thread::scope(|scope| {
            for _ in 0..clients {
                scope.spawn(|| client(&coordinator, world, stores));
                if clients < 100 {
                    sleep(MS * fastrand::choice([0, 0, 5, 10, 10, 980]).unwrap());
                }
            }
        });

        let start = Instant::now();
        drop(coordinator);
        let last_trouble =
            world.lock().troubles.iter().map(|trouble| trouble.end).fold(start, Instant::max);
        assert!(last_trouble.elapsed() <= SYNCS, "the drop has waited for a timer");
        assert_eq!(Arc::strong_count(&world.0), 1 + stores.len(), "the log is still open");
        assert!(stores.iter().all(|store| Arc::strong_count(store) == 1), "recovery still runs");
    }
    recover(world, stores);
}

#[test]
fn random_programs_keep_the_guarantees() {
    for seed in 0..250 {
        holds(0, move || calm(|| run_program(seed, 8)));
    }
}

#[test]
fn more_callers_than_fit_into_an_inbox_keep_the_guarantees() {
    for seed in 0..2 {
        holds(0, move || calm(|| run_program(seed, 170)));
    }
}

#[test]
fn transactions_keep_the_guarantees_while_they_race_with_each_other_or_recovery() {
    // Each case is the number of clients, and how often the log fails and a decision is lost.
    for (clients, log_fails, decision_is_lost) in [(2, 0, 0), (1, 100, 0), (1, 0, 100)] {
        let schedules = holds(1, move || {
            fastrand::seed(0);
            let world = &Shared::default();
            let stores = &new_stores(world, 1);
            let coordinator = calm(|| open(world, stores).unwrap());
            if clients > 1 {
                calm(|| sleep(MS)); // With recovery in the race, there would be too many schedules.
            }
            world.lock().faults = Faults { log_fails, decision_is_lost, ..Faults::default() };
            thread::scope(|scope| {
                for _ in 1..clients {
                    scope.spawn(|| commit(&coordinator, world, stores));
                }
                commit(&coordinator, world, stores);
            });
            calm(|| {
                drop(coordinator);
                recover(world, stores);
            });
        });
        assert_explored(schedules, 6..);
    }
}
