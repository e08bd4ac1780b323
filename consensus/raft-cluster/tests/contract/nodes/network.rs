//! An in-process network. A single thread delivers the messages, and can delay, reorder or lose them.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex, MutexGuard};
use raft_cluster::{Answerer, Network, NodeId, Payload, Reply, Request};
use simnet::Rng;

use crate::nodes::events::Events;
use crate::nodes::gate::Gate;

/// Passes a request to a node.
type Handler = Box<dyn Fn(NodeId, Request, Answerer) + Send>;

pub(crate) struct TestNetwork {
    events: Arc<Events>,
    /// This stays locked while a handler runs, so removing a handler waits for it to return.
    handlers: Mutex<BTreeMap<NodeId, Handler>>,
    state: Mutex<State>,
    queue_changed: Condvar,
    /// Node 1 passes this gate whenever it sends a request.
    pub(crate) gate: Arc<Gate>,
}

struct State {
    /// The messages in flight, by their arrival time and their number.
    queue: BTreeMap<(Instant, u64), Message>,
    messages_queued: u64,
    /// Messages that were lost silently. Dropping them would notify their senders.
    black_hole: Vec<Message>,
    conditions: Conditions,
    isolated: BTreeSet<NodeId>,
    /// The extra delay of all messages from or to a node.
    node_delays: BTreeMap<NodeId, Duration>,
    traffic: Traffic,
    rng: Rng,
    is_stopped: bool,
}

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Conditions {
    /// The share of requests, and of replies, that are lost.
    pub(crate) loss_percent: u32,
    pub(crate) max_delay: Duration,
    /// Whether two of three replies are delayed by up to 200 ms, so that later ones overtake them.
    pub(crate) late_replies: bool,
    /// Whether a sender is left to notice a loss by its own timeout.
    pub(crate) silent_loss: bool,
}

/// Everything that has been sent so far.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Traffic {
    pub(crate) requests: u64,
    /// The size of the requests and the replies.
    pub(crate) bytes: u64,
}

/// One node's access to the network.
pub(crate) struct Endpoint {
    pub(crate) id: NodeId,
    pub(crate) network: Arc<TestNetwork>,
}

/// The network of a node that has no peers.
pub(crate) struct NoNetwork;

struct Message {
    from: NodeId,
    to: NodeId,
    body: Body,
    /// The callback of the node that sent the request.
    answer: Answerer,
}

enum Body {
    Request(Request),
    Reply(Reply),
}

impl Conditions {
    /// The unreliable network of the MIT labs, with a tenth of its delays.
    pub(crate) const UNRELIABLE: Self = Self {
        loss_percent: 10,
        max_delay: Duration::from_micros(2_700),
        late_replies: false,
        silent_loss: false,
    };
}

impl TestNetwork {
    /// Starts the delivery thread, which runs until [`stop`](Self::stop) is called.
    pub(crate) fn start(events: Arc<Events>) -> (Arc<Self>, JoinHandle<()>) {
        let state = State {
            queue: BTreeMap::new(),
            messages_queued: 0,
            black_hole: Vec::new(),
            conditions: Conditions::default(),
            isolated: BTreeSet::new(),
            node_delays: BTreeMap::new(),
            traffic: Traffic::default(),
            rng: Rng::new(0),
            is_stopped: false,
        };
        let network = Arc::new(Self {
            events,
            handlers: Mutex::default(),
            state: Mutex::new(state),
            queue_changed: Condvar::new(),
            gate: Arc::default(),
        });
        let shared = Arc::clone(&network);
        (network, thread::spawn(move || shared.run()))
    }

    pub(crate) fn connect(
        &self,
        id: NodeId,
        handler: impl Fn(NodeId, Request, Answerer) + Send + 'static,
    ) {
        self.handlers.lock().insert(id, Box::new(handler));
    }

    /// Removes a node's handler, and waits until it is no longer running.
    pub(crate) fn disconnect(&self, id: NodeId) {
        self.handlers.lock().remove(&id);
    }

    pub(crate) fn isolate(&self, id: NodeId) {
        self.state.lock().isolated.insert(id);
    }

    pub(crate) fn heal(&self, id: NodeId) {
        self.state.lock().isolated.remove(&id);
    }

    pub(crate) fn is_isolated(&self, id: NodeId) -> bool {
        self.state.lock().isolated.contains(&id)
    }

    pub(crate) fn set_delay(&self, id: NodeId, delay: Duration) {
        self.state.lock().node_delays.insert(id, delay);
    }

    pub(crate) fn set(&self, conditions: Conditions) {
        self.state.lock().conditions = conditions;
    }

    pub(crate) fn traffic(&self) -> Traffic {
        self.state.lock().traffic
    }

    pub(crate) fn stop(&self) {
        let mut state = self.state.lock();
        state.is_stopped = true;
        let queue = mem::take(&mut state.queue);
        let black_hole = mem::take(&mut state.black_hole);
        // Dropping a message calls its sender, so that must happen without the lock.
        drop(state);
        drop(queue);
        drop(black_hole);
        self.queue_changed.notify_one();
    }

    fn run(self: &Arc<Self>) {
        let mut state = self.state.lock();
        while !state.is_stopped {
            let Some(first) = state.queue.first_entry() else {
                self.queue_changed.wait(&mut state);
                continue;
            };
            let (arrival, _) = *first.key();
            if arrival > Instant::now() {
                self.queue_changed.wait_until(&mut state, arrival);
                continue;
            }

            let message = first.remove();
            if state.isolated.contains(&message.from) || state.isolated.contains(&message.to) {
                lose(&mut state, message);
            } else {
                MutexGuard::unlocked(&mut state, || self.deliver(message));
            }
        }
    }

    fn deliver(self: &Arc<Self>, message: Message) {
        let Message { from, to, body, answer } = message;
        match body {
            Body::Reply(reply) => answer.answer(reply),
            Body::Request(request) => {
                let network = Arc::clone(self);
                let send_reply = Answerer::new(move |reply| {
                    if let Some(reply) = reply {
                        let body = Body::Reply(reply);
                        network.send(Message { from: to, to: from, body, answer });
                    }
                });
                if let Some(handler) = self.handlers.lock().get(&to) {
                    handler(from, request, send_reply);
                }
            }
        }
        self.events.notify();
    }

    fn send(&self, message: Message) {
        let mut state = self.state.lock();
        state.traffic.requests += u64::from(matches!(message.body, Body::Request(_)));
        state.traffic.bytes += message.size();

        let loss_permille = 10 * state.conditions.loss_percent;
        let is_lost = state.rng.chance(loss_permille);
        if is_lost || state.is_stopped {
            lose(&mut state, message);
            return;
        }
        let arrival = Instant::now() + state.random_delay(&message);
        state.messages_queued += 1;
        let number = state.messages_queued;
        state.queue.insert((arrival, number), message);
        self.queue_changed.notify_one();
    }
}

/// Discards a message. Dropping it notifies its sender, unless losses are silent.
fn lose(state: &mut MutexGuard<'_, State>, message: Message) {
    if state.conditions.silent_loss && !state.is_stopped {
        state.black_hole.push(message);
    } else {
        MutexGuard::unlocked(state, || drop(message));
    }
}

impl State {
    fn random_delay(&mut self, message: &Message) -> Duration {
        let mut delay = self.rng.duration(&(Duration::ZERO..=self.conditions.max_delay));
        for id in [message.from, message.to] {
            delay += self.node_delays.get(&id).copied().unwrap_or_default();
        }
        let may_be_late = self.conditions.late_replies && matches!(message.body, Body::Reply(_));
        let is_late = may_be_late && self.rng.chance(667);
        if is_late {
            delay += self.rng.duration(&(Duration::from_millis(20)..=Duration::from_millis(200)));
        }
        delay
    }
}

impl Message {
    /// Estimates the size in bytes, in a simple encoding.
    fn size(&self) -> u64 {
        const SMALL_MESSAGE: u64 = 48;
        const APPEND_HEADER: u64 = 64;
        const SNAPSHOT_HEADER: u64 = 96;
        const COMMAND_HEADER: u64 = 16;
        const OTHER_ENTRY: u64 = 64;

        let entry_size = |payload: &Payload| match payload {
            Payload::Command(command) => COMMAND_HEADER + command.len() as u64,
            Payload::Empty | Payload::Membership(_) => OTHER_ENTRY,
        };
        match &self.body {
            Body::Request(Request::Append(append)) => {
                let entries = append.entries.iter().map(|entry| entry_size(&entry.payload));
                APPEND_HEADER + entries.sum::<u64>()
            }
            Body::Request(Request::InstallSnapshot { piece, .. }) => {
                SNAPSHOT_HEADER + piece.bytes.len() as u64
            }
            Body::Request(_) | Body::Reply(_) => SMALL_MESSAGE,
        }
    }
}

impl Network for Endpoint {
    fn ask(&self, to: NodeId, request: Request, answer: Answerer) {
        if self.id == 1 {
            self.network.gate.pass().expect("sending cannot return an error");
        }
        self.network.send(Message { from: self.id, to, body: Body::Request(request), answer });
    }
}

impl Network for NoNetwork {
    fn ask(&self, _: NodeId, _: Request, _: Answerer) {}
}
