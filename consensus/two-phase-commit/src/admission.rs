//! Admission control, which keeps an overloaded coordinator from wasting its participants' time.
//!
//! If transactions queued at the participants, overload would make each queue grow until every
//! transaction timed out there, and the participants would do nothing but prepare and abort.
//! Transactions wait here instead, before they have cost anything. One is *admitted* when all of
//! its participants can start on it, and only then does its timeout for the votes begin.
//!
//! A transaction takes a slot at all of its participants at once, and holds none while it waits.
//! So those that wait for a participant which hangs keep no other participant from working.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crossbeam_channel::{Sender, bounded};
use parking_lot::Mutex;

use super::error::CommitError;
use super::participant::Operations;
use super::protocol::{ParticipantId, TxId};

/// Tracks the work that each participant has been given. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct Admission {
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    loads: BTreeMap<ParticipantId, Load>,
    /// The waiting transactions, grouped by their participants so that a whole group can be skipped
    /// at once. No group is empty, and each has a busy participant.
    waiters: BTreeMap<BTreeSet<ParticipantId>, Group>,
    next_ticket: u64,
}

/// The requests to one participant that are queued or running.
#[derive(Debug)]
struct Load {
    capacity: usize,
    prepares: usize,
    commits: BTreeSet<TxId>,
}

/// The channels that wake waiting clients, by ticket and thus oldest first.
type Group = BTreeMap<u64, Sender<()>>;

/// An operation of an admitted transaction, with the slot at its participant.
#[derive(Debug)]
pub(crate) struct Admitted {
    pub(crate) operation: String,
    pub(crate) slot: Slot,
}

/// Counts one request in a participant's load, until it is dropped.
#[derive(Debug)]
pub(crate) struct Slot {
    admission: Admission,
    pub(crate) participant: ParticipantId,
    work: Work,
}

#[derive(Debug)]
enum Work {
    Prepare,
    Commit(TxId),
}

impl Admission {
    pub(crate) fn new(capacities: BTreeMap<ParticipantId, usize>) -> Self {
        let mut loads = BTreeMap::new();
        for (id, capacity) in capacities {
            loads.insert(id, Load { capacity, prepares: 0, commits: BTreeSet::new() });
        }

        let state = State { loads, waiters: BTreeMap::new(), next_ticket: 0 };
        Self { state: Arc::new(Mutex::new(state)) }
    }

    /// Blocks until the transaction is admitted. Fails if it is invalid, or after `timeout`.
    pub(crate) fn admit(
        &self,
        operations: Operations,
        timeout: Duration,
    ) -> Result<Vec<Admitted>, CommitError> {
        let participants: BTreeSet<_> = operations.iter().map(|(id, _)| *id).collect();
        if operations.is_empty() || participants.len() < operations.len() {
            let advice = "list at least one participant, and each one only once";
            return Err(CommitError::Aborted(advice.into()));
        }
        self.take_slots(&participants, timeout).map_err(CommitError::Aborted)?;

        let admitted = operations.into_iter().map(|(participant, operation)| {
            let slot = Slot { admission: self.clone(), participant, work: Work::Prepare };
            Admitted { operation, slot }
        });
        Ok(admitted.collect())
    }

    /// Counts a commit, which never waits. Returns `None` if the same commit is still under way,
    /// because resending it would only add to the load of a participant that is slow already.
    pub(crate) fn start_commit(&self, tx: TxId, participant: ParticipantId) -> Option<Slot> {
        let is_new = self.state.lock().loads.get_mut(&participant)?.commits.insert(tx);
        is_new.then(|| Slot { admission: self.clone(), participant, work: Work::Commit(tx) })
    }

    fn take_slots(
        &self,
        participants: &BTreeSet<ParticipantId>,
        timeout: Duration,
    ) -> Result<(), String> {
        let mut state = self.state.lock();
        if let Some(id) = participants.iter().find(|id| !state.loads.contains_key(id)) {
            return Err(format!("there is no participant {id}"));
        }
        if state.first_busy(participants).is_none() {
            state.add_prepares(participants);
            return Ok(());
        }

        let (wake, woken) = bounded(1);
        let ticket = state.next_ticket;
        state.next_ticket += 1;
        state.waiters.entry(participants.clone()).or_default().insert(ticket, wake);
        drop(state);

        // The admission may race with the timeout, so the list of waiters has the final word.
        let _ = woken.recv_timeout(timeout);
        let mut state = self.state.lock();
        let was_admitted = state.remove_waiter(participants, ticket).is_none();
        if was_admitted {
            return Ok(());
        }
        let busy = state.first_busy(participants).expect("a waiter has a busy participant");
        Err(format!("participant {busy} is overloaded"))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut state = self.admission.state.lock();
        let load = state.load_mut(self.participant);
        match self.work {
            Work::Prepare => load.prepares -= 1,
            Work::Commit(tx) => {
                load.commits.remove(&tx);
            }
        }
        let admitted = state.admit_waiters();
        drop(state);

        for wake in admitted {
            let _ = wake.send(());
        }
    }
}

impl State {
    /// Admits every waiter that can start, oldest first. Returns the channels that wake them.
    fn admit_waiters(&mut self) -> Vec<Sender<()>> {
        let mut admitted = Vec::new();
        while let Some((ticket, participants)) = self.oldest_ready_waiter() {
            self.add_prepares(&participants);
            let wake = self.remove_waiter(&participants, ticket);
            admitted.extend(wake);
        }
        admitted
    }

    fn oldest_ready_waiter(&self) -> Option<(u64, BTreeSet<ParticipantId>)> {
        let ready = self.waiters.iter().filter(|(ids, _)| self.first_busy(ids).is_none());
        let heads = ready.filter_map(|(ids, group)| Some((*group.keys().next()?, ids)));
        heads.min().map(|(ticket, ids)| (ticket, ids.clone()))
    }

    fn remove_waiter(
        &mut self,
        participants: &BTreeSet<ParticipantId>,
        ticket: u64,
    ) -> Option<Sender<()>> {
        let group = self.waiters.get_mut(participants)?;
        let wake = group.remove(&ticket);
        if group.is_empty() {
            self.waiters.remove(participants);
        }
        wake
    }

    fn first_busy(&self, participants: &BTreeSet<ParticipantId>) -> Option<ParticipantId> {
        participants.iter().copied().find(|id| self.loads[id].is_busy())
    }

    fn add_prepares(&mut self, participants: &BTreeSet<ParticipantId>) {
        for id in participants {
            self.load_mut(*id).prepares += 1;
        }
    }

    fn load_mut(&mut self, id: ParticipantId) -> &mut Load {
        self.loads.get_mut(&id).expect("unknown participants are not admitted")
    }
}

impl Load {
    /// A participant is also busy once it is a whole round of commits behind. If committing is
    /// slower than preparing, more and more transactions would otherwise be holding their locks.
    fn is_busy(&self) -> bool {
        self.prepares >= self.capacity || self.commits.len() >= self.capacity.saturating_mul(2)
    }
}
