//! The disk, network, state machine and clients of node 1, which assert its guarantees in every run.
//!
//! A command is a unique number, and is its own result. A failed assertion poisons the mutex, so it
//! fails the test on whichever thread it happens.

// The checker's mutex would add switch points, and so multiply the schedules.
extern crate std as real_std;

use std::collections::{BTreeMap, BTreeSet};
use std::panic;
use std::thread::sleep;
use std::time::{Duration, Instant};

use interleave::calm;
use raft::figure2::{Body, Index, Term};
use raft::{Entry, Message, NodeId, ProposeError, StateChange};
use real_std::sync::{Arc, Mutex, MutexGuard};

use super::HAS_MANY_THREADS;
use super::guarantees::config;
use super::variant::Node;

pub(super) const MS: Duration = Duration::from_millis(1);

/// What outlives a restart.
#[derive(Default)]
pub(super) struct World {
    pub(super) size: NodeId,
    disk: Vec<StateChange<u32>>,
    pub(super) term: Term,
    pub(super) voted_for: Option<NodeId>,
    pub(super) log: Vec<Entry<u32>>,
    pub(super) committed: Vec<Entry<u32>>,
    /// Every log so far that starts with `committed`. A later leader may have any of them.
    pub(super) possible_logs: Vec<Vec<Entry<u32>>>,
    refused: BTreeSet<u32>,
    pub(super) run: Run,
}

/// What the node has done since it was last started.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct Run {
    /// The node must apply the log up to this index, unless it leaves this term.
    pub(super) due: (Term, Index),
    pub(super) unanswered: Vec<Message<u32>>,
    pub(super) leaders: BTreeMap<Term, NodeId>,
    /// How much of its leader's log the node has acknowledged in each term.
    pub(super) accepted: BTreeMap<Term, Index>,
    /// These make `save` and `apply` panic now and then, and take time.
    pub(super) may_fail: bool,
    pub(super) is_slow: bool,
    has_failed: bool,
    /// Whether the node has been dropped, or has been seen to stop.
    is_stopped: bool,
    is_saving: bool,
    is_applying: bool,
    applied: Vec<u32>,
    /// The commands whose callers are waiting, with the term in which they were proposed.
    waiting: BTreeMap<u32, Term>,
    /// Where each command was saved, even if it has been overwritten since.
    indexes: BTreeMap<u32, Index>,
    /// When each peer was last sent `AppendEntries`, and at which index that ended.
    replicated: BTreeMap<NodeId, (Instant, Index)>,
}

impl World {
    /// Notes that a leader has committed these entries, and that node 1 is about to learn of it.
    pub(super) fn commit(&mut self, entries: &[Entry<u32>]) {
        if entries.len() > self.committed.len() {
            self.committed = entries.to_vec();
            self.possible_logs.retain(|log| log.starts_with(entries));
        }
        self.run.due = (entries.last().map_or(0, |entry| entry.term), entries.len());
    }

    fn save(&mut self, change: StateChange<u32>) {
        self.term = change.current_term;
        self.voted_for = change.voted_for;
        self.log.truncate(change.kept_entries);
        for entry in &change.new_entries {
            assert!(!self.refused.contains(&entry.command), "a refused command is saved");
            self.log.push(entry.clone());
            self.run.indexes.insert(entry.command, self.log.len());
        }
        if self.log.starts_with(&self.committed) {
            self.possible_logs.push(self.log.clone());
        }
        if self.size == 1 {
            self.run.leaders.insert(self.term, 1);
            self.commit(&self.log.clone());
        }
        self.disk.push(change);
    }

    fn send(&mut self, Message { to, term, body, .. }: Message<u32>) {
        let is_saved = match &body {
            Body::RequestVote { .. } => self.voted_for == Some(1),
            Body::VoteGranted => self.voted_for == Some(to),
            Body::AppendEntries { prev_log, entries, .. } => {
                self.run.leaders.insert(term, 1);
                self.run.replicated.insert(to, (Instant::now(), prev_log.index + entries.len()));
                self.log.get(prev_log.index..).is_some_and(|rest| rest.starts_with(entries))
            }
            &Body::AppendAccepted { match_index } => {
                self.run.leaders.insert(term, to);
                self.run.accepted.insert(term, match_index);
                self.log.get(match_index - 1).is_some_and(|entry| entry.term == term)
            }
            Body::Rejected { .. } => true,
        };
        assert!(term < self.term || term == self.term && is_saved, "{body:?} is not saved");

        // Replies can be merged, so one answers all the requests that it covers.
        let is_covered = |request: &Message<u32>| match (&request.body, &body) {
            (
                Body::AppendEntries { prev_log, entries, .. },
                Body::AppendAccepted { match_index },
            ) => request.term == term && prev_log.index + entries.len() <= *match_index,
            (_, Body::Rejected { .. }) => request.term < term,
            _ => false,
        };
        self.run.unanswered.retain(|request| request.from != to || !is_covered(request));
    }

    fn apply(&mut self, command: u32) {
        for (log, state) in [(&self.committed, "committed"), (&self.log, "saved")] {
            let next = log.get(self.run.applied.len()).map(|entry| entry.command);
            assert_eq!(next, Some(command), "commands are applied in order, once they are {state}");
        }
        self.run.applied.push(command);
    }
}

#[derive(Clone)]
pub(super) struct Shared(Arc<Mutex<World>>);

impl Shared {
    pub(super) fn new(size: NodeId) -> Self {
        Self(Arc::new(Mutex::new(World { size, possible_logs: vec![vec![]], ..World::default() })))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, World> {
        self.0.lock().expect("an assertion has failed on another thread: replay to see it")
    }

    /// Starts the node from its disk, runs `body`, and drops the node.
    pub(super) fn with_node(&self, body: impl FnOnce(&Node<u32, u32>)) {
        let mut world = self.lock();
        world.run = Run::default();
        let config = config(1, &(1..=world.size).collect::<Vec<_>>());
        let saved = world.disk.clone();
        drop(world);

        let disk = self.clone();
        let save = move |change| {
            disk.work(|run| &mut run.is_saving, &[0, 1, 3]);
            disk.lock().save(change);
        };
        let network = self.clone();
        // Where that is allowed, one peer blocks and another panics.
        let send = move |message: Message<u32>| match message.to {
            4 if HAS_MANY_THREADS => sleep(Duration::from_secs(100)),
            5 if HAS_MANY_THREADS => panic::resume_unwind(Box::new("on purpose")),
            _ => network.lock().send(message),
        };
        let machine = self.clone();
        let apply = move |command| {
            machine.lock().apply(command);
            machine.work(|run| &mut run.is_applying, &[0, 0, 0, 0, 0, 1, 50]);
            command
        };
        interleave::threads_may_panic();
        let node = calm(|| Node::start(config, saved, save, send, apply));
        body(&node);
        calm(|| self.stop(node));
    }

    fn stop(&self, node: Node<u32, u32>) {
        let start = Instant::now();
        drop(node);
        assert!(start.elapsed() < Duration::from_secs(10), "the drop has waited for a peer");
        let mut world = self.lock();
        assert!(!world.run.is_saving && !world.run.is_applying, "the drop has not waited");
        world.run.is_stopped = true;
        drop(world);
        sleep(MS); // Messages that are already queued may still be sent.
        drop(self.lock()); // This reports an assertion that has failed on one of the node's threads.
    }

    /// Lets a callback take one of these times, and perhaps panic.
    fn work(&self, is_busy: fn(&mut Run) -> &mut bool, millis: &[u32]) {
        let mut world = self.lock();
        assert!(!world.run.is_stopped, "a node that has stopped still saves or applies");
        *is_busy(&mut world.run) = true;
        let time = if world.run.is_slow {
            MS * *fastrand::choice(millis).unwrap()
        } else {
            Duration::ZERO
        };
        drop(world);
        sleep(time);

        let mut world = self.lock();
        *is_busy(&mut world.run) = false;
        if world.run.may_fail && fastrand::u8(..10) == 0 {
            world.run.has_failed = true;
            drop(world);
            panic::resume_unwind(Box::new("on purpose"));
        }
    }

    /// Proposes a command, and checks the answer.
    pub(super) fn propose(&self, node: &Node<u32, u32>, command: u32, timeout: Duration) {
        let start = Instant::now();
        let mut world = self.lock();
        let term = world.term;
        world.run.waiting.insert(command, term);
        let limit = if world.run.is_stopped { Duration::ZERO } else { timeout };
        drop(world);
        let result = node.propose(command, timeout);

        let mut world = self.lock();
        world.run.waiting.remove(&command);
        assert!(start.elapsed() <= limit, "{command} is answered late");
        let is_in = |log: &Vec<Entry<u32>>| log.iter().any(|entry| entry.command == command);
        match result {
            Ok(result) => assert!(result == command && world.run.applied.contains(&command)),
            Err(ProposeError::NotLeader { .. }) => {
                assert!(!world.possible_logs.iter().any(is_in), "{command} may still be applied");
                world.refused.insert(command);
            }
            Err(ProposeError::Unknown) => {
                let elections = world.run.leaders.values().filter(|&&id| id == 1).count();
                let is_displaced = elections > 1 && !is_in(&world.log);
                let has_reason = start.elapsed() >= timeout || is_displaced || world.run.has_failed;
                assert!(has_reason, "{command} is given up too early");
            }
        }
    }

    /// Lets the node work until it blocks, and checks that it has left nothing to a timer.
    pub(super) fn check_progress(&self, node: &Node<u32, u32>) {
        interleave::until_others_wait();
        let Run { is_saving, is_applying, has_failed, .. } = self.lock().run;
        if is_saving || is_applying && !HAS_MANY_THREADS {
            return;
        }
        let leader = node.leader();
        assert_eq!(node.is_stopped(), has_failed);
        let mut world = self.lock();
        if has_failed {
            assert_eq!(leader, None);
            world.run.is_stopped = !is_applying;
            return;
        }

        let World { size, term, log, run, .. } = &*world;
        assert_eq!(run.unanswered, [], "a message has not been handled");
        assert_eq!(leader, run.leaders.get(term).copied());
        if leader == Some(1) {
            // In the lock variant, the nodes 4 and 5 never get their messages.
            for peer in (2..=*size).filter(|&peer| peer < 4 || !HAS_MANY_THREADS) {
                let (time, index) =
                    run.replicated.get(&peer).expect("a peer has been sent nothing");
                assert_eq!(*index, log.len(), "entries have not been sent");
                assert!(time.elapsed() <= 30 * MS, "a heartbeat is overdue");
            }
        }
        if !is_applying {
            assert!(run.due.0 != *term || run.applied.len() >= run.due.1, "`apply` is overdue");
            for (command, proposed_in) in &run.waiting {
                let index = run.indexes.get(command);
                let may_wait = index.map_or(proposed_in != term, |&at| at > run.applied.len());
                assert!(may_wait, "{command} has not been answered");
            }
        }
    }
}
