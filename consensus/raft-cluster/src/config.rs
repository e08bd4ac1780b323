//! A node's ID, timeouts and limits.

use std::sync::Arc;
use std::time::Duration;

use crate::membership::Membership;
use crate::types::NodeId;

/// A node's settings. Create them with [`Config::new`], then change fields. They are validated when
/// the node starts.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Config {
    pub(crate) id: NodeId,
    /// The membership of an empty log. It is ignored once the log contains one.
    pub(crate) founders: Arc<Membership>,
    /// The election timeout. A follower starts an election if it hears no leader for a random time
    /// between this and twice this (section 5.2). A leader steps down if it hears no majority for
    /// this long (dissertation, 6.2).
    pub election: Duration,
    /// The interval between a leader's heartbeats.
    pub heartbeat: Duration,
    /// The limit on the bytes of entries in one message. A single larger entry is still sent.
    pub batch: usize,
    /// The limit on the bytes of a snapshot in one message.
    pub chunk: usize,
    /// A leader rejects commands while this many bytes of entries are uncommitted, and always
    /// rejects a larger command.
    pub uncommitted: usize,
    /// A snapshot is taken when the log contains this many bytes of applied entries. Half of them
    /// are kept, for peers that are slightly behind.
    pub snapshot_after: usize,
    /// Whether a leader tells its followers of a commit at once, instead of with its next message.
    /// This costs extra messages, and pays off if clients wait for followers to apply entries.
    pub announce_commits: bool,
    /// The seed for the random election timeouts.
    pub seed: u64,
    /// A candidate raises its term by a random number from 1 to this. Raft only needs terms to grow.
    pub(crate) max_term_step: u64,
}

/// Longer timeouts could overflow when they are added up.
const MAX_ELECTION_TIMEOUT: Duration = Duration::from_hours(24);

/// Why a configuration is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    #[error("0 is not a valid node ID; IDs start at 1")]
    ZeroId,
    #[error("there are no founders; list them, or let this node join an existing cluster")]
    NoFounders,
    #[error("node {0} is listed twice; give each node its own ID")]
    DuplicateFounder(NodeId),
    #[error("node {0} is not among the founders; add it to them, or let it join")]
    NotAFounder(NodeId),
    #[error(
        "the heartbeat interval is {heartbeat:?} and the election timeout {election:?}; the timeout must be at least two heartbeats and at most a day, and a heartbeat at least a microsecond"
    )]
    InvalidTimeouts { heartbeat: Duration, election: Duration },
    #[error("`batch` or `chunk` is 0, so nothing could be sent; use at least 1")]
    ZeroLimit,
}

impl Config {
    /// Returns the settings for a founder of a new cluster, with timeouts for a local network.
    ///
    /// # Errors
    ///
    /// If `founders` is empty, does not contain `id`, or contains 0 or a duplicate.
    pub fn new(
        id: NodeId,
        founders: impl IntoIterator<Item = NodeId>,
    ) -> Result<Self, ConfigError> {
        let mut all = Membership::default();
        for founder in founders {
            if founder == 0 {
                return Err(ConfigError::ZeroId);
            }
            if !all.voters.insert(founder) {
                return Err(ConfigError::DuplicateFounder(founder));
            }
        }
        if all.voters.is_empty() {
            return Err(ConfigError::NoFounders);
        }
        if !all.voters.contains(&id) {
            return Err(ConfigError::NotAFounder(id));
        }
        Ok(Self { founders: Arc::new(all), ..Self::joining(id)? })
    }

    /// Returns the settings for a node that waits until a running cluster adds it.
    ///
    /// # Errors
    ///
    /// If `id` is 0.
    pub fn joining(id: NodeId) -> Result<Self, ConfigError> {
        if id == 0 {
            return Err(ConfigError::ZeroId);
        }
        Ok(Self {
            id,
            founders: Arc::default(),
            election: Duration::from_millis(150),
            heartbeat: Duration::from_millis(50),
            batch: 1 << 20,
            chunk: 1 << 20,
            uncommitted: 64 << 20,
            snapshot_after: 64 << 20,
            announce_commits: false,
            seed: id,
            max_term_step: 1,
        })
    }

    /// Returns the node's ID.
    pub fn id(&self) -> NodeId {
        self.id
    }

    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        let Self { heartbeat, election, .. } = *self;
        if heartbeat < Duration::from_micros(1)
            || election / 2 < heartbeat
            || election > MAX_ELECTION_TIMEOUT
        {
            return Err(ConfigError::InvalidTimeouts { heartbeat, election });
        }
        if self.batch == 0 || self.chunk == 0 { Err(ConfigError::ZeroLimit) } else { Ok(()) }
    }
}
