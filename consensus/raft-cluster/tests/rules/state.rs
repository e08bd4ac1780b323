//! The state of the model, and the steps that change it.
//!
//! The checker clones the state for every action. Its large parts are therefore in `Arc`s, and a
//! step copies only those that it changes.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::sync::Arc;
use std::time::Duration;

use raft_cluster::log::Entry;
use raft_cluster::membership::Membership;
use raft_cluster::message::{self, Ballot, Context, Reply, Request};
use raft_cluster::rules::{Core, RoleName};
use raft_cluster::{NodeId, Position, Save, Stored, Term};

/// The clock is fixed at its maximum, so every deadline has passed.
pub(crate) const NOW: Duration = Duration::MAX;

/// The [`hash`] of a request.
pub(crate) type RequestId = u64;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct State {
    /// Element `i` is node `i + 1`.
    pub(crate) nodes: Vec<Arc<Node>>,
    /// Every request that has been sent.
    pub(crate) requests: Arc<BTreeMap<RequestId, SentRequest>>,
    /// Every reply that has been sent and is not obsolete, by its [`hash`].
    pub(crate) replies: Arc<BTreeMap<u64, SentReply>>,
    pub(crate) history: Arc<History>,
    pub(crate) budget: Budget,
    pub(crate) slow_disks: bool,
}

/// How many more times each kind of action can be taken.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Budget {
    pub(crate) timeouts: Vec<u8>,
    pub(crate) changes: u8,
    pub(crate) crashes: u8,
    pub(crate) retries: u8,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Node {
    /// `None` while it is down.
    pub(crate) core: Option<Core>,
    pub(crate) disk: Stored,
    /// The write that is in progress.
    pub(crate) write: Option<Save>,
    /// The replies that wait for the disk.
    pub(crate) held: BTreeMap<RequestId, HeldReply>,
    /// Counts its starts. It ignores replies to the requests of earlier incarnations.
    pub(crate) incarnation: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct HeldReply {
    pub(crate) reply: Reply,
    /// The number of the save that must be durable before the reply is sent.
    pub(crate) save: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct SentRequest {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// The sender's incarnation.
    pub(crate) incarnation: u64,
    pub(crate) context: Context,
    pub(crate) request: Request,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct SentReply {
    pub(crate) request_id: RequestId,
    pub(crate) reply: Reply,
}

/// Facts about the whole execution, which no single node remembers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(crate) struct History {
    /// Every leader that there has been, ordered by term.
    pub(crate) leaders: BTreeSet<Leader>,
    /// The entries that any node has regarded as committed.
    pub(crate) committed: Vec<Committed>,
    /// Whether any log has been truncated.
    pub(crate) was_truncated: bool,
    /// Whether a node has discarded a request that contradicted its own state.
    pub(crate) was_contradicted: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Leader {
    pub(crate) term: Term,
    pub(crate) id: NodeId,
    pub(crate) incarnation: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Committed {
    pub(crate) entry: Entry,
    /// The term of the first node that regarded it as committed.
    pub(crate) term: Term,
    /// The membership at that entry.
    pub(crate) members: Arc<Membership>,
}

impl State {
    pub(crate) fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id as usize - 1]
    }

    pub(crate) fn node_mut(&mut self, id: NodeId) -> &mut Node {
        Arc::make_mut(&mut self.nodes[id as usize - 1])
    }

    /// Returns the running nodes.
    pub(crate) fn cores(&self) -> impl Iterator<Item = (&Node, &Core)> {
        self.nodes.iter().filter_map(|node| Some((&**node, node.core.as_ref()?)))
    }

    pub(crate) fn leaders(&self) -> impl Iterator<Item = (&Node, &Core)> {
        self.cores().filter(|(_, core)| core.is_leader())
    }

    /// Passes an event to a running node, and carries out the resulting writes and messages.
    /// `event` returns `false` if the node has discarded a request.
    pub(crate) fn update_with_replies(
        &mut self,
        id: NodeId,
        event: impl FnOnce(&mut Core, &mut BTreeMap<RequestId, HeldReply>) -> bool,
    ) {
        let slow_disks = self.slow_disks;
        let node = self.node_mut(id);
        let Some(core) = &mut node.core else { return };
        let before = positions(core);
        let was_handled = event(core, &mut node.held);
        let was_contradicted = !was_handled;
        let was_truncated = !positions(core).starts_with(&before);
        node.write(slow_disks);
        self.record_history(id, was_contradicted, was_truncated);
        self.send_replies(id);
        self.send_requests(id);
        self.drop_obsolete_replies();
        // Random timeouts have no effect here, and would only multiply the states.
        if let Some(core) = &mut self.node_mut(id).core {
            core.reseed(0);
        }
    }

    /// Like [`update_with_replies`](Self::update_with_replies), for an event that needs no reply.
    pub(crate) fn update(&mut self, id: NodeId, event: impl FnOnce(&mut Core)) {
        self.update_with_replies(id, |core, _| {
            event(core);
            true
        });
    }

    /// Sends the replies that no longer wait for the disk.
    fn send_replies(&mut self, from: NodeId) {
        let node = Arc::make_mut(&mut self.nodes[from as usize - 1]);
        let Some(core) = &node.core else { return };
        let ready = node.held.extract_if(.., |_, held| core.is_saved(held.save));
        for (request_id, HeldReply { reply, .. }) in ready {
            let sent = SentReply { request_id, reply };
            let key = hash(&sent);
            // The request is missing if it was an instant pre-vote.
            if self.requests.contains_key(&request_id) && !self.replies.contains_key(&key) {
                Arc::make_mut(&mut self.replies).insert(key, sent);
            }
        }
    }

    fn send_requests(&mut self, from: NodeId) {
        let others = (1..=self.nodes.len() as NodeId).filter(|id| *id != from);
        let node = Arc::make_mut(&mut self.nodes[from as usize - 1]);
        let Some(core) = &mut node.core else { return };
        for to in others {
            while let Some((context, request)) = core.next_for(NOW, to) {
                let sent =
                    SentRequest { from, to, incarnation: node.incarnation, context, request };
                let request_id = hash(&sent);
                if !self.requests.contains_key(&request_id) {
                    Arc::make_mut(&mut self.requests).insert(request_id, sent);
                }
            }
        }
    }

    /// Removes the replies that can have no effect any more, which saves many states.
    fn drop_obsolete_replies(&mut self) {
        let obsolete: Vec<_> = self
            .replies
            .iter()
            .filter(|(_, sent)| self.is_obsolete(sent))
            .map(|(key, _)| *key)
            .collect();
        if !obsolete.is_empty() {
            Arc::make_mut(&mut self.replies).retain(|key, _| !obsolete.contains(key));
        }
    }

    /// Returns whether the receiver would ignore a reply at any later time. That is the case for a
    /// reply to an earlier incarnation, and for one to an earlier term or role unless it carries a
    /// later term.
    fn is_obsolete(&self, sent: &SentReply) -> bool {
        let SentRequest { from, to, incarnation, context, .. } = &self.requests[&sent.request_id];
        let node = self.node(*from);
        let Some(core) = &node.core else { return true };
        if node.incarnation != *incarnation {
            return true;
        }

        let is_awaited = match context.asked {
            message::Asked::Vote(Ballot::PreVote) => !core.is_leader(),
            message::Asked::Vote(_) => core.role() == RoleName::Candidate,
            message::Asked::Append { previous, length, .. } => {
                core.matched().get(to).is_some_and(|matched| previous + length >= *matched)
            }
            message::Asked::InstallSnapshot { .. } | message::Asked::TimeoutNow => core.is_leader(),
        };
        sent.reply.term <= core.term() && (context.term < core.term() || !is_awaited)
    }

    /// Adds what a node has just done to the history, which is replaced only if it has changed.
    fn record_history(&mut self, id: NodeId, was_contradicted: bool, was_truncated: bool) {
        let node = Arc::make_mut(&mut self.nodes[id as usize - 1]);
        let Some(core) = &mut node.core else { return };
        let mut history = History::clone(&self.history);
        history.was_truncated |= was_truncated;
        history.was_contradicted |= was_contradicted;
        if core.is_leader() {
            history.leaders.insert(Leader { term: core.term(), id, incarnation: node.incarnation });
        }
        for index in history.committed.len() as u64 + 1..=core.commit() {
            let entry = core.log().entry(index).unwrap().clone();
            let members = core.log().memberships_since(index).next().unwrap();
            let term = core.term();
            let members = Arc::clone(members);
            history.committed.push(Committed { entry, term, members });
        }
        if history != *self.history {
            self.history = Arc::new(history);
        }
    }

    /// Completes the write that is in progress.
    pub(crate) fn saved(&mut self, id: NodeId) {
        let node = self.node_mut(id);
        let Some(save) = node.write.take() else { return };
        let seq = save.seq;
        node.disk.apply(save);
        self.update(id, |core| core.saved(NOW, seq));
    }

    /// Crashes a node. The write that is in progress is lost.
    pub(crate) fn crash(&mut self, id: NodeId) {
        self.budget.crashes -= 1;
        let node = self.node_mut(id);
        node.core = None;
        node.write = None;
        node.held.clear();
        self.drop_obsolete_replies();
    }

    /// Starts a node with this core.
    pub(crate) fn boot(&mut self, core: Core) {
        let id = core.id();
        let node = self.node_mut(id);
        node.incarnation += 1;
        node.core = Some(core);
        self.update(id, |_| ());
    }
}

impl Node {
    /// Starts the next write. Unless the disk is slow, it also completes all writes.
    fn write(&mut self, slow_disk: bool) {
        let Some(core) = &mut self.core else { return };
        if self.write.is_none() {
            self.write = core.take_unsaved();
        }
        if slow_disk {
            return;
        }
        while let Some(save) = self.write.take() {
            let seq = save.seq;
            self.disk.apply(save);
            core.saved(NOW, seq);
            self.write = core.take_unsaved();
        }
    }
}

fn hash(message: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    message.hash(&mut hasher);
    hasher.finish()
}

/// Returns the positions of all entries in the log.
fn positions(core: &Core) -> Vec<Position> {
    (1..=core.log().last().index).filter_map(|index| core.log().position(index)).collect()
}
