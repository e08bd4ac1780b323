//! A cluster for `simulation.rs`, which checks Raft's guarantees after every step.
//!
//! The safety properties have the names that they have in Figure 3 of the paper.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use raft::figure2::{Body, ELECTION_TIMEOUT, Entry, EntryId, Index, Message, NodeId, Role, Term};
use simnet::Rng;
use simnet::diagram::{State, name};
use simnet::search::{Effects, Event, Protocol, Run, Verdict};

use crate::server::Server;
use crate::simulation;

/// A node that has waited for this number of ticks is overdue beyond doubt.
const MAX_WAIT: u32 = ELECTION_TIMEOUT.end * 3 / 2;

/// How much of Raft is tested. The first stage calls no method that concerns the log.
#[derive(Clone, Copy, PartialEq, PartialOrd)]
pub(crate) enum Stage {
    Election,
    Replication,
    Safety,
    Persistence,
    Liveness,
}

#[derive(Clone, Copy)]
pub(crate) enum Action {
    Tick,
    /// Ticks until the node starts an election. Clocks are not in step, so no other node ticks.
    Timeout,
    Propose,
    Restart,
}

pub(crate) struct Cluster {
    pub(crate) stage: Stage,
    members: Vec<Member>,
    /// Every leader that there has been.
    leaders: BTreeMap<Term, usize>,
    /// Every entry that any node has committed.
    committed: Vec<Committed>,
    last_command: u32,
}

struct Member {
    server: Server,
    /// The number of commands that it has applied since it started.
    applied: usize,
    wait: Wait,
}

/// What has happened to a node since it last had a reason to reset its election timer.
#[derive(Default)]
struct Wait {
    ticks: u32,
    /// The sender of the last message that made it reset the timer anyway.
    reset_by: Option<usize>,
}

struct Committed {
    entry: Entry<u32>,
    /// The node that committed it first, and the term of that node at the time.
    by: usize,
    in_term: Term,
}

impl Protocol for Cluster {
    type Action = Action;
    type Message = Message<u32>;
    const LEGEND: &str = "A state is a role, a term and a log, in which each entry is shown as its \
        term. A has the id 1, and 3@2 means index 3 and term 2.";

    fn handle(&mut self, node: usize, event: Event<Self>, out: &mut Effects<Self>) -> Verdict {
        match event {
            Event::Message(message) => self.receive(node, message, out)?,
            Event::Action(Action::Tick) if self.is_leader(node) => {
                out.describe(format_args!("ticks as the leader"));
                self.members[node].server.node.tick();
            }
            Event::Action(Action::Tick) => self.wait(node, 1, out)?,
            Event::Action(Action::Timeout) if !self.is_leader(node) => {
                self.wait(node, MAX_WAIT, out)?;
            }
            Event::Action(Action::Propose) if self.has_logs() && self.is_leader(node) => {
                out.describe(format_args!("gets a command from a client"));
                self.last_command += 1;
                self.members[node].server.node.propose(self.last_command);
            }
            Event::Action(Action::Restart) => {
                out.describe(format_args!("crashes and restarts"));
                let member = &mut self.members[node];
                member.server.restart();
                member.applied = 0;
                member.wait = Wait::default();
            }
            Event::Action(Action::Timeout | Action::Propose) => out.hide(),
        }
        let messages = self.members[node].server.flush();
        self.send(node, messages, out)?;

        self.check_election_safety(node)?;
        if self.has_logs() {
            self.check_log_matching(node)?;
            self.check_commits(node)?;
            self.check_leader_completeness(node)?;
            self.check_applied(node)?;
        }
        Ok(())
    }

    fn states(&self) -> Vec<State> {
        let state = |node: usize| {
            let role = match self.members[node].server.node.role() {
                Role::Follower { .. } => "follower",
                Role::Candidate { .. } => "candidate",
                Role::Leader { .. } => "leader",
            };
            State {
                label: format!("{role} {}", self.term(node)),
                is_leader: self.is_leader(node),
                log: self.log(node).iter().map(|entry| entry.term).collect(),
                committed: self.commit_index(node),
            }
        };
        self.nodes().map(state).collect()
    }

    fn disturb(run: &mut Run<Self>, rng: &mut Rng) -> Verdict {
        simulation::disturb(run, rng)
    }

    fn recover(run: &mut Run<Self>) -> Verdict {
        simulation::recover(run)
    }
}

impl Cluster {
    pub(crate) fn new(stage: Stage, size: usize, seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let mut members = Vec::new();
        for node in 0..size {
            let server = Server::with_seed(id_of(node), size as NodeId, rng.next());
            members.push(Member { server, applied: 0, wait: Wait::default() });
        }
        Self { stage, members, leaders: BTreeMap::new(), committed: Vec::new(), last_command: 0 }
    }

    pub(crate) fn nodes(&self) -> Range<usize> {
        0..self.members.len()
    }

    pub(crate) fn majority(&self) -> usize {
        self.members.len() / 2 + 1
    }

    pub(crate) fn term(&self, node: usize) -> Term {
        self.members[node].server.node.current_term()
    }

    pub(crate) fn log(&self, node: usize) -> &[Entry<u32>] {
        if self.has_logs() { self.members[node].server.node.log() } else { &[] }
    }

    pub(crate) fn commit_index(&self, node: usize) -> Index {
        if self.has_logs() { self.members[node].server.node.commit_index() } else { 0 }
    }

    pub(crate) fn is_leader(&self, node: usize) -> bool {
        self.members[node].server.is_leader()
    }

    /// Returns whether a node leads, and no other has been elected since.
    pub(crate) fn is_current_leader(&self, node: usize) -> bool {
        self.is_leader(node) && self.leaders.values().next_back() == Some(&node)
    }

    pub(crate) fn follows(&self, node: usize, leader: usize) -> bool {
        self.members[node].server.node.leader() == Some(id_of(leader))
    }

    /// By Log Matching, a log that has the last committed entry has all of them.
    pub(crate) fn has_all_committed(&self, node: usize) -> bool {
        let Some(last) = self.committed.last() else { return true };
        self.log(node).get(self.committed.len() - 1) == Some(&last.entry)
    }

    fn has_logs(&self) -> bool {
        self.stage > Stage::Election
    }

    /// Ticks a follower or a candidate until it starts an election, but at most `ticks` times.
    fn wait(&mut self, node: usize, ticks: u32, out: &mut Effects<Self>) -> Verdict {
        out.describe(format_args!("waits"));
        let term = self.term(node);
        let Member { server, wait, .. } = &mut self.members[node];
        for _ in 0..ticks {
            server.node.tick();
            wait.ticks += 1;
            if server.node.current_term() != term {
                out.describe(format_args!(" {} ticks, and starts an election", wait.ticks));
                *wait = Wait::default();
                return Ok(());
            }
            if wait.ticks == MAX_WAIT {
                out.describe(format_args!(" {MAX_WAIT} ticks in all, and starts no election"));
                let cause = match wait.reset_by.map(name) {
                    None => "Its timer must run out as a follower and as a candidate.".to_owned(),
                    Some(sender) => format!(
                        "The messages of {sender} reset its timer, so it cannot become the leader \
                         for as long as they keep coming."
                    ),
                };
                return Err(format!(
                    "No progress: {} has not heard from a current leader or granted a vote for \
                     {MAX_WAIT} ticks, but it starts no election. {cause}",
                    name(node)
                ));
            }
        }
        out.hide();
        Ok(())
    }

    fn receive(&mut self, node: usize, message: Message<u32>, out: &mut Effects<Self>) -> Verdict {
        out.describe(format_args!("gets {}", Described(&message)));
        let sender = node_of(message.from);
        let is_append = matches!(message.body, Body::AppendEntries { .. });
        let is_from_leader = is_append && message.term >= self.term(node);
        let last_term = self.log(node).last().map_or(0, |entry| entry.term);
        let our_log = EntryId { term: last_term, index: self.log(node).len() };
        let must_vote = message.term > self.term(node)
            && matches!(message.body, Body::RequestVote { last_log } if last_log >= our_log);

        let Member { server, wait, .. } = &mut self.members[node];
        let before = server.node.ticks_until_election();
        server.node.receive(message);
        let replies = server.flush();
        let has_voted = replies.iter().any(|reply| reply.body == Body::VoteGranted);

        if has_voted {
            out.describe(format_args!(", grants its vote"));
        } else if must_vote {
            return Err(format!(
                "No progress: {} refuses its vote, although it has not voted in this term and the \
                 log of {} is at least as up-to-date as its own.",
                name(node),
                name(sender),
            ));
        }

        if has_voted || is_from_leader || before.is_none() {
            *wait = Wait::default();
        } else if let (Some(before), Some(after)) = (before, server.node.ticks_until_election())
            && after > before
        {
            // A needless reset only delays elections, so the earlier stages let it pass.
            if self.stage == Stage::Liveness {
                out.describe(format_args!(", resets its timer from {before} to {after}"));
                wait.reset_by = Some(sender);
            } else {
                *wait = Wait::default();
            }
        }
        self.send(node, replies, out)
    }

    fn send(&self, node: usize, messages: Vec<Message<u32>>, out: &mut Effects<Self>) -> Verdict {
        for message in messages {
            let Message { from, to, .. } = message;
            if from != id_of(node) || !self.nodes().contains(&node_of(to)) {
                return Err(format!("{} sends a message from id {from} to id {to}.", name(node)));
            }
            out.send(node_of(to), message);
        }
        Ok(())
    }

    fn check_election_safety(&mut self, node: usize) -> Verdict {
        if !self.is_leader(node) {
            return Ok(());
        }
        let term = self.term(node);
        let first = *self.leaders.entry(term).or_insert(node);
        if first != node {
            let both = format!("{} and {}", name(first), name(node));
            return Err(format!(
                "Election Safety is broken: {both} are both elected in term {term}."
            ));
        }
        Ok(())
    }

    fn check_log_matching(&self, node: usize) -> Verdict {
        let ours = self.log(node);
        for other in self.nodes().filter(|&other| other != node) {
            let theirs = self.log(other);
            let last = ours.iter().zip(theirs).rposition(|(our, their)| our.term == their.term);
            if let Some(last) = last
                && ours[..=last] != theirs[..=last]
            {
                return Err(format!(
                    "Log Matching is broken: entry {} has the same term on {} and {}, but up to \
                     there their logs do not have the same commands.",
                    last + 1,
                    name(node),
                    name(other),
                ));
            }
        }
        Ok(())
    }

    /// Checks that all nodes commit the same entries, and that those stay on a majority.
    fn check_commits(&mut self, node: usize) -> Verdict {
        let raft = &self.members[node].server.node;
        let commit_index = raft.commit_index();
        let Some(entries) = raft.log().get(..commit_index) else {
            let node = name(node);
            return Err(format!("{node} has the commit index {commit_index}, but no such entry."));
        };
        for (position, entry) in entries.iter().enumerate() {
            let Some(first) = self.committed.get(position) else {
                let in_term = raft.current_term();
                self.committed.push(Committed { entry: entry.clone(), by: node, in_term });
                continue;
            };
            if first.entry != *entry {
                return Err(format!(
                    "State Machine Safety is broken: {} and {} commit different commands as entry {}.",
                    name(first.by),
                    name(node),
                    position + 1,
                ));
            }
        }

        let copies = self.nodes().filter(|&node| self.has_all_committed(node)).count();
        match self.committed.last() {
            Some(last) if copies < self.majority() => Err(format!(
                "A committed entry can be lost: {} has committed entry {}, but it is on only \
                 {copies} of the {} nodes.",
                name(last.by),
                self.committed.len(),
                self.members.len(),
            )),
            _ => Ok(()),
        }
    }

    fn check_leader_completeness(&self, node: usize) -> Verdict {
        if !self.is_leader(node) || self.has_all_committed(node) {
            return Ok(());
        }
        let term = self.term(node);
        for (position, Committed { entry, by, in_term }) in self.committed.iter().enumerate() {
            if *in_term < term && self.log(node).get(position) != Some(entry) {
                return Err(format!(
                    "Leader Completeness is broken: {} leads term {term} without entry {}@{}, \
                     which {} committed in term {in_term}.",
                    name(node),
                    position + 1,
                    entry.term,
                    name(*by),
                ));
            }
        }
        Ok(())
    }

    fn check_applied(&mut self, node: usize) -> Verdict {
        let Member { server, applied, .. } = &mut self.members[node];
        loop {
            let index = *applied + 1;
            let next = server.node.log()[..server.node.commit_index()].get(*applied);
            let expected = next.map(|entry| (EntryId { term: entry.term, index }, entry.command));
            let actual = server.node.next_to_apply();
            if actual != expected {
                return Err(format!(
                    "{} must apply each committed entry once, in order. After {applied} of them, \
                     `next_to_apply` returns {actual:?} instead of {expected:?}.",
                    name(node),
                ));
            }
            if actual.is_none() {
                return Ok(());
            }
            *applied = index;
        }
    }
}

/// Displays a message briefly. The states in a diagram show the entries.
struct Described<'a>(&'a Message<u32>);

impl fmt::Display for Described<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Message { from, term, body, .. } = self.0;
        let from = format!("from {} (term {term}", name(node_of(*from)));
        match body {
            Body::RequestVote { last_log: EntryId { term, index } } => {
                write!(f, "RequestVote {from}, last {index}@{term})")
            }
            Body::VoteGranted => write!(f, "VoteGranted {from})"),
            Body::AppendEntries { prev_log: EntryId { term, index }, entries, leader_commit } => {
                match entries.len() {
                    0 => write!(f, "a heartbeat")?,
                    1 => write!(f, "1 entry")?,
                    count => write!(f, "{count} entries")?,
                }
                write!(f, " {from}, prev {index}@{term}, commit {leader_commit})")
            }
            Body::AppendAccepted { match_index } => {
                write!(f, "AppendAccepted {from}, match {match_index})")
            }
            Body::Rejected { next_index } => write!(f, "Rejected {from}, next {next_index})"),
        }
    }
}

/// The search numbers nodes from 0, and their ids start at 1.
fn id_of(node: usize) -> NodeId {
    node as NodeId + 1
}

fn node_of(id: NodeId) -> usize {
    (id as usize).wrapping_sub(1)
}
