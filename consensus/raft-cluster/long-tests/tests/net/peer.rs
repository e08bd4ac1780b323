//! One end of the network, with a stand-in for the Raft node that records all requests.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use parking_lot::Mutex;
use raft_cluster::message::{Answer, AppendRequest, Ballot, VoteRequest};
use raft_cluster::net::{Bound, Local, Options, Tcp, Wire};
use raft_cluster::{Answerer, Entry, Network as _, NodeId, Payload, Position, Reply, Request};

use crate::{TIMEOUT, wait_for, wait_until};

pub(crate) const CLUSTER: u64 = 7;

/// Accepts every request, in the sender's term.
#[derive(Default)]
pub(crate) struct FakeNode {
    pub(crate) requests: Mutex<Vec<(NodeId, Request)>>,
    /// While this is `Some`, requests are left unanswered and their callbacks are kept here.
    pub(crate) unanswered: Mutex<Option<Vec<Answerer>>>,
}

impl Local for FakeNode {
    fn serve(&self, from: NodeId, request: Request, answer: Answerer) {
        let reply = Reply { term: request.term(), answer: Answer::Yes };
        self.requests.lock().push((from, request));
        match &mut *self.unanswered.lock() {
            Some(unanswered) => unanswered.push(answer),
            None => answer.answer(reply),
        }
    }
}

pub(crate) struct Peer {
    pub(crate) node: Arc<FakeNode>,
    pub(crate) wire: Arc<Wire>,
    pub(crate) address: String,
    pub(crate) tcp: Tcp,
}

/// Returns the options of a node. The ID of its disk is ten times its own.
pub(crate) fn options(node: NodeId) -> Options {
    let info = format!("this is node {node}");
    Options { info, retry: Duration::from_millis(20), ..Options::new(CLUSTER, node, node * 10) }
}

/// Returns nodes 1 and 2. Node 1 has connected to node 2, and can send it requests.
pub(crate) fn connected_pair() -> [Peer; 2] {
    let [one, two] = [options(1), options(2)].map(Peer::new);
    one.connect(2, &two);
    [one, two]
}

impl Peer {
    pub(crate) fn new(options: Options) -> Self {
        Self::bind(options, "127.0.0.1:0")
    }

    pub(crate) fn bind(options: Options, address: &str) -> Self {
        let node = Arc::new(FakeNode::default());
        let bound = Bound::new(options, address).unwrap();
        let wire = bound.wire();
        let address = bound.local_addr().to_string();
        Self { tcp: bound.serve(&node), node, wire, address }
    }

    /// Dials another peer, and waits until the connection is established.
    pub(crate) fn connect(&self, id: NodeId, other: &Self) {
        self.wire.connect(id, &other.address);
        self.wait_until_connected(id);
    }

    pub(crate) fn is_connected(&self, id: NodeId) -> bool {
        self.wire.peers().get(&id).is_some_and(|(_, error)| error.is_none())
    }

    pub(crate) fn wait_until_connected(&self, id: NodeId) {
        wait_until("a connection is established", || self.is_connected(id));
    }

    pub(crate) fn wait_until_disconnected(&self, id: NodeId) {
        wait_until("a connection is closed", || !self.is_connected(id));
    }

    /// Waits until connecting to a peer has failed with an error that contains this text.
    pub(crate) fn wait_for_error(&self, id: NodeId, expected: &str) {
        wait_until(expected, || {
            let (_, error) = &self.wire.peers()[&id];
            error.as_ref().is_some_and(|error| error.contains(expected))
        });
    }

    /// Returns whether any incoming connection is open, with or without a greeting.
    pub(crate) fn has_incoming(&self) -> bool {
        self.wire.incoming_connections() != (0, 0)
    }

    pub(crate) fn wait_until_no_incoming(&self) {
        wait_until("all incoming connections are closed", || !self.has_incoming());
    }

    /// Sends a request. The channel receives the reply, or `None` if there will be none.
    pub(crate) fn send(&self, to: NodeId, request: Request) -> Receiver<Option<Reply>> {
        let (sender, receiver) = sync_channel(1);
        self.wire.ask(to, request, Answerer::new(move |reply| _ = sender.send(reply)));
        receiver
    }

    /// Sends a request, and waits for the reply or for its loss.
    pub(crate) fn call(&self, to: NodeId, request: Request) -> Option<Reply> {
        self.send(to, request).recv_timeout(TIMEOUT).unwrap()
    }

    /// Repeats a request until it is answered, because a new connection may be replaced once more.
    pub(crate) fn assert_can_reach(&self, to: NodeId) {
        wait_for("a reply", || self.call(to, vote(1)));
    }

    /// Leaves all further incoming requests unanswered.
    pub(crate) fn stop_answering(&self) {
        *self.node.unanswered.lock() = Some(Vec::new());
    }

    pub(crate) fn requests_received(&self) -> usize {
        self.node.requests.lock().len()
    }
}

pub(crate) fn vote(term: u64) -> Request {
    Request::Vote(VoteRequest { term, last: Position::default(), ballot: Ballot::Real })
}

/// Returns a request with one command of this size, in which every byte is 1.
pub(crate) fn append(bytes: usize) -> Request {
    let entries = vec![Entry { term: 1, payload: Payload::Command(vec![1; bytes].into()) }];
    Request::Append(AppendRequest { term: 1, previous: Position::default(), entries, commit: 0 })
}
