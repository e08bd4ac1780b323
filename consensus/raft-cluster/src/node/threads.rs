//! A node's lock, and its three threads: one for the timer, one for the disk and one for the machine.

use std::collections::VecDeque;
use std::io;
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use scopeguard::{ScopeGuard, defer, guard};

use super::state::{DiskJob, Effects, MachineJob, Proposal, RoleStatus, SnapshotStep, State};
use crate::error::Error;
use crate::log::Payload;
use crate::rules::{Committed, Core};
use crate::snapshot::Snapshot;
use crate::traits::{Answerer, Disk, Machine, Network};
use crate::types::{Index, NodeId, Position};

/// How many times a thread yields before it blocks. Yielding a few times is cheaper than blocking
/// and being woken, and is often enough.
pub(super) const YIELDS_BEFORE_BLOCKING: u32 = 10;
/// How many times the disk's thread yields without seeing a new command before it writes a batch.
const MAX_IDLE_YIELDS: u32 = 5;

/// What a node's handle and its threads share.
pub(super) struct Shared<M: Machine> {
    id: NodeId,
    /// `None` once the node has stopped. Dropping the state wakes every caller that was waiting.
    pub(super) state: Mutex<Option<State<M>>>,
    wake_timer: Condvar,
    wake_disk: Condvar,
    wake_machine: Condvar,
    network: Arc<dyn Network>,
    start: Instant,
    heartbeat: Duration,
    /// The disk error or the contradiction that stopped the node.
    pub(super) failure: OnceLock<io::Error>,
    pub(super) observer: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl<M: Machine> Shared<M> {
    pub(super) fn new(core: Core, heartbeat: Duration, network: Arc<dyn Network>) -> Arc<Self> {
        Arc::new(Self {
            id: core.id(),
            state: Mutex::new(Some(State::new(core))),
            wake_timer: Condvar::default(),
            wake_disk: Condvar::default(),
            wake_machine: Condvar::default(),
            network,
            start: Instant::now(),
            heartbeat,
            failure: OnceLock::new(),
            observer: OnceLock::new(),
        })
    }

    /// Runs `event` under the lock, and then carries out its effects without the lock. Returns
    /// `None` if the node has stopped.
    pub(super) fn with<R>(
        self: &Arc<Self>,
        event: impl FnOnce(&mut State<M>, Duration) -> R,
    ) -> Option<R> {
        let mut guard = self.state.lock();
        let state = guard.as_mut()?;
        let now = self.start.elapsed();
        let result = event(state, now);
        let effects = state.take_effects(now);
        if state.has_disk_job() {
            self.wake_disk.notify_one();
        }
        if state.has_machine_job() {
            self.wake_machine.notify_one();
        }
        drop(guard);
        self.carry_out(effects);
        Some(result)
    }

    /// Like `with`, but leaves the effects to the disk's thread. Commands that arrive before that
    /// thread wakes up then share one write and one message per peer.
    pub(super) fn propose<R>(&self, event: impl FnOnce(&mut State<M>) -> R) -> Option<R> {
        let mut guard = self.state.lock();
        let result = event(guard.as_mut()?);
        self.wake_disk.notify_one();
        Some(result)
    }

    /// Sends the replies and requests, and reports a change of role. Must be called without the
    /// lock, because the network and the observer may call back into the node.
    fn carry_out(self: &Arc<Self>, effects: Effects<M>) {
        for held in effects.replies {
            held.answer.answer(held.reply);
        }
        for (peer, context, request) in effects.requests {
            // The network may keep the callback for a long time, and must not keep the node alive.
            let node = Arc::downgrade(self);
            let on_reply = move |reply| {
                let Some(node) = node.upgrade() else { return };
                node.with(|state, now| match reply {
                    Some(reply) => state.core.on_reply(now, peer, context, reply),
                    None => state.core.on_lost(now, peer, context),
                });
            };
            self.network.ask(peer, request, Answerer::new(on_reply));
        }
        if let Some(RoleStatus { role, term, leader, .. }) = effects.new_role_status {
            tracing::info!(node = self.id, ?role, term, leader, "the role or leader changed");
            self.notify_observer();
        }
    }

    fn notify_observer(&self) {
        if let Some(observer) = self.observer.get() {
            observer();
        }
    }

    /// Stops the node: fails all waiting callers, and wakes the threads so that they exit.
    pub(super) fn close(&self) {
        let state = self.state.lock().take();
        // Dropped without the lock, because the callbacks in it may call the node.
        drop(state);
        for thread in [&self.wake_timer, &self.wake_disk, &self.wake_machine] {
            thread.notify_one();
        }
        self.notify_observer();
    }

    /// Starts a thread. The node stops when the thread ends, even by a panic.
    pub(super) fn spawn(
        self: &Arc<Self>,
        run: impl FnOnce(&Arc<Self>) + Send + 'static,
    ) -> JoinHandle<()> {
        let shared = Arc::clone(self);
        thread::spawn(move || {
            defer! { shared.close() }
            run(&shared);
        })
    }

    /// Blocks until `take` returns a job. Returns `None` if the node has stopped.
    fn next_job<J>(&self, wake: &Condvar, take: impl Fn(&mut State<M>) -> Option<J>) -> Option<J> {
        let mut guard = self.state.lock();
        let mut yields = 0;
        loop {
            if let Some(job) = take(guard.as_mut()?) {
                return Some(job);
            }
            if yields < YIELDS_BEFORE_BLOCKING {
                yields += 1;
                MutexGuard::unlocked(&mut guard, thread::yield_now);
            } else {
                wake.wait(&mut guard);
            }
        }
    }

    /// Ticks the rules at their deadline. It also ticks twice per heartbeat, so that no other thread
    /// has to wake this one when the deadline moves closer.
    pub(super) fn run_timer(self: &Arc<Self>) {
        while self.with(|state, now| state.core.tick(now)).is_some() {
            let mut guard = self.state.lock();
            let Some(state) = &*guard else { return };
            let deadline = state.core.deadline().unwrap_or(Duration::MAX);
            let wait = deadline.saturating_sub(self.start.elapsed()).min(self.heartbeat / 2);
            self.wake_timer.wait_for(&mut guard, wait);
        }
    }

    /// Writes everything that is unsaved. Entries that arrive meanwhile share the next fsync.
    pub(super) fn run_disk(self: &Arc<Self>, mut disk: impl Disk) {
        let mut batch_window = Duration::ZERO;
        while self.wait_for_disk_job() {
            self.collect_batch(batch_window);
            let Some(job) = self.next_job(&self.wake_disk, State::take_disk_job) else { return };
            let tail = job.save.as_ref().and_then(|save| save.tail.as_ref());
            let is_single = tail.is_none_or(|tail| tail.entries.len() < 2);
            let start = Instant::now();
            if let Err(error) = self.write(&mut disk, job) {
                // The contents of the disk are now unknown, so it must not be used again.
                let _ = self.failure.set(error);
                return;
            }
            // A single client gains nothing from waiting for others.
            batch_window = if is_single { Duration::ZERO } else { start.elapsed() };
        }
    }

    /// Blocks until there is something to write, but leaves it in place so that more can be added.
    /// Returns `false` if the node has stopped.
    fn wait_for_disk_job(&self) -> bool {
        self.next_job(&self.wake_disk, |state| state.has_disk_job().then_some(())).is_some()
    }

    /// Delays a leader's next write, for at most `window`, while the previous one is uncommitted or
    /// commands keep arriving. A client that gets its answer often sends its next command at once,
    /// and this lets one fsync serve all of them.
    fn collect_batch(&self, window: Duration) {
        let deadline = Instant::now() + window.min(self.heartbeat / 4);
        let mut guard = self.state.lock();
        let mut previous_last = 0;
        let mut idle_yields = 0;
        while let Some(state) = &mut *guard {
            let last = state.core.log().last().index;
            let is_uncommitted = state.core.commit() < state.core.durable();
            let is_idle = !is_uncommitted && last <= previous_last;
            if is_idle {
                idle_yields += 1;
            }
            let expects_more = !is_idle || idle_yields <= MAX_IDLE_YIELDS;
            state.is_batching = expects_more && state.core.is_leader() && Instant::now() < deadline;
            if !state.is_batching {
                return;
            }
            previous_last = last;
            if is_uncommitted {
                self.wake_disk.wait_until(&mut guard, deadline);
            } else {
                MutexGuard::unlocked(&mut guard, thread::yield_now);
            }
        }
    }

    /// Writes the job's save, and then the next piece of its snapshot.
    fn write(self: &Arc<Self>, disk: &mut impl Disk, job: DiskJob) -> io::Result<()> {
        // An empty event sends the new entries first, so that all disks write at the same time.
        self.with(|_, _| {});
        if let Some(save) = job.save {
            disk.write(&save)?;
            self.with(|state, now| state.core.saved(now, save.seq));
        }
        let Some(snapshot) = job.snapshot else { return Ok(()) };
        let is_complete = disk.prepare(&snapshot)?;
        if is_complete {
            self.adopt_snapshot(snapshot);
        }
        Ok(())
    }

    /// Compacts the log, now that the disk is ready to save this node's own snapshot.
    fn adopt_snapshot(self: &Arc<Self>, snapshot: Snapshot) {
        let index = snapshot.last.index;
        tracing::info!(node = self.id, index, bytes = snapshot.bytes.len(), "took a snapshot");
        let garbage = self.with(|state, _| {
            state.snapshot = SnapshotStep::Idle;
            state.core.compact(snapshot)
        });
        // Freeing that much memory takes time, and the next write is waiting for this thread.
        thread::spawn(|| drop(garbage));
    }

    /// Applies committed entries in order, and runs the reads that were waiting for them.
    pub(super) fn run_machine(self: &Arc<Self>, mut machine: M) {
        while let Some(job) = self.next_job(&self.wake_machine, State::take_machine_job) {
            let applied = job.committed.last();
            self.apply(&mut machine, job);
            self.finish_batch(&machine, applied);
        }
    }

    /// Restores the job's snapshot, applies its entries, and then runs its reads.
    fn apply(&self, machine: &mut M, job: MachineJob<M>) {
        let MachineJob { committed, mut proposals, queries } = job;
        let Committed { snapshot, first, entries } = committed;
        let mut last: Option<Position> = None;
        if let Some(snapshot) = snapshot {
            machine.restore(&snapshot.bytes);
            last = Some(snapshot.last);
            let index = snapshot.last.index;
            let bytes = snapshot.bytes.len();
            tracing::info!(node = self.id, index, bytes, "restored a snapshot");
        }
        for (index, entry) in (first..).zip(entries) {
            if let Some(end_of_term) = last.filter(|last| last.term != entry.term) {
                machine.applied_through(end_of_term);
            }
            let position = Position { term: entry.term, index };
            let answer = match &entry.payload {
                Payload::Command(command) => Some(machine.apply(index, command)),
                Payload::Empty | Payload::Membership(_) => None,
            };
            complete_proposals(&mut proposals, position, answer);
            last = Some(position);
        }
        if let Some(last) = last {
            machine.applied_through(last);
        }
        for query in queries {
            query(machine);
        }
    }

    /// Records what has been applied. If a snapshot is due, serializes it on a thread of its own.
    fn finish_batch(self: &Arc<Self>, machine: &M, applied: Index) {
        let due = self.with(|state, _| {
            state.applied = applied;
            let SnapshotStep::Idle = state.snapshot else { return None };
            let due = state.core.snapshot_due(applied)?;
            state.snapshot = SnapshotStep::Serializing;
            Some(due)
        });
        let Some((last, members)) = due.flatten() else { return };
        let serialize = machine.freeze();
        let shared = Arc::clone(self);
        thread::spawn(move || {
            let close_on_panic = guard((), |()| shared.close());
            let snapshot = Snapshot { last, members, bytes: serialize().into() };
            shared.with(|state, _| state.snapshot = SnapshotStep::Writing(snapshot));
            ScopeGuard::into_inner(close_on_panic);
        });
    }
}

/// Tells the callers that waited for an index through `applied` what has become of their entries.
fn complete_proposals<A>(
    proposals: &mut VecDeque<Proposal<A>>,
    applied: Position,
    mut answer: Option<A>,
) {
    while let Some(Proposal { position, outcome }) =
        proposals.pop_front_if(|next| next.position.index <= applied.index)
    {
        // A proposal at an earlier index is covered by a snapshot. Its outcome is unknown, so its
        // sender is dropped. A send fails only if the caller has stopped waiting.
        if position == applied {
            let _ = outcome.send(Ok(answer.take()));
        } else if position.index == applied.index {
            let _ = outcome.send(Err(Error::Superseded));
        }
    }
}
