//! A real service on a free port, with blocking methods for the tests.

use std::time::Duration;

use raft_cluster::service::{Options, Service, StartError, Tls};
use raft_cluster::{Index, Machine, NodeId};
use tempfile::TempDir;
use tokio::runtime::Builder;

use crate::net::{TIMEOUT, wait_until};

/// Answers each command with its length.
pub(crate) struct Lengths;

impl Machine for Lengths {
    type Answer = usize;

    fn apply(&mut self, _: Index, command: &[u8]) -> usize {
        command.len()
    }

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8]) {}
}

#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) service: Service<Lengths>,
    pub(crate) address: String,
    _folder: TempDir,
}

impl Peer {
    /// Starts the only founder of a cluster, and waits until it leads.
    pub(crate) fn founder(id: NodeId, tls: Option<Tls>) -> Self {
        let peer = Self::start(id, tls, &[id]).unwrap();
        block_on(peer.service.caught_up()).unwrap();
        peer
    }

    /// Starts a node that waits to be added to a cluster.
    pub(crate) fn joining(id: NodeId, tls: Option<Tls>) -> Self {
        Self::start(id, tls, &[]).unwrap()
    }

    pub(crate) fn start(
        id: NodeId,
        tls: Option<Tls>,
        founders: &[NodeId],
    ) -> Result<Self, StartError> {
        let folder = TempDir::new().unwrap();
        let mut options = Options::new(id, folder.path(), ([127, 0, 0, 1], 0).into());
        // Founders cannot be dialed, because their ports are not known yet. They still reach the
        // members that they add, and get the replies.
        options.founders = founders.iter().map(|id| (*id, "127.0.0.1:1".into())).collect();
        // A long timeout keeps a founder in office while it sends a large command.
        options.raft.election = Duration::from_secs(2);
        options.request_timeout = TIMEOUT;
        options.info = format!("this is node {id}");
        options.tls = tls;
        let service = Service::start(options, Lengths)?;
        Ok(Self { address: service.local_addr().to_string(), service, _folder: folder })
    }

    /// Adds a member, which makes this node dial it.
    pub(crate) fn dial(&self, id: NodeId, address: &str) {
        block_on(self.service.add_member(id, address)).unwrap();
    }

    /// Adds a member, and waits until it votes. From then on every write crosses the network.
    pub(crate) fn add(&self, id: NodeId, address: &str) {
        self.dial(id, address);
        wait_until("the new member votes", || self.service.status().unwrap().members.is_voter(id));
    }

    pub(crate) fn write(&self, command: &[u8]) {
        assert_eq!(block_on(self.service.propose(command)), Ok(command.len()));
    }

    pub(crate) fn connection_error(&self, id: NodeId) -> Option<String> {
        let member = self.service.members().into_iter().find(|member| member.id == id);
        member.expect("it is a member").connection_error
    }

    /// Waits until connecting to a member has failed with an error that contains this text.
    pub(crate) fn wait_for_error(&self, id: NodeId, expected: &str) {
        wait_until(expected, || {
            self.connection_error(id).is_some_and(|error| error.contains(expected))
        });
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    Builder::new_current_thread().enable_time().build().unwrap().block_on(future)
}
