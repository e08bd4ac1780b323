//! The roles of a node (section 5.1), each with the state that only that role needs.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::config::Config;
use crate::message::{Asked, Ballot, Context};
use crate::snapshot::Snapshot;
use crate::types::{Index, NodeId, Position, Term};

/// A message may always contain this many bytes of entries or of a snapshot.
const MIN_MESSAGE_BYTES: usize = 16 << 10;
/// The longest wait for an answer, as a multiple of the election timeout.
const MAX_BACKOFF: u32 = 8;

/// A node's role.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum RoleName {
    /// It has no vote: it is still catching up, or is not a member.
    Learner,
    Follower,
    Candidate,
    Leader,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Role {
    Follower {
        leader: Option<NodeId>,
        /// Until this time it refuses to vote against its leader (dissertation, 4.2.3).
        loyal_until: Duration,
        incoming: IncomingSnapshot,
    },
    Candidate {
        ballot: Ballot,
        /// The other nodes' answers. Its own vote counts only once it is on the disk.
        votes: BTreeMap<NodeId, bool>,
        /// The nodes that have been asked, and when each may be asked again.
        asked: BTreeMap<NodeId, Duration>,
    },
    Leader(Leader),
}

/// The part of a leader's snapshot that has arrived.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(super) struct IncomingSnapshot {
    /// The sender's term. Another leader may serialize the same state differently.
    pub(super) term: Term,
    pub(super) last: Position,
    pub(super) bytes: Vec<u8>,
}

/// A snapshot that a leader sends to a peer, piece by piece.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct OutgoingSnapshot {
    pub(super) snapshot: Snapshot,
    /// How many bytes of it have arrived.
    pub(super) offset: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Leader {
    pub(super) peers: BTreeMap<NodeId, Peer>,
    /// The index of its first entry. It knows the commit index only once that entry is committed.
    pub(super) first: Index,
    /// Counts rounds of heartbeats. Each read begins one, and an answer confirms all earlier reads.
    pub(super) round: u64,
    pub(super) handover: Option<Handover>,
    /// When its disk was last idle, or finished a write.
    pub(super) wrote_at: Duration,
}

/// A leadership transfer in progress (dissertation, 3.10).
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Handover {
    pub(super) to: NodeId,
    /// Whether `TimeoutNow` has been sent, which happens once the successor has the whole log.
    pub(super) is_sent: bool,
    /// When the transfer is abandoned.
    pub(super) ends_at: Duration,
}

/// What a leader knows about one peer.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Peer {
    /// The peer has durably stored the leader's log up to this index. Reordered answers never
    /// lower it.
    pub(super) matched: Index,
    /// The next entry to send.
    pub(super) next: Index,
    /// The snapshot that is being sent because the peer lacks compacted entries.
    pub(super) outgoing: Option<OutgoingSnapshot>,
    /// The peer knows that the log is committed up to this index.
    pub(super) known_commit: Index,
    /// When the heartbeat in flight counts as lost, or zero if it has been answered.
    pub(super) beats_after: Duration,
    /// The same for the one other message that may be in flight. Entries that arrive meanwhile go
    /// into the next message together.
    pub(super) sends_after: Duration,
    pub(super) pace: Pace,
    pub(super) sent_round: u64,
    pub(super) confirmed_round: u64,
    /// When the latest message that it answered was sent. It still followed this leader then.
    pub(super) heard_at: Duration,
    /// The index of the entry that removes it from the cluster.
    pub(super) removed_at: Option<Index>,
}

/// Adapts messages to the speed of the link to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Pace {
    /// How long to wait for the next answer.
    pub(super) timeout: Duration,
    /// The limit on one message. On a slow link, a large message would delay the heartbeats.
    pub(super) max_bytes: usize,
}

impl Role {
    pub(super) fn follower(now: Duration) -> Self {
        Self::Follower { leader: None, loyal_until: now, incoming: IncomingSnapshot::default() }
    }

    /// Returns a leader's peers. Other roles have none.
    pub(super) fn peers(&self) -> impl Iterator<Item = &Peer> {
        let leader = if let Self::Leader(leader) = self { Some(leader) } else { None };
        leader.into_iter().flat_map(|leader| leader.peers.values())
    }

    pub(super) fn peer_mut(&mut self, id: NodeId) -> Option<&mut Peer> {
        if let Self::Leader(leader) = self { leader.peers.get_mut(&id) } else { None }
    }
}

impl Peer {
    pub(super) fn new(config: &Config, next: Index, now: Duration) -> Self {
        Self {
            matched: 0,
            next,
            outgoing: None,
            known_commit: 0,
            beats_after: Duration::ZERO,
            sends_after: Duration::ZERO,
            pace: Pace { timeout: config.election, max_bytes: MIN_MESSAGE_BYTES },
            sent_round: 0,
            confirmed_round: 0,
            heard_at: now,
            removed_at: None,
        }
    }

    /// Notes that entries or a snapshot piece are being sent, and returns when they count as lost.
    pub(super) fn begin_send(&mut self, config: &Config, now: Duration) -> Duration {
        self.sends_after = now.saturating_add(self.pace.timeout);
        // If this message times out, it may only have been slow, so the next one waits longer.
        self.pace.timeout = (2 * self.pace.timeout).min(MAX_BACKOFF * config.election);
        self.sends_after
    }

    /// Returns the timer of the message in flight, if `context` belongs to that message. A late answer
    /// to an earlier message must not reset it, or one more message would stay in flight forever.
    pub(super) fn timer_of(&mut self, context: Context) -> Option<&mut Duration> {
        let timer = match context.asked {
            Asked::Append { length: 0, .. } => &mut self.beats_after,
            _ => &mut self.sends_after,
        };
        (*timer == context.lost_at).then_some(timer)
    }

    /// Allows the next message after an answer, and adjusts the pace.
    pub(super) fn answered(&mut self, config: &Config, now: Duration, context: Context) {
        let round_trip = now.saturating_sub(context.sent_at);
        let is_heartbeat = matches!(context.asked, Asked::Append { length: 0, .. });
        // A slow heartbeat has probably waited behind a large message.
        if is_heartbeat && round_trip > config.election / 2 {
            self.pace.max_bytes = (self.pace.max_bytes / 2).max(MIN_MESSAGE_BYTES);
        }
        let Some(timer) = self.timer_of(context) else { return };
        *timer = Duration::ZERO;
        if !is_heartbeat {
            self.pace.timeout =
                (2 * round_trip).clamp(config.election, MAX_BACKOFF * config.election);
            self.pace.max_bytes = (2 * self.pace.max_bytes).min(config.batch.max(config.chunk));
        }
    }

    /// Returns the last index that the peer will have without another snapshot.
    pub(super) fn will_have(&self) -> Index {
        self.outgoing.as_ref().map_or(self.next - 1, |outgoing| outgoing.snapshot.last.index)
    }

    /// Notes that the peer has stored the leader's log up to `index`.
    pub(super) fn note_stored(&mut self, index: Index) {
        self.matched = self.matched.max(index);
        self.next = self.next.max(self.matched + 1);
        self.outgoing.take_if(|outgoing| outgoing.snapshot.last.index <= self.matched);
    }

    /// Notes that the peer has `bytes` of the snapshot that ends at `last` and has `size` bytes.
    pub(super) fn note_received(&mut self, last: Position, bytes: u64, size: u64) {
        if let Some(OutgoingSnapshot { snapshot, offset }) = &mut self.outgoing
            && snapshot.last == last
        {
            *offset = bytes.min(size);
        }
        if bytes >= size {
            self.note_stored(last.index);
        }
    }
}
