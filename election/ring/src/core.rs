//! Ring election (Chang and Roberts) as a state machine, without a clock, disk or network.
//!
//! A node that wants to lead sends a *claim* around the ring. A node forwards a claim only if it is
//! greater than every claim that the node has seen. So no claim circles the ring twice, and only
//! the highest node gets its own claim back. That node saves its epoch before it leads, so it never
//! uses a fencing token twice, even after a restart.

use std::collections::BTreeSet;
use std::time::Duration;

/// How long a node waits for `Ack`, in multiples of `max_delay`: one round trip plus a margin.
const ACK_TIMEOUT_DELAYS: u32 = 3;
/// How long a node waits for the next claim before it starts an election, in laps of the ring.
const LEADER_TIMEOUT_LAPS: u32 = 3;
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
    /// An epoch is a counter. To start an election, a node adds one to the greatest it has seen.
    pub epoch: u64,
    /// This is the id of the leader or candidate. It breaks the tie if two have the same epoch.
    pub id: NodeId,
}

/// A claim to leadership travels around the ring. Claims are compared field by field, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Claim {
    /// The owner of the claim leads, or wants to lead, under this token.
    pub token: Token,
    /// This is `false` during the election and `true` once the owner has won.
    pub elected: bool,
    /// The owner repeats its claim as a heartbeat, each time with a greater sequence number.
    pub sequence: u64,
}

/// A message from one node to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Message {
    /// Passes a claim to the next running node.
    Claim(Claim),
    /// Tells the previous node that its claim has arrived.
    Ack,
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
    /// All other nodes in ring order, starting with the next one.
    successors: Vec<NodeId>,
    max_delay: Duration,
    /// The greatest claim seen so far. It is our own while we are a candidate or the leader.
    greatest: Claim,
    /// When to repeat our own claim, or to give up on another node's and start an election.
    claim_deadline: Duration,
    pending_ack: Option<PendingAck>,
    last_won_epoch: u64,
    epoch_to_save: Option<u64>,
    outbox: Vec<Outgoing>,
}

/// A claim has been sent to `successors[successor]`, which has not acknowledged it yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct PendingAck {
    successor: usize,
    deadline: Duration,
}

impl Core {
    /// Creates node `id` of `ring`, which starts an election on its first tick.
    ///
    /// `ring` lists the ids of all nodes in ring order, and must be the same on every node.
    /// `max_delay` is the longest time that a message may take, including the time to handle it.
    /// `saved_epoch` is the last epoch that this node saved, or 0 on its first start.
    ///
    /// # Panics
    ///
    /// - If `ring` does not contain `id`, or contains any id twice.
    /// - If `max_delay` is less than a millisecond, which tokio's timers cannot measure.
    /// - If `saved_epoch` is `u64::MAX`, because there is no greater epoch to lead in.
    pub fn new(
        id: NodeId,
        ring: impl IntoIterator<Item = NodeId>,
        max_delay: Duration,
        saved_epoch: u64,
    ) -> Self {
        assert!(max_delay >= Duration::from_millis(1), "use a `max_delay` of at least 1 ms");
        assert!(saved_epoch < u64::MAX, "restore the saved epoch, because u64::MAX is corrupt");

        let mut successors: Vec<_> = ring.into_iter().collect();
        let distinct: BTreeSet<_> = successors.iter().collect();
        assert!(distinct.len() == successors.len(), "list each node in the ring only once");
        let Some(position) = successors.iter().position(|&node| node == id) else {
            panic!("list every node in the ring, including node {id}");
        };
        successors.rotate_left(position);
        successors.retain(|&node| node != id);

        Self {
            id,
            successors,
            max_delay,
            greatest: Claim::candidate(saved_epoch + 1, id),
            claim_deadline: Duration::ZERO,
            pending_ack: None,
            last_won_epoch: saved_epoch,
            epoch_to_save: None,
            outbox: Vec::new(),
        }
    }

    /// Handles the [`deadline`](Self::deadline) if it has passed.
    pub fn tick(&mut self, now: Duration) {
        if let Some(pending) = self.pending_ack
            && pending.deadline <= now
        {
            // That successor seems to be down, so skip it.
            self.pending_ack = Some(self.expect_ack(now, pending.successor + 1));
            self.forward(now);
        }

        if self.claim_deadline <= now {
            if self.owns_greatest_claim() {
                self.send_own_claim(now);
            } else {
                self.become_candidate(now, self.greatest.token.epoch.strict_add(1));
            }
        }
    }

    /// Handles a message from another node. Messages from outside the ring are ignored.
    pub fn receive(&mut self, now: Duration, from: NodeId, message: Message) {
        if !self.successors.contains(&from) || self.outbox.len() >= OUTBOX_CAPACITY {
            return;
        }
        match message {
            Message::Claim(claim) => self.on_claim(now, from, claim),
            Message::Ack => self.on_ack(from),
        }
    }

    /// Reports that our token was rejected in favor of `seen`.
    ///
    /// A leader steps down and starts an election, in which it can win a greater token.
    pub fn token_rejected(&mut self, now: Duration, seen: Token) {
        if self.owns_greatest_claim() && seen > self.greatest.token {
            self.become_candidate(now, seen.epoch.strict_add(1));
        }
    }

    /// Reports that an epoch from [`take_epoch_to_save`](Self::take_epoch_to_save) is on disk.
    pub fn epoch_saved(&mut self, now: Duration, epoch: u64) {
        if self.owns_greatest_claim() && self.greatest.token.epoch == epoch {
            self.greatest.elected = true;
            self.send_own_claim(now);
        }
    }

    /// Returns the time at which [`tick`](Self::tick) should be called next.
    pub fn deadline(&self) -> Duration {
        match self.pending_ack {
            Some(pending) => pending.deadline.min(self.claim_deadline),
            None => self.claim_deadline,
        }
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
        self.greatest.elected.then_some(self.greatest.token)
    }

    fn on_claim(&mut self, now: Duration, from: NodeId, claim: Claim) {
        self.outbox.push(Outgoing { to: from, message: Message::Ack });

        if self.owns_greatest_claim() && claim.token == self.greatest.token {
            self.complete_lap();
            return;
        }
        if claim <= self.greatest {
            return;
        }

        if claim.token.id < self.id {
            // Our own claim replaces that of a lower node.
            self.become_candidate(now, claim.token.epoch);
        } else {
            self.greatest = claim;
            self.claim_deadline = now.saturating_add(self.lap_time() * LEADER_TIMEOUT_LAPS);
            self.forward(now);
        }
    }

    fn on_ack(&mut self, from: NodeId) {
        if self.pending_ack.is_some_and(|pending| self.successors[pending.successor] == from) {
            self.pending_ack = None;
        }
    }

    fn become_candidate(&mut self, now: Duration, epoch: u64) {
        self.greatest = Claim::candidate(epoch, self.id);
        self.send_own_claim(now);
    }

    fn send_own_claim(&mut self, now: Duration) {
        self.greatest.sequence += 1;
        self.claim_deadline = now.saturating_add(self.lap_time());
        self.forward(now);
    }

    /// Sends the greatest claim to the first successor that has not been skipped.
    fn forward(&mut self, now: Duration) {
        // A pending acknowledgment keeps its deadline. If each new claim extended it, frequent
        // claims would keep us from ever skipping a dead successor.
        let pending = self.pending_ack.unwrap_or(self.expect_ack(now, 0));

        if let Some(&to) = self.successors.get(pending.successor) {
            self.pending_ack = Some(pending);
            self.outbox.push(Outgoing { to, message: Message::Claim(self.greatest) });
        } else {
            // Every other node has been skipped, so the claim is back where it started.
            self.pending_ack = None;
            self.complete_lap();
        }
    }

    /// Handles a claim that has circled the ring. If it is ours, no higher node is running, so we
    /// have won and ask the driver to save the epoch.
    fn complete_lap(&mut self) {
        let epoch = self.greatest.token.epoch;
        // Heartbeats complete laps too, but each epoch is saved only once.
        if self.owns_greatest_claim() && epoch > self.last_won_epoch {
            self.last_won_epoch = epoch;
            self.epoch_to_save = Some(epoch);
        }
    }

    fn owns_greatest_claim(&self) -> bool {
        self.greatest.token.id == self.id
    }

    fn expect_ack(&self, now: Duration, successor: usize) -> PendingAck {
        PendingAck { successor, deadline: now.saturating_add(self.ack_timeout()) }
    }

    fn ack_timeout(&self) -> Duration {
        self.max_delay * ACK_TIMEOUT_DELAYS
    }

    /// The longest that a lap can take, which is when every hop times out.
    fn lap_time(&self) -> Duration {
        let ring_size = self.successors.len() as u32 + 1;
        self.ack_timeout() * ring_size
    }
}

impl Claim {
    fn candidate(epoch: u64, id: NodeId) -> Self {
        Self { token: Token { epoch, id }, elected: false, sequence: 0 }
    }
}
