//! Measures throughput under overload and the delay of outcomes, on the checker's simulated clock.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.
//!
//! Transactions arrive at a fixed rate, each on its own thread, whether or not the earlier ones have
//! finished. Only the participants take simulated time, so the machine's speed does not matter.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use interleave::{calm, holds};
use parking_lot::Mutex;

use super::variant::Coordinator;
use crate::error::BoxError;
use crate::log::{Log, MemoryLog};
use crate::participant::{Participant, Participants};
use crate::protocol::{Outcome, ParticipantId, TxId};

/// The slowest participant of a test takes this long per call, on each of its threads.
const SLOW: Duration = Duration::from_millis(200);
const FAST: Duration = Duration::from_millis(30);
const TIMEOUT: Duration = Duration::from_millis(500);
/// Transactions arrive for six timeouts.
const RUN: Duration = Duration::from_secs(3);
/// The number of slow calls that one thread can make during the run.
const CALLS_PER_THREAD: usize = 15;

/// A participant that takes a fixed time for each call, and always votes yes.
struct Store {
    threads: usize,
    prepare_time: Duration,
    decide_time: Duration,
    prepared: Mutex<BTreeSet<TxId>>,
    committed: Mutex<BTreeSet<TxId>>,
}

impl Store {
    fn new(threads: usize, prepare_time: Duration, decide_time: Duration) -> Arc<Self> {
        Arc::new(Self {
            threads,
            prepare_time,
            decide_time,
            prepared: Mutex::default(),
            committed: Mutex::default(),
        })
    }

    #[track_caller]
    fn assert_committed_80_percent_of(&self, peak: usize) {
        let commits = self.committed.lock().len();
        assert!(commits * 100 >= peak * 80, "only {commits} of {peak} possible commits");
    }
}

impl Participant for Store {
    fn prepare(&self, tx: TxId, _: &str) -> Result<(), BoxError> {
        thread::sleep(self.prepare_time);
        self.prepared.lock().insert(tx);
        Ok(())
    }

    fn decide(&self, tx: TxId, outcome: Outcome) -> Result<(), BoxError> {
        thread::sleep(self.decide_time);
        self.prepared.lock().remove(&tx);
        if outcome == Outcome::Committed {
            self.committed.lock().insert(tx);
        }
        Ok(())
    }

    fn in_doubt(&self) -> Result<Vec<TxId>, BoxError> {
        Ok(self.prepared.lock().iter().copied().collect())
    }

    fn threads(&self) -> usize {
        self.threads
    }
}

/// Starts `count` transactions, evenly spread over the run, and waits for their results.
///
/// They take turns in using the lists of participants in `mix`. An ID is an index into `stores`.
fn offer(count: u32, stores: &[&Arc<Store>], mix: &[&[ParticipantId]]) {
    let mut participants = Participants::new();
    for (id, &store) in (0..).zip(stores) {
        participants.push((id, store.clone()));
    }
    let coordinator = Coordinator::open(MemoryLog::default(), participants).unwrap();

    thread::scope(|scope| {
        for (_, ids) in (0..count).zip(mix.iter().cycle()) {
            let operations = ids.iter().map(|id| (*id, String::new())).collect();
            scope.spawn(|| coordinator.commit(operations, TIMEOUT));
            thread::sleep(RUN / count);
        }
    });
}

/// Runs a scenario under a single schedule, in which no timeout expires early.
fn simulate(scenario: fn()) {
    holds(0, move || calm(scenario));
}

#[test]
fn twice_the_capacity_does_not_reduce_throughput() {
    simulate(|| {
        let store = Store::new(2, SLOW, Duration::ZERO);
        offer(60, &[&store], &[&[0]]);
        store.assert_committed_80_percent_of(2 * CALLS_PER_THREAD);
    });
}

#[test]
fn participants_of_different_speeds_keep_the_throughput_of_the_slowest() {
    simulate(|| {
        let fast = Store::new(1, FAST, Duration::ZERO);
        let medium = Store::new(1, SLOW * 3 / 4, Duration::ZERO);
        let slow = Store::new(1, SLOW, Duration::ZERO);
        offer(30, &[&fast, &medium, &slow], &[&[0, 1, 2]]);
        slow.assert_committed_80_percent_of(CALLS_PER_THREAD);
    });
}

#[test]
fn a_participant_that_is_slow_to_commit_builds_up_no_backlog() {
    simulate(|| {
        let store = Store::new(2, Duration::ZERO, SLOW);
        offer(60, &[&store], &[&[0]]);
        store.assert_committed_80_percent_of(2 * CALLS_PER_THREAD);

        let in_doubt = store.prepared.lock().len();
        assert!(in_doubt <= 6, "{in_doubt} transactions still hold their locks");
    });
}

#[test]
fn transactions_that_wait_for_a_hanging_participant_take_no_capacity_from_the_others() {
    simulate(|| {
        let healthy = Store::new(1, SLOW, Duration::ZERO);
        let hanging = Store::new(1, RUN * 2, Duration::ZERO);
        offer(60, &[&healthy, &hanging], &[&[0, 1], &[0]]);
        healthy.assert_committed_80_percent_of(CALLS_PER_THREAD);
    });
}

/// The retry timer would deliver these outcomes too, but only after a second.
#[test]
fn an_outcome_is_sent_at_once_even_to_a_participant_that_votes_too_late() {
    simulate(|| {
        let fast = Store::new(1, Duration::ZERO, Duration::ZERO);
        let slow = Store::new(2, SLOW, Duration::ZERO);
        let log = MemoryLog::default();
        let participants: Participants = vec![(0, fast.clone()), (1, slow.clone())];
        let coordinator = Coordinator::open(log.clone(), participants).unwrap();
        thread::sleep(FAST);

        coordinator.commit(vec![(0, String::new())], TIMEOUT).unwrap();
        coordinator.commit(vec![(0, String::new()), (1, String::new())], FAST).unwrap_err();
        thread::sleep(SLOW);
        assert_eq!(fast.in_doubt().unwrap(), []);
        assert_eq!(slow.in_doubt().unwrap(), [], "the first abort has overtaken its prepare");

        drop(coordinator);
        assert_eq!(
            log.records().unwrap().len(),
            1,
            "the commit has ended, so only the epoch is left"
        );
    });
}
