//! The settings of one node of a service.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use super::directory::is_valid_member;
use super::error::StartError;
use crate::config::{Config, ConfigError};
use crate::identity::random_id;
use crate::net::{MAX_PAYLOAD_BYTES, Tls};
use crate::types::{Index, NodeId};

const MAX_INFO_BYTES: usize = 1024;

/// The settings of one node. Create them with [`Options::new`], then change fields.
pub struct Options {
    /// The node's data folder, which is created if it does not exist.
    pub folder: PathBuf,
    /// The address on which the node accepts connections from its peers.
    pub listen: SocketAddr,
    /// The ID and `host:port` of each node that founds the cluster. All founders need the same list,
    /// and the cluster starts once they have all been running together. Later a majority is enough.
    /// Leave it empty on a node that will be [added](super::Service::add_member) later.
    pub founders: BTreeMap<NodeId, String>,
    /// A [snapshot](crate::Machine::snapshot) to found the cluster with, such as a backup. All
    /// founders need the same one, and an empty folder.
    pub initial_snapshot: Option<Vec<u8>>,
    /// Raft's timeouts and limits. The election timeout defaults to 500 ms here. `uncommitted`,
    /// `batch` and `chunk` can be at most 64 MiB, which is what the network carries in one message.
    pub raft: Config,
    /// How long a request may wait in total, including retries. The default is 5 seconds.
    pub request_timeout: Duration,
    /// This node's certificate, which needs the crate's `tls` feature. Either all nodes have one, or
    /// none has. Without it, use a network that only trusted hosts can reach.
    pub tls: Option<Tls>,
    /// Up to 1,024 bytes that peers see as [`Member::info`](super::Member::info), such as a URL.
    pub info: String,
    /// The indexes of commands that are not passed to `apply`, to get past one that panics. Use the
    /// same set on every node, including nodes that join later, or their states will diverge.
    pub skip_commands: BTreeSet<Index>,
    /// Receives the requests of [`call_leader`](super::Service::call_leader) on the leader.
    pub calls: Option<mpsc::Sender<Call>>,
    /// Called with the duration of each write to the log, including its fsync.
    pub on_disk_write: Option<Box<dyn Fn(Duration) + Send>>,
}

/// A request from [`call_leader`](super::Service::call_leader). If you drop it without a response,
/// the caller tries again.
#[derive(Debug)]
pub struct Call {
    pub request: Vec<u8>,
    pub(super) response: oneshot::Sender<Vec<u8>>,
}

impl Call {
    /// Sends the response to the caller.
    pub fn respond(self, response: Vec<u8>) {
        // The caller may have given up.
        let _ = self.response.send(response);
    }
}

impl Options {
    /// Returns the default settings for a node that waits to be added to a cluster.
    ///
    /// # Panics
    ///
    /// If `id` is 0.
    pub fn new(id: NodeId, folder: impl Into<PathBuf>, listen: SocketAddr) -> Self {
        let mut raft = Config::joining(id).expect("node IDs start at 1");
        raft.election = Duration::from_millis(500);
        raft.heartbeat = Duration::from_millis(125);
        raft.announce_commits = true;
        raft.seed = random_id();
        Self {
            folder: folder.into(),
            listen,
            founders: BTreeMap::new(),
            initial_snapshot: None,
            raft,
            request_timeout: Duration::from_secs(5),
            tls: None,
            info: String::new(),
            skip_commands: BTreeSet::new(),
            calls: None,
            on_disk_write: None,
        }
    }

    pub(super) fn check(&self) -> Result<(), StartError> {
        self.raft.check()?;
        let Config { uncommitted, batch, chunk, .. } = self.raft;
        for (name, bytes) in [("uncommitted", uncommitted), ("batch", batch), ("chunk", chunk)] {
            if bytes > MAX_PAYLOAD_BYTES {
                return Err(StartError::Options(format!(
                    "`raft.{name}` is {bytes} bytes, which is more than the network can carry in \
                     one message; set it to at most {} MiB",
                    MAX_PAYLOAD_BYTES >> 20
                )));
            }
        }
        if self.info.len() > MAX_INFO_BYTES {
            return Err(StartError::Options("`info` has more than 1,024 bytes; shorten it".into()));
        }
        let id = self.raft.id;
        if self.tls.as_ref().is_some_and(|tls| !tls.is_for(id)) {
            return Err(StartError::Options(format!(
                "the certificate is not for this node; use one for the DNS name node-{id}"
            )));
        }
        for (id, address) in &self.founders {
            if !is_valid_member(*id, address) {
                return Err(StartError::Options(format!(
                    "founder {id}={address} needs an ID above 0 and an address of the form host:port"
                )));
            }
        }
        if self.founders.is_empty() && self.initial_snapshot.is_some() {
            return Err(ConfigError::NoFounders.into());
        }
        if !self.founders.is_empty() && !self.founders.contains_key(&self.raft.id) {
            return Err(ConfigError::NotAFounder(self.raft.id).into());
        }
        Ok(())
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options")
            .field("folder", &self.folder)
            .field("listen", &self.listen)
            .field("founders", &self.founders)
            .field("raft", &self.raft)
            .finish_non_exhaustive()
    }
}
