//! A node that writes down what its wire tells it, and its place on the network.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::Duration;

use parking_lot::Mutex;
use raft_cluster::message::{Answer, AppendRequest, Ballot, VoteRequest};
use raft_cluster::net::{Bound, Local, Options, Tcp, Wire};
use raft_cluster::{Answerer, Entry, Network as _, NodeId, Payload, Reply, Request};

use crate::{LIMIT, until};

pub(crate) const CLUSTER: u64 = 7;

#[derive(Default)]
pub(crate) struct Board {
    pub(crate) served: Mutex<Vec<(NodeId, Request)>>,
    /// Who asks waits for an answer, if there is a list.
    pub(crate) held: Mutex<Option<Vec<Answerer>>>,
}

impl Local for Board {
    /// Says yes in the asker's term, to all that are not held.
    fn serve(&self, from: NodeId, request: Request, answer: Answerer) {
        let reply = Reply { term: request.term(), answer: Answer::Yes };
        self.served.lock().push((from, request));
        match &mut *self.held.lock() {
            Some(held) => held.push(answer),
            None => answer.answer(reply),
        }
    }
}

pub(crate) struct Place {
    pub(crate) board: Arc<Board>,
    pub(crate) wire: Arc<Wire>,
    pub(crate) address: String,
    pub(crate) tcp: Tcp,
}

/// Disk number 10 times the name.
pub(crate) fn options(node: NodeId) -> Options {
    let info = format!("node {node} is here");
    Options { info, retry: Duration::from_millis(20), ..Options::new(CLUSTER, node, node * 10) }
}

impl Place {
    pub(crate) fn new(options: Options) -> Self {
        Self::at(options, "127.0.0.1:0")
    }

    pub(crate) fn at(options: Options, address: &str) -> Self {
        let board = Arc::new(Board::default());
        let bound = Bound::new(options, address).expect("the address is free");
        let (wire, address) = (bound.wire(), bound.local_addr().to_string());
        Self { tcp: bound.serve(&board), board, wire, address }
    }

    /// Calls another, and waits until it is connected.
    pub(crate) fn join(&self, peer: NodeId, other: &Self) {
        self.wire.connect(peer, &other.address);
        self.has(peer);
    }

    /// Waits until a peer is connected.
    pub(crate) fn has(&self, peer: NodeId) {
        until("a connection comes", || self.is_up(peer).then_some(()));
    }

    /// Waits until a peer is not connected.
    pub(crate) fn loses(&self, peer: NodeId) {
        until("a connection goes", || (!self.is_up(peer)).then_some(()));
    }

    /// Asks, and gives the place where the answer comes: `None` if none will.
    pub(crate) fn ask(&self, to: NodeId, request: Request) -> Receiver<Option<Reply>> {
        let (says, said) = sync_channel(1);
        self.wire.ask(to, request, Answerer::new(move |reply| _ = says.send(reply)));
        said
    }

    /// Asks, and waits for the answer.
    pub(crate) fn hears(&self, to: NodeId, request: Request) -> Option<Reply> {
        self.ask(to, request).recv_timeout(LIMIT).expect("it is answered, or never will be")
    }

    /// Asks until there is an answer: a link that is up may go down again.
    pub(crate) fn is_answered_by(&self, to: NodeId) {
        until("an answer", || self.hears(to, vote(1)));
    }

    pub(crate) fn is_up(&self, peer: NodeId) -> bool {
        self.wire.peers().get(&peer).is_some_and(|(_, why)| why.is_none())
    }

    /// Waits until the link is down for such a reason.
    pub(crate) fn is_refused_by(&self, peer: NodeId, reason: &str) {
        until(reason, || {
            let (_, why) = &self.wire.peers()[&peer];
            why.as_ref()?.contains(reason).then_some(())
        });
    }

    /// Nobody is connected who has come.
    pub(crate) fn is_alone(&self) {
        until("all leave", || (self.wire.incoming_connections() == (0, 0)).then_some(()));
    }

    pub(crate) fn served(&self) -> usize {
        self.board.served.lock().len()
    }
}

pub(crate) fn vote(term: u64) -> Request {
    Request::Vote(VoteRequest { term, last: <_>::default(), ballot: Ballot::Real })
}

/// With a command of so many ones.
pub(crate) fn append(bytes: usize) -> Request {
    let entries = vec![Entry { term: 1, payload: Payload::Command(vec![1; bytes].into()) }];
    Request::Append(AppendRequest { term: 1, previous: <_>::default(), entries, commit: 0 })
}
