//! A log and participants that are slow or fail at random, and assert the rules in every run.
//!
//! A failed assertion poisons the mutex, so it fails the test even if the coordinator catches it.

// The checker's mutex would add switch points, and so multiply the schedules.
extern crate std as real_std;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use std::{panic, thread};

use real_std::sync::{Arc, Mutex, MutexGuard};

use crate::error::{BoxError, PrepareError};
use crate::log::Log;
use crate::participant::Participant;
use crate::protocol::{Outcome, ParticipantId, Record, TxId};

pub(crate) const MS: Duration = Duration::from_millis(1);

#[derive(Debug, Default)]
pub(crate) struct World {
    pub(crate) faults: Faults,
    pub(crate) records: Vec<Record>,
    synced: usize,
    /// Only a new epoch and a commit are worth a sync each.
    allowed_syncs: usize,
    pub(crate) has_log_failed: bool,
    /// Whether a caller has been told of that failure.
    pub(crate) is_failure_reported: bool,
    pub(crate) transactions: BTreeMap<TxId, Transaction>,
    pub(crate) troubles: Vec<Trouble>,
}

/// A message to or from a participant that was slow or lost.
#[derive(Debug)]
pub(crate) struct Trouble {
    pub(crate) id: ParticipantId,
    pub(crate) thread: thread::ThreadId,
    pub(crate) delay: Duration,
    pub(crate) end: Instant,
}

/// The percentages of calls that go wrong, and the time that a sync takes.
#[derive(Debug, Default)]
pub(crate) struct Faults {
    pub(crate) log_fails: u8,
    pub(crate) call_fails: u8,
    pub(crate) call_is_slow: u8,
    pub(crate) decision_is_lost: u8,
    pub(crate) sync_time: Duration,
}

/// What the participants know about a transaction.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    participants: BTreeSet<ParticipantId>,
    pub(crate) voted_yes: BTreeSet<ParticipantId>,
    pub(crate) in_doubt: BTreeSet<ParticipantId>,
    /// The participants that were sent the outcome, whether or not it arrived.
    pub(crate) told: BTreeSet<ParticipantId>,
    is_aborted: bool,
}

impl World {
    pub(crate) fn transaction(&mut self, tx: TxId) -> &mut Transaction {
        self.transactions.entry(tx).or_default()
    }

    /// Returns the position of a transaction's commit record in the log.
    pub(crate) fn commit_record(&self, tx: TxId) -> Option<usize> {
        self.records
            .iter()
            .position(|record| matches!(record, Record::Committed(id, _) if *id == tx))
    }

    pub(crate) fn is_committed(&self, tx: TxId) -> bool {
        self.commit_record(tx).is_some_and(|position| position < self.synced)
    }

    /// Loses some of the records that are not synced, and sets the faults after the restart.
    pub(crate) fn crash(&mut self, faults: Faults) {
        self.records.truncate(fastrand::usize(self.synced..=self.records.len()));
        self.has_log_failed = false;
        self.is_failure_reported = false;
        self.faults = faults;
    }

    fn use_disk(&mut self) -> Result<(), BoxError> {
        self.has_log_failed |= happens(self.faults.log_fails);
        if self.has_log_failed { Err("the disk has failed".into()) } else { Ok(()) }
    }
}

fn happens(percent: u8) -> bool {
    fastrand::u8(..100) < percent
}

/// The shared world is also the coordinator's log.
#[derive(Clone, Debug, Default)]
pub(crate) struct Shared(pub(crate) Arc<Mutex<World>>);

impl Shared {
    pub(crate) fn lock(&self) -> MutexGuard<'_, World> {
        self.0.lock().expect("a rule was broken earlier: see the line of the trace that `panics`")
    }
}

impl Log for Shared {
    fn recover(&mut self) -> Vec<Record> {
        self.lock().records.clone()
    }

    fn append(&self, record: &Record) -> Result<(), BoxError> {
        let time = self.lock().faults.sync_time / 1_000;
        if happens(10) {
            thread::sleep(time);
        }

        let mut world = self.lock();
        if let Record::Committed(tx, ids) = record {
            let Transaction { participants, voted_yes, is_aborted, .. } = &world.transactions[tx];
            assert!(
                ids == participants && ids == voted_yes,
                "it commits without a yes from everyone"
            );
            assert!(!is_aborted, "it commits after a participant was told to abort");
        }
        if let Record::Ended(tx) = record {
            assert!(world.transactions[tx].in_doubt.is_empty(), "it is ended while in doubt");
        }
        world.allowed_syncs += usize::from(!matches!(record, Record::Ended(_)));
        // A write that fails may be stored nevertheless.
        world.records.push(record.clone());
        world.use_disk()
    }

    fn sync(&self) -> Result<(), BoxError> {
        let mut world = self.lock();
        world.allowed_syncs = world.allowed_syncs.checked_sub(1).expect("the sync is needless");
        let length = world.records.len();
        let time = world.faults.sync_time;
        drop(world);
        thread::sleep(time);

        let mut world = self.lock();
        world.use_disk()?;
        world.synced = world.synced.max(length);
        Ok(())
    }
}

pub(crate) struct Store {
    pub(crate) id: ParticipantId,
    pub(crate) world: Shared,
}

impl Store {
    pub(crate) fn prepare(&self, tx: TxId, all: &[ParticipantId]) -> Result<(), PrepareError> {
        let mut world = self.world.lock();
        let is_recorded = world.records[..world.synced].contains(&Record::Opened(tx.epoch));
        assert!(is_recorded, "it is prepared before its epoch is on disk");
        let transaction = world.transaction(tx);
        transaction.participants.extend(all);
        let earlier = transaction.participants.range(..self.id);
        assert!(earlier.eq(&transaction.voted_yes), "it is prepared out of order, or after a no");
        drop(world);

        let reply = self.call(|world| {
            let is_possible = !happens(world.faults.call_fails);
            if is_possible {
                world.transaction(tx).in_doubt.insert(self.id);
            }
            is_possible
        });
        let vote = match reply {
            Ok(true) => Ok(()),
            Ok(false) => Err(PrepareError::Conflict),
            Err(_) => Err(PrepareError::TimedOut),
        };
        if vote.is_ok() {
            self.world.lock().transaction(tx).voted_yes.insert(self.id);
        }
        vote
    }

    /// Carries out a request. Both it and its reply may be slow or lost.
    fn call<T>(&self, request: impl FnOnce(&mut World) -> T) -> Result<T, BoxError> {
        self.travel()?;
        let reply = request(&mut self.world.lock());
        self.travel()?;
        Ok(reply)
    }

    fn travel(&self) -> Result<(), BoxError> {
        let mut world = self.world.lock();
        let is_lost = happens(world.faults.call_fails);
        let is_slow = happens(world.faults.call_is_slow);
        let delay = MS * if is_slow { fastrand::choice([5, 300, 2_500]).unwrap() } else { 0 };
        if is_lost || is_slow {
            world.troubles.push(Trouble {
                id: self.id,
                thread: thread::current().id(),
                delay,
                end: Instant::now() + delay,
            });
        }
        drop(world);

        thread::sleep(delay);
        if is_lost && fastrand::bool() {
            panic::resume_unwind(Box::new("on purpose"));
        }
        if is_lost { Err("the message was lost".into()) } else { Ok(()) }
    }
}

impl Participant for Store {
    fn id(&self) -> ParticipantId {
        self.id
    }

    fn decide(&self, tx: TxId, outcome: Outcome) -> Result<(), BoxError> {
        let mut world = self.world.lock();
        world.transaction(tx).told.insert(self.id);
        if outcome == Outcome::Committed {
            assert!(world.is_committed(tx), "a commit is announced before it is synced");
        } else if world.transaction(tx).in_doubt.contains(&self.id) {
            assert_eq!(world.commit_record(tx), None, "it is aborted in spite of its record");
            world.transaction(tx).is_aborted = true;
        }
        if happens(world.faults.decision_is_lost) {
            return Err("the decision was lost".into());
        }
        // The first callers report back during a later sync, when a crowd has filled the inbox.
        let time = world.faults.sync_time / 2 * u32::from(tx.number < 3);
        drop(world);
        thread::sleep(time);
        self.call(|world| _ = world.transaction(tx).in_doubt.remove(&self.id))
    }

    fn in_doubt(&self) -> Result<Vec<TxId>, BoxError> {
        self.call(|world| {
            let all = world.transactions.iter();
            all.filter(|(_, known)| known.in_doubt.contains(&self.id)).map(|(tx, _)| *tx).collect()
        })
    }
}
