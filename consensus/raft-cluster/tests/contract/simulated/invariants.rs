//! The safety properties that must hold after every event (figure 3 of the paper, and some more).

use std::collections::BTreeMap;

use raft_cluster::rules::Core;
use raft_cluster::{Index, NodeId, Position, Term};
use simnet::World;

use crate::simulated::machine::hash;
use crate::simulated::oracle::{SharedOracle, Vote};
use crate::simulated::process::Node;

/// Checks the invariants incrementally: only the nodes that have changed, and only their changes.
#[derive(Default)]
pub(crate) struct Invariants {
    oracle: SharedOracle,
    /// The state of each node at the last check.
    nodes: BTreeMap<NodeId, Summary>,
    /// The ID and the incarnation of each term's leader.
    pub(crate) leaders: BTreeMap<Term, (NodeId, u64)>,
    /// The first entry that any log has had at each position.
    entries: BTreeMap<Position, SeenEntry>,
    /// The terms in each node's log, starting at index 1. They are 0 where no entry was seen.
    log_terms: BTreeMap<NodeId, Vec<Term>>,
    /// Each leader's match index for each peer, at the last check.
    matched: BTreeMap<(NodeId, NodeId), Matched>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Summary {
    incarnation: u64,
    term: Term,
    is_leader: bool,
    base: Position,
    last: Position,
    last_change: Index,
    commit: Index,
    applied: Index,
}

#[derive(Debug, Clone, Copy, PartialEq)]
struct SeenEntry {
    hash: u64,
    previous_term: Term,
}

#[derive(Clone, Copy, Default, PartialEq)]
struct Matched {
    leader_term: Term,
    index: Index,
}

impl Summary {
    fn of(node: &Node) -> Self {
        let core = &node.core;
        Self {
            incarnation: node.incarnation,
            term: core.term(),
            is_leader: core.is_leader(),
            base: core.log().base(),
            last: core.log().last(),
            last_change: core.log().last_change(),
            commit: core.commit(),
            applied: node.machine.applied,
        }
    }
}

impl Invariants {
    pub(crate) fn new(oracle: SharedOracle) -> Self {
        Self { oracle, ..Self::default() }
    }

    pub(crate) fn check(&mut self, world: &World<Node>) {
        for (id, node) in world.nodes() {
            let now = Summary::of(node);
            let before = self.nodes.insert(id, now).unwrap_or_default();
            if before != now {
                let has_restarted = before.incarnation != now.incarnation;
                let before = if has_restarted { Summary::default() } else { before };
                self.check_node(world, &node.core, &before, &now);
            }
            if node.core.is_leader() {
                self.check_match_indexes(world, &node.core);
            }
        }

        let mut oracle = self.oracle.borrow_mut();
        oracle.check_outcomes();
        for vote in oracle.take_new_votes() {
            check_vote_is_durable(world, &vote);
        }
    }

    /// Checks the step from `before` to `now`. After a restart, `before` is the default summary.
    fn check_node(&mut self, world: &World<Node>, core: &Core, before: &Summary, now: &Summary) {
        let id = core.id();
        check_monotonic(id, before, now);
        let is_still_leader = before.is_leader && now.is_leader && before.term == now.term;
        self.check_log(core, before, is_still_leader);

        // If the log contains no membership change, `last_change` is its base.
        let has_new_change = now.last_change > before.last_change.max(now.base.index);
        if is_still_leader && has_new_change {
            check_membership_change(core, before);
        }

        self.check_commits(world, core, before);
        if is_still_leader && now.commit > before.commit {
            let term = core.log().term(now.commit);
            assert_eq!(term, Some(now.term), "leader {id} committed an entry of an earlier term");
        }

        let applied_term = self.oracle.borrow().committed_term(now.applied);
        if let Some(term) = applied_term {
            let applied = Position { term, index: now.applied };
            assert!(world.disk(id).contains(applied), "node {id} applied {applied} before saving");
        }

        if now.is_leader && !is_still_leader {
            let durable_term = world.disk(id).stored.hard_state.term;
            assert!(durable_term >= now.term, "the term of leader {id} is not durable");
            self.check_new_leader(core, now.incarnation);
        }
    }

    /// Log Matching: logs that share a position are identical up to there. Leader Append-Only: a
    /// leader never changes its existing entries.
    fn check_log(&mut self, core: &Core, before: &Summary, is_still_leader: bool) {
        let log = core.log();
        let terms = self.log_terms.entry(core.id()).or_default();
        let has_restarted = *before == Summary::default();
        if has_restarted {
            terms.clear();
        }
        terms.resize(log.last().index as usize, 0);

        for index in (log.base().index + 1..=log.last().index).rev() {
            let position = log.position(index).unwrap();
            if terms[index as usize - 1] == position.term {
                // The earlier entries have been checked before.
                return;
            }
            terms[index as usize - 1] = position.term;
            let is_appended = index > before.last.index;
            assert!(is_appended || !is_still_leader, "a leader overwrote its entry {index}");

            let previous_term = log.term(index - 1).unwrap();
            let entry = SeenEntry { hash: hash(&log.entry(index)), previous_term };
            let first = *self.entries.entry(position).or_insert(entry);
            assert_eq!(first, entry, "the log of node {} differs at {position}", core.id());
        }
    }

    /// A newly committed entry was committed by a leader, is stored by a majority, and is in the
    /// log of every later leader.
    fn check_commits(&self, world: &World<Node>, core: &Core, before: &Summary) {
        let mut oracle = self.oracle.borrow_mut();
        let log = core.log();
        // The log has no positions before its base, and index 0 is not an entry.
        let first = before.commit.max(log.base().index).max(1);
        for index in first..=core.commit() {
            let position = log.position(index).unwrap();
            let is_new = oracle.record_commit(position, log.entry(index), core.term());
            if !is_new {
                continue;
            }
            // A leader steps down when it commits its own removal. A resumed node can even win and
            // lose its leadership between two checks.
            let was_leader = before.is_leader || core.is_leader() || index <= oracle.leader_commit;
            assert!(was_leader, "{position} was committed by a node that is not a leader");
            if core.is_leader() || before.term == core.term() {
                check_stored_by_majority(world, core, position);
                check_later_leaders_contain(world, core.term(), position);
            }
        }
    }

    /// Election Safety and Leader Completeness.
    fn check_new_leader(&mut self, core: &Core, incarnation: u64) {
        let id = core.id();
        let term = core.term();
        let first = *self.leaders.entry(term).or_insert((id, incarnation));
        assert_eq!(first, (id, incarnation), "term {term} has two leaders");

        let log = core.log();
        let oracle = self.oracle.borrow();
        for committed in oracle.committed_before(term) {
            if committed.index >= log.base().index {
                let own = log.position(committed.index);
                assert_eq!(own, Some(committed), "leader {id} lacks a committed entry");
            }
        }
    }

    /// A match index never decreases within a term. The peer has stored that entry, unless a later
    /// leader may have replaced it.
    fn check_match_indexes(&mut self, world: &World<Node>, leader: &Core) {
        let id = leader.id();
        let all_matched = leader.matched();
        for peer in world.ids().filter(|peer| *peer != id) {
            let index = all_matched.get(&peer).copied();
            let now = Matched { leader_term: leader.term(), index: index.unwrap_or(0) };
            let before = self.matched.insert((id, peer), now).unwrap_or_default();
            if before == now {
                continue;
            }
            if index.is_some() && before.leader_term >= now.leader_term {
                assert!(now.index >= before.index, "the match index of node {peer} decreased");
            }

            let disk = world.disk(peer);
            if let Some(position) = leader.log().position(now.index)
                && disk.stored.hard_state.term <= leader.term()
            {
                assert!(disk.contains(position), "node {peer} has not stored {position}");
            }
        }
    }
}

fn check_vote_is_durable(world: &World<Node>, vote: &Vote) {
    let durable = world.disk(vote.voter).stored.hard_state;
    let is_stored = durable.term == vote.term && durable.vote == Some(vote.candidate);
    assert!(is_stored || durable.term > vote.term, "{vote:?} was sent before it was durable");
}

fn check_monotonic(id: NodeId, before: &Summary, now: &Summary) {
    assert!(now.term >= before.term, "the term of node {id} decreased");
    assert!(now.commit >= before.commit, "the commit index of node {id} decreased");
    assert!(now.applied >= before.applied, "the applied index of node {id} decreased");
    assert!(now.applied <= now.commit && now.commit <= now.last.index, "node {id}: {now:?}");
}

/// Counts the majority independently of the code under test.
fn check_stored_by_majority(world: &World<Node>, leader: &Core, position: Position) {
    let members = leader.log().membership();
    let has_stored = |id: NodeId| world.disk(id).contains(position);
    let stored_by = members.voters.iter().filter(|id| has_stored(**id)).count();
    let is_majority = 2 * stored_by > members.voters.len();
    assert!(is_majority, "{position} is committed, but not stored by a majority of {members:?}");
}

fn check_later_leaders_contain(world: &World<Node>, term: Term, committed: Position) {
    for (id, Node { core, .. }) in world.nodes() {
        if core.is_leader() && core.term() > term {
            let is_compacted = committed.index <= core.log().base().index;
            let is_in_log = core.log().position(committed.index) == Some(committed);
            assert!(is_compacted || is_in_log, "leader {id} lacks the committed entry {committed}");
        }
    }
}

/// These conditions ensure that the majorities of successive memberships overlap.
fn check_membership_change(leader: &Core, before: &Summary) {
    let log = leader.log();
    assert!(before.last_change <= leader.commit(), "the previous change is not committed");
    let committed_term = log.term(leader.commit());
    assert_eq!(committed_term, Some(leader.term()), "the leader has not committed an entry yet");

    let old = log.memberships_since(before.last.index).next().unwrap();
    let new = log.membership();
    let changed_voters = old.voters.symmetric_difference(&new.voters).count();
    assert!(changed_voters <= 1, "an unsafe change from {old:?} to {new:?}");
}
