//! Runs a cluster of real nodes on tokio's paused clock, with random faults.
//!
//! The [`simulation`](crate::simulation) tests the algorithm, and this tests the variant that drives
//! it. Next to each node runs a model, which gets the same events and does at once what the
//! algorithm asks for. The node must send, save and report the same, and at the same time.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::panic::resume_unwind;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use simnet::{NodeId, Rng, seeds};
use tokio::runtime::Builder;
use tokio::sync::{oneshot, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, advance};

use crate::Election;
use crate::simulation::{MAX_DELAY, ms};

/// A variant's `Node`, which documents the methods in full.
pub trait Variant<E: Election>: Send + Sync + 'static {
    /// Starts node `id` of `cluster`, with timeouts for messages that take at most [`MAX_DELAY`].
    fn start<S: Future<Output = ()> + Send + 'static>(
        id: NodeId,
        cluster: &[NodeId],
        saved: u64,
        save: impl FnMut(u64) -> S + Send + 'static,
        send: impl FnMut(E::Message) + Send + 'static,
    ) -> Self;

    /// Hands the node a message from a peer.
    fn receive(&self, message: E::Message);

    /// Reports that the node's token was rejected in favor of `seen`.
    fn token_rejected(&self, seen: E::Token);

    /// Subscribes to the token of the leader.
    fn leader(&self) -> watch::Receiver<Option<E::Token>>;
}

/// Alternates between faults and recovery, in clusters of one to eight nodes.
///
/// `inbox_capacity` is `None` for a variant in which the caller handles an event itself.
pub fn run<E: Election, V: Variant<E>>(inbox_capacity: Option<usize>) {
    seeds(600, |seed| {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        runtime.unwrap().block_on(async {
            let mut rng = Rng::new(seed);
            let mut ids: Vec<_> = (1..=1 + seed % 8).collect();
            ids.sort_by_cached_key(|_| rng.next());

            let start = |&id| (id, Host::<E, V>::start(id, &ids, 0, inbox_capacity));
            let hosts = ids.iter().map(start).collect();
            let mut cluster = Cluster { ids, hosts, inbox_capacity, in_flight: Vec::new() };
            for _ in 0..3 {
                for _ in 0..30 {
                    cluster.run_faulty_round(&mut rng).await;
                }
                cluster.recover().await;
            }
        });
    });
}

struct Cluster<E: Election, V> {
    /// A ring connects the nodes in this order.
    ids: Vec<NodeId>,
    hosts: BTreeMap<NodeId, Host<E, V>>,
    inbox_capacity: Option<usize>,
    in_flight: Vec<(NodeId, E::Message)>,
}

impl<E: Election, V: Variant<E>> Cluster<E, V> {
    /// No task runs between the events of a round, so a node often finds several at once.
    async fn run_faulty_round(&mut self, rng: &mut Rng) {
        for (&id, host) in &mut self.hosts {
            if host.model.is_none() && rng.chance(200) {
                *host = Host::start(id, &self.ids, host.disk, self.inbox_capacity);
            }
        }
        for (to, message) in mem::take(&mut self.in_flight) {
            let host = self.hosts.get_mut(&to).unwrap();
            match rng.below(100) {
                0..5 => {} // The message is lost.
                5..25 => self.in_flight.push((to, message)),
                25 => (0..100).for_each(|_| host.deliver(Event::Message(message))),
                _ => host.deliver(Event::Message(message)),
            }
        }
        for host in self.hosts.values_mut() {
            if rng.chance(300) {
                host.finish_save();
            }
            let seen = E::token(host.disk + rng.below(4), *rng.pick(&self.ids).unwrap());
            match rng.below(100) {
                0 => host.crash(),
                1 => host.fail_save(),
                2 => host.io.lock().unwrap().send_panics = true,
                3..15 => host.deliver(Event::TokenRejected { seen }),
                _ => {}
            }
        }
        self.check().await;

        // A long step passes deadlines, as if the runtime had stalled.
        let step = match rng.below(50) {
            0 => Duration::from_hours(1),
            1..10 => ms(rng.below(30)),
            10..25 => self.time_to_next_deadline(),
            _ => ms(1),
        };
        advance(step).await;
        self.check().await;
    }

    /// Runs without faults until all running nodes follow the highest of them.
    async fn recover(&mut self) {
        // `RECOVERY_TIME` is for five nodes, and a larger ring has longer timeouts.
        let deadline = Instant::now() + E::RECOVERY_TIME * self.ids.len().div_ceil(5) as u32;
        while !self.all_agree() {
            for (to, message) in mem::take(&mut self.in_flight) {
                self.hosts.get_mut(&to).unwrap().deliver(Event::Message(message));
            }
            self.hosts.values_mut().for_each(Host::finish_save);
            self.check().await;

            advance(self.time_to_next_deadline().min(MAX_DELAY)).await;
            self.check().await;
            assert!(Instant::now() <= deadline, "the highest running node is not elected in time");
        }
    }

    /// Lets the nodes run while the clock stands still, and checks what they have done.
    async fn check(&mut self) {
        // The second turn is for a task that has used up its budget in the first.
        yield_now().await;
        yield_now().await;
        for host in self.hosts.values_mut() {
            self.in_flight.extend(host.check());
        }
    }

    fn time_to_next_deadline(&self) -> Duration {
        let models = self.hosts.values().filter_map(|host| host.model.as_ref());
        let idle = models.filter(|model| model.saving.is_none());
        let deadlines = idle.map(|model| model.start + model.state.deadline());
        deadlines.min().map_or(ms(1), |deadline| deadline - Instant::now())
    }

    fn all_agree(&self) -> bool {
        let running = || self.hosts.values().filter(|host| host.model.is_some());
        let Some(highest) = running().next_back() else { return true };
        let token = highest.own_token();
        token.is_some() && running().all(|host| *host.leader.borrow() == token)
    }
}

/// A node with its disk, from one start until the next.
struct Host<E: Election, V> {
    id: NodeId,
    /// This is `None` after a crash. A node that has panicked stays, and still gets messages.
    node: Option<V>,
    /// This is `None` if the node should have stopped.
    model: Option<Model<E>>,
    leader: watch::Receiver<Option<E::Token>>,
    io: Arc<Mutex<Io<E>>>,
    disk: u64,
    disk_at_start: u64,
}

/// What a node has passed to its callbacks since the last check, and how they behave.
struct Io<E: Election> {
    sent: Vec<E::Message>,
    saves: Vec<u64>,
    /// Completes the save in progress. Dropping it makes that save panic.
    finish_save: Option<oneshot::Sender<()>>,
    send_panics: bool,
}

impl<E: Election, V: Variant<E>> Host<E, V> {
    fn start(id: NodeId, cluster: &[NodeId], disk: u64, inbox_capacity: Option<usize>) -> Self {
        let io = Io { sent: Vec::new(), saves: Vec::new(), finish_save: None, send_panics: false };
        let io = Arc::new(Mutex::new(io));

        // Unlike `panic!`, `resume_unwind` prints no message.
        let shared = Arc::clone(&io);
        let save = move |epoch| {
            let (finish, finished) = oneshot::channel();
            let mut io = shared.lock().unwrap();
            io.saves.push(epoch);
            io.finish_save = Some(finish);
            async { finished.await.unwrap_or_else(|error| resume_unwind(Box::new(error))) }
        };
        let shared = Arc::clone(&io);
        let send = move |message| {
            if shared.lock().unwrap().send_panics {
                resume_unwind(Box::new(()));
            }
            shared.lock().unwrap().sent.push(message);
        };

        let node = V::start(id, cluster, disk, save, send);
        let leader = node.leader();
        let model = Model::new(E::new(id, cluster, MAX_DELAY, disk), inbox_capacity);
        Self { id, node: Some(node), model: Some(model), leader, io, disk, disk_at_start: disk }
    }

    fn deliver(&mut self, event: Event<E>) {
        let Some(node) = &self.node else { return };
        match event {
            Event::Message(message) => node.receive(message),
            Event::TokenRejected { seen } => node.token_rejected(seen),
        }
        if let Some(model) = &mut self.model {
            model.deliver(event);
        }
    }

    fn finish_save(&mut self) {
        let Some(model) = &mut self.model else { return };
        let Some(epoch) = model.saving.take() else { return };
        assert!(epoch > self.disk, "epoch {epoch} was saved after epoch {}", self.disk);
        self.disk = epoch;
        model.saved = Some(epoch);

        let finish = self.io.lock().unwrap().finish_save.take().unwrap();
        finish.send(()).expect("the node has stopped waiting for its save");
    }

    fn fail_save(&mut self) {
        let finish = self.io.lock().unwrap().finish_save.take();
        if finish.is_some() {
            self.model = None;
        }
    }

    fn crash(&mut self) {
        self.node = None;
        self.model = None;
    }

    fn own_token(&self) -> Option<E::Token> {
        self.leader.borrow().filter(|&token| E::id_of(token) == self.id)
    }

    /// Checks what the node has done since the last check, and returns the messages that it sent.
    fn check(&mut self) -> Vec<(NodeId, E::Message)> {
        let id = self.id;
        let mut io = self.io.lock().unwrap();
        let sent = mem::take(&mut io.sent);
        let saves = mem::take(&mut io.saves);
        let send_panics = mem::take(&mut io.send_panics);

        let announced = sent.iter().filter_map(|&message| E::announced_epoch(message));
        for epoch in announced.chain(self.own_token().map(E::epoch_of)) {
            assert!(epoch <= self.disk, "node {id} leads in epoch {epoch}, which is not saved");
            assert!(epoch > self.disk_at_start, "node {id} uses epoch {epoch} twice");
        }

        let mut expected = self.model.as_mut().map(Model::run).unwrap_or_default();
        if send_panics && !expected.messages.is_empty() {
            self.model = None;
            expected = Expected::default();
        }
        let messages: Vec<_> = expected.messages.iter().map(|&(_, message)| message).collect();
        assert_eq!(sent, messages, "node {id} sends the wrong messages, or at the wrong time");
        assert_eq!(saves, expected.save.as_slice(), "node {id} saves the wrong epochs");

        // The channel of a stopped node is closed, which makes `has_changed` fail.
        let has_changed = self.model.is_some().then_some(expected.has_leader_changed);
        assert_eq!(self.leader.has_changed().ok(), has_changed, "node {id} notifies wrongly");
        let leader = self.model.as_ref().and_then(|model| model.leader);
        assert_eq!(*self.leader.borrow_and_update(), leader, "node {id} reports the wrong leader");
        expected.messages
    }
}

enum Event<E: Election> {
    Message(E::Message),
    TokenRejected { seen: E::Token },
}

/// The definition of a node. It waits for nothing but its disk.
struct Model<E: Election> {
    state: E,
    start: Instant,
    inbox: VecDeque<Event<E>>,
    inbox_capacity: Option<usize>,
    /// The epoch that is being saved.
    saving: Option<u64>,
    /// An epoch that has reached the disk since the node last ran.
    saved: Option<u64>,
    /// The leader that the node last reported.
    leader: Option<E::Token>,
}

/// What a node does when it runs.
struct Expected<M> {
    messages: Vec<(NodeId, M)>,
    save: Option<u64>,
    has_leader_changed: bool,
}

// Deriving `Default` would require `M: Default`.
impl<M> Default for Expected<M> {
    fn default() -> Self {
        Self { messages: Vec::new(), save: None, has_leader_changed: false }
    }
}

impl<E: Election> Model<E> {
    fn new(state: E, inbox_capacity: Option<usize>) -> Self {
        let start = Instant::now();
        let inbox = VecDeque::new();
        Self { state, start, inbox, inbox_capacity, saving: None, saved: None, leader: None }
    }

    fn deliver(&mut self, event: Event<E>) {
        match self.inbox_capacity {
            None => self.handle(&event),
            Some(capacity) if self.inbox.len() < capacity => self.inbox.push_back(event),
            Some(_) => {}
        }
    }

    fn handle(&mut self, event: &Event<E>) {
        match *event {
            Event::Message(message) => self.state.receive(self.start.elapsed(), message),
            Event::TokenRejected { seen } => self.state.token_rejected(self.start.elapsed(), seen),
        }
    }

    /// Does all the work that is due, up to the start of a save.
    fn run(&mut self) -> Expected<E::Message> {
        let mut expected = Expected::default();
        if self.saving.is_some() {
            return expected;
        }
        if let Some(epoch) = self.saved.take() {
            self.state.epoch_saved(self.start.elapsed(), epoch);
        }
        loop {
            self.state.tick(self.start.elapsed());
            expected.has_leader_changed |= self.leader != self.state.leader();
            self.leader = self.state.leader();
            expected.messages.extend(self.state.take_messages());
            expected.save = self.state.take_epoch_to_save();
            self.saving = expected.save;
            if self.saving.is_some() {
                return expected;
            }

            if self.inbox.is_empty() {
                return expected;
            }
            while let Some(event) = self.inbox.pop_front() {
                self.handle(&event);
            }
        }
    }
}
