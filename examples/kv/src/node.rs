//! Connects the store to Raft: writes become log entries, and reads wait until they are safe.
//!
//! One thread applies the committed commands to its own [`Store`], and publishes a clone after each
//! of them on a channel that keeps only the latest value (`tokio::sync::watch`). That channel is all
//! that the rest of the program shares with the thread. A read takes the latest clone, and a client
//! that has subscribed to changes of keys, which etcd calls a *watch*, waits for the next one.

use std::sync::Arc;
use std::time::Duration;

use metrics::Metrics;
use prost::Message as _;
use raft_cluster::service::{self, Service};
use raft_cluster::{Frozen, Index, Machine};
use shutdown::Shutdown;
use tokio::select;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;

use crate::auth::User;
use crate::error::Error;
use crate::proto::etcd::{ResponseHeader, TxnResponse};
use crate::proto::internal::Command;
use crate::proto::internal::command::Operation;
use crate::store::Store;

/// The largest write, as in etcd.
const MAX_COMMAND_BYTES: usize = 1536 << 10;

/// The state machine that Raft replicates.
pub(crate) struct Replica {
    store: Store,
    published: watch::Sender<Arc<Store>>,
}

/// The result of a command that succeeded.
pub(crate) struct Applied {
    pub(crate) revision: i64,
    pub(crate) txn: Option<TxnResponse>,
}

impl Replica {
    pub(crate) fn new() -> Self {
        Self { store: Store::new(), published: watch::Sender::new(Arc::new(Store::new())) }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<Store>> {
        self.published.subscribe()
    }

    pub(crate) fn into_store(self) -> Store {
        self.store
    }

    fn publish(&self) {
        self.published.send_replace(Arc::new(self.store.clone()));
    }
}

impl Machine for Replica {
    type Answer = Result<Applied, Error>;

    fn apply(&mut self, _: Index, command: &[u8]) -> Self::Answer {
        // Skipping a command that other nodes apply would let the stores diverge silently.
        let operation = Command::decode(command).ok().and_then(|command| command.operation);
        let operation = operation.expect("the log has a command from another version of kv");
        let txn = self.store.apply(&operation)?;
        self.publish();
        Ok(Applied { revision: self.store.revision(), txn })
    }

    fn snapshot(&self) -> Vec<u8> {
        let encode = self.freeze();
        encode()
    }

    /// Only the clone is made on the applying thread. The closure runs on another one.
    fn freeze(&self) -> Frozen {
        let store = self.store.clone();
        Box::new(move || {
            let mut bytes = Vec::new();
            for piece in store.encode() {
                bytes.extend_from_slice(&piece);
            }
            bytes
        })
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.store = Store::decode(snapshot).expect("the snapshot cannot be read");
        self.publish();
    }
}

/// What all requests on this node share.
pub(crate) struct Node {
    /// This node's part of the Raft cluster, which applies committed commands to the [`Replica`].
    pub(crate) raft: Service<Replica>,
    /// Receives a clone of the store whenever the [`Replica`] has changed it.
    pub(crate) stores: watch::Receiver<Arc<Store>>,
    /// The URL at which clients reach this node, as shown in the list of members.
    pub(crate) client_url: String,
    /// The only user who can log in, or `None` if clients need no authentication.
    pub(crate) user: Option<User>,
    /// The size of the live data at which [`Self::check_quota`] starts to fail.
    pub(crate) quota_bytes: usize,
    /// A node that has had no leader for this long is probably cut off from the others.
    pub(crate) cut_off_after: Duration,
    /// Limits the number of watches that clients have open. Each holds one permit.
    pub(crate) watches: Semaphore,
    /// Limits the number of backups that are being sent. Each holds one permit.
    pub(crate) backups: Arc<Semaphore>,
    /// The measurements that `/metrics` reports.
    pub(crate) metrics: Metrics,
    /// Tells client connections and streams that the node is stopping.
    pub(crate) shutdown: Shutdown,
}

impl Node {
    /// Replicates a command through the leader, and waits until this node has applied it.
    pub(crate) async fn write(&self, operation: Operation) -> Result<Applied, Error> {
        let command = Command { operation: Some(operation) }.encode_to_vec();
        if command.len() > MAX_COMMAND_BYTES {
            return Err(Error::RequestTooLarge);
        }
        match self.raft.propose(&command).await {
            Ok(answer) => answer,
            // No leader accepted the command, so it is safe to send it again. `NotProposed` has the
            // status code after which etcd's Go client retries a write, and `NoLeader` does not.
            Err(service::Error::NoLeader) => Err(Error::NotProposed),
            Err(error) => Err(error.into()),
        }
    }

    /// Returns a store that has every write that was acknowledged before this call, on any node.
    pub(crate) async fn read(&self) -> Result<Arc<Store>, Error> {
        self.raft.read_barrier().await?;
        Ok(self.store())
    }

    /// Returns this node's store, which may lag behind.
    ///
    /// A node that has just started does not know how much of its log is committed, so its store is
    /// old or even empty. It must hear from a leader once before it shows anything.
    pub(crate) async fn read_local(&self) -> Result<Arc<Store>, Error> {
        if self.raft.has_caught_up() { Ok(self.store()) } else { self.read().await }
    }

    /// Returns whatever this node has applied so far.
    pub(crate) fn store(&self) -> Arc<Store> {
        Arc::clone(&self.stores.borrow())
    }

    /// Fails with [`Error::NoSpace`] if the live data has reached this node's quota.
    ///
    /// The quota is checked before a command is proposed and not when it is applied, because it is a
    /// setting of one node. Writes that are in flight can therefore exceed it a little.
    pub(crate) fn check_quota(&self) -> Result<(), Error> {
        if self.store().live_bytes() < self.quota_bytes { Ok(()) } else { Err(Error::NoSpace) }
    }

    pub(crate) fn header(&self, revision: i64) -> ResponseHeader {
        ResponseHeader {
            cluster_id: self.raft.cluster_id(),
            member_id: self.raft.id(),
            revision,
            raft_term: self.raft.leadership().borrow().term,
        }
    }

    /// Returns whether this node currently knows of a leader.
    pub(crate) fn has_leader(&self) -> bool {
        self.raft.leadership().borrow().leader.is_some()
    }

    /// Waits until a client's stream must end, so that the client moves to another node.
    ///
    /// A watch on a node that is cut off would otherwise stay silent, which looks as if nothing had
    /// changed. Clients ask for this check with the metadata `hasleader`.
    pub(crate) async fn stream_interrupted(&self, requires_leader: bool) -> Error {
        select! {
            () = self.shutdown.stopped() => Error::Stopped,
            () = self.cut_off(), if requires_leader => Error::NoLeader,
        }
    }

    /// Returns once the node has had no leader for `cut_off_after`.
    async fn cut_off(&self) {
        let mut leadership = self.raft.leadership();
        while leadership.wait_for(|now| now.leader.is_none()).await.is_ok() {
            let elected = leadership.wait_for(|now| now.leader.is_some());
            if timeout(self.cut_off_after, elected).await.is_err() {
                return;
            }
        }
    }
}
