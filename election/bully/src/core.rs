//! The Bully algorithm as a state machine, without a clock, disk or network.
//!
//! A node that misses its leader sends `Election` to all higher nodes. If none answers in time, it
//! becomes the leader in a new epoch. It saves that epoch before it tells any other node, so it
//! never uses a token twice, even after a restart.

use std::collections::BTreeSet;
use std::time::Duration;

// All timeouts are multiples of `max_delay`, the longest time that a message may take.

/// How often the leader repeats `Coordinator`.
const HEARTBEAT_INTERVAL: u32 = 2;
/// How long a node waits for `Ok`. This is one round trip plus a margin.
const ANSWER_TIMEOUT: u32 = 3;
/// How long a follower waits for the next heartbeat.
const LEADER_TIMEOUT: u32 = 5;
/// How long a node that has received `Ok` waits for the higher node to become the leader.
const COORDINATOR_TIMEOUT: u32 = 9;

/// While this many messages are waiting to be sent, incoming messages are dropped.
const OUTBOX_CAPACITY: usize = 1_000;

/// Identifies a node. The running node with the highest id becomes the leader.
pub type NodeId = u64;

/// A fencing token identifies one period of leadership.
///
/// The leader sends it with every write, and storage rejects any token that is smaller than the
/// greatest it has seen. Tokens are ordered by epoch and then by id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token {
    /// An epoch is a counter. A new leader adds one to the greatest epoch that it has seen.
    pub epoch: u64,
    /// This is the leader's id. It breaks the tie if two leaders choose the same epoch.
    pub id: NodeId,
}

/// A message from one node to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// Asks a higher node whether it is running.
    Election,
    /// Answers `Election`: the sender is running and takes over the election.
    Ok,
    /// Tells a lower node that the sender is the leader. It is repeated as a heartbeat.
    Coordinator { epoch: u64 },
    /// Answers a `Coordinator` whose token is smaller than one that the sender has `seen`.
    Stale { seen: Token },
}

/// A message that the driver should send.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Outgoing {
    pub to: NodeId,
    pub message: Message,
}

/// The election state of one node.
///
/// It does no I/O, which is the job of a *driver* such as `channel::Node`. After
/// each call that changes it, the driver must check [`take_messages`](Self::take_messages) and
/// [`take_epoch_to_save`](Self::take_epoch_to_save). `now` is the time since the node started.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Core {
    id: NodeId,
    lower: BTreeSet<NodeId>,
    higher: BTreeSet<NodeId>,
    max_delay: Duration,
    role: Role,
    /// When the current role times out.
    deadline: Duration,
    /// The greatest token seen so far. It is our own while saving or leading, and the leader's
    /// while following.
    greatest: Token,
    epoch_to_save: Option<u64>,
    outbox: Vec<Outgoing>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Role {
    /// We have sent `Election` to the higher nodes.
    AwaitingOk,
    /// A higher node has answered and should become the leader soon.
    AwaitingCoordinator,
    /// No higher node has answered. We become the leader once our new epoch is saved.
    SavingEpoch,
    Leader,
    Follower,
}

impl Core {
    /// Creates node `id` of `cluster`, which starts an election on its first tick.
    ///
    /// `cluster` lists the ids of all nodes, and must be the same on every node.
    /// `max_delay` is the longest time that a message may take, including the time to handle it.
    /// `saved_epoch` is the last epoch that this node saved, or 0 on its first start.
    ///
    /// # Panics
    ///
    /// - If `cluster` does not contain `id`, or contains any id twice.
    /// - If `max_delay` is less than a millisecond, which tokio's timers cannot measure.
    /// - If `saved_epoch` is `u64::MAX`, because there is no greater epoch to lead in.
    pub fn new(
        id: NodeId,
        cluster: impl IntoIterator<Item = NodeId>,
        max_delay: Duration,
        saved_epoch: u64,
    ) -> Self {
        let cluster: Vec<_> = cluster.into_iter().collect();
        let distinct: BTreeSet<_> = cluster.iter().collect();
        assert!(distinct.len() == cluster.len(), "list each node in the cluster only once");
        assert!(cluster.contains(&id), "list every node in the cluster, including node {id}");
        assert!(max_delay >= Duration::from_millis(1), "use a `max_delay` of at least 1 ms");
        assert!(saved_epoch < u64::MAX, "restore the saved epoch, because u64::MAX is corrupt");

        Self {
            id,
            lower: cluster.iter().copied().filter(|&node| node < id).collect(),
            higher: cluster.iter().copied().filter(|&node| node > id).collect(),
            max_delay,
            role: Role::AwaitingCoordinator,
            deadline: Duration::ZERO,
            greatest: Token { epoch: saved_epoch, id },
            epoch_to_save: None,
            outbox: Vec::new(),
        }
    }

    /// Handles the [`deadline`](Self::deadline) if it has passed.
    pub fn tick(&mut self, now: Duration) {
        if now < self.deadline {
            return;
        }
        match self.role {
            Role::Follower | Role::AwaitingCoordinator => self.start_election(now),
            Role::AwaitingOk => self.start_new_epoch(now),
            // Keep waiting for the disk. A new election would only give it another epoch to write.
            Role::SavingEpoch => self.set_timeout(now, COORDINATOR_TIMEOUT),
            Role::Leader => self.lead(now),
        }
    }

    /// Handles a message from another node. Messages from outside the cluster are ignored.
    pub fn receive(&mut self, now: Duration, from: NodeId, message: Message) {
        if self.outbox.len() >= OUTBOX_CAPACITY {
            return;
        }
        let is_lower = self.lower.contains(&from);
        let is_higher = self.higher.contains(&from);
        match message {
            Message::Election if is_lower => self.on_election(now, from),
            Message::Ok if is_higher => self.on_ok(now),
            Message::Coordinator { epoch } if is_higher => {
                self.on_coordinator(now, Token { epoch, id: from });
            }
            Message::Stale { seen } if is_lower => self.token_rejected(now, seen),
            _ => {}
        }
    }

    /// Reports that our token was rejected in favor of `seen`.
    ///
    /// A leader steps down and starts an election, in which it can win a greater token.
    pub fn token_rejected(&mut self, now: Duration, seen: Token) {
        if self.role == Role::Follower || seen <= self.greatest {
            return;
        }
        self.greatest = seen;
        if matches!(self.role, Role::SavingEpoch | Role::Leader) {
            self.start_election(now);
        }
    }

    /// Reports that an epoch from [`take_epoch_to_save`](Self::take_epoch_to_save) is on disk.
    pub fn epoch_saved(&mut self, now: Duration, epoch: u64) {
        if self.role == Role::SavingEpoch && self.greatest.epoch == epoch {
            self.lead(now);
        }
    }

    /// Returns the time at which [`tick`](Self::tick) should be called next.
    pub fn deadline(&self) -> Duration {
        self.deadline
    }

    /// Returns an epoch that must be written to disk, if there is a new one.
    pub fn take_epoch_to_save(&mut self) -> Option<u64> {
        self.epoch_to_save.take()
    }

    /// Returns the messages that are waiting to be sent.
    pub fn take_messages(&mut self) -> Vec<Outgoing> {
        std::mem::take(&mut self.outbox)
    }

    /// Returns the token of the leader, if this node knows one.
    pub fn leader(&self) -> Option<Token> {
        matches!(self.role, Role::Follower | Role::Leader).then_some(self.greatest)
    }

    fn on_election(&mut self, now: Duration, from: NodeId) {
        self.send(from, Message::Ok);
        match self.role {
            Role::Follower => self.start_election(now),
            Role::Leader => self.send(from, Message::Coordinator { epoch: self.greatest.epoch }),
            // An election is already in progress.
            Role::AwaitingOk | Role::AwaitingCoordinator | Role::SavingEpoch => {}
        }
    }

    fn on_ok(&mut self, now: Duration) {
        if self.role == Role::AwaitingOk {
            // This needs a timeout too, because the node that answered may crash.
            self.role = Role::AwaitingCoordinator;
            self.set_timeout(now, COORDINATOR_TIMEOUT);
        }
    }

    fn on_coordinator(&mut self, now: Duration, leader: Token) {
        if leader < self.greatest {
            self.send(leader.id, Message::Stale { seen: self.greatest });
            return;
        }
        self.greatest = leader;
        self.role = Role::Follower;
        // No other message extends a follower's deadline, so traffic cannot hide a dead leader.
        self.set_timeout(now, LEADER_TIMEOUT);
    }

    fn start_election(&mut self, now: Duration) {
        if self.higher.is_empty() {
            self.start_new_epoch(now);
            return;
        }
        for &to in &self.higher {
            self.outbox.push(Outgoing { to, message: Message::Election });
        }
        self.role = Role::AwaitingOk;
        self.set_timeout(now, ANSWER_TIMEOUT);
    }

    fn start_new_epoch(&mut self, now: Duration) {
        self.greatest = Token { epoch: self.greatest.epoch.strict_add(1), id: self.id };
        self.epoch_to_save = Some(self.greatest.epoch);
        self.role = Role::SavingEpoch;
        self.set_timeout(now, COORDINATOR_TIMEOUT);
    }

    /// Becomes or remains the leader, and sends a heartbeat.
    fn lead(&mut self, now: Duration) {
        let message = Message::Coordinator { epoch: self.greatest.epoch };
        for &to in &self.lower {
            self.outbox.push(Outgoing { to, message });
        }
        self.role = Role::Leader;
        self.set_timeout(now, HEARTBEAT_INTERVAL);
    }

    fn send(&mut self, to: NodeId, message: Message) {
        self.outbox.push(Outgoing { to, message });
    }

    fn set_timeout(&mut self, now: Duration, delays: u32) {
        self.deadline = now.saturating_add(self.max_delay * delays);
    }
}
