//! Three nodes of `TiKV`'s `raft` crate, each on its own thread, connected by channels.
//!
//! The crate provides only the protocol, so this file adds the loop that drives it. The nodes have no
//! timers: node 1 starts one election and then remains the leader.

use std::collections::VecDeque;
use std::{iter, thread};

use crossbeam_channel::{Receiver, Sender, bounded};
use raft_rs::{Config, RawNode, eraftpb::Message, storage::MemStorage};

/// The same command that the other contenders propose.
const COMMAND: [u8; 64] = [7; 64];

const MAX_MESSAGE_BYTES: u64 = 1 << 20;

/// This is so large that nodes never block while they send to each other.
const INBOX_CAPACITY: usize = 1 << 16;

/// Starts the nodes, which run until the process ends. Returns a function that proposes a command,
/// and whose result receives a message once that command has been applied.
pub(crate) fn start() -> impl Fn() -> Receiver<()> {
    let (inboxes, receivers): (Vec<_>, Vec<_>) = (0..3).map(|_| bounded(INBOX_CAPACITY)).unzip();
    for (id, inbox) in (1..).zip(receivers) {
        let inboxes = inboxes.clone();
        thread::spawn(move || Node::new(id, inboxes).run(&inbox));
    }
    let propose = move || {
        let (caller, applied) = bounded(1);
        inboxes[0].send(Event::Propose(caller)).unwrap();
        applied
    };
    // Proposals fail until node 1 has been elected.
    while propose().recv().is_err() {}
    propose
}

/// What a node receives in its inbox.
enum Event {
    Message(Message),
    /// Proposes a command, and notifies the sender once it has been applied.
    Propose(Sender<()>),
}

struct Node {
    raft: RawNode<MemStorage>,
    store: MemStorage,
    inboxes: Vec<Sender<Event>>,
    /// The callers whose commands have not been applied yet, oldest first.
    waiting: VecDeque<Sender<()>>,
}

impl Node {
    fn new(id: u64, inboxes: Vec<Sender<Event>>) -> Self {
        let config = Config {
            id,
            batch_append: true,
            max_size_per_msg: MAX_MESSAGE_BYTES,
            ..Config::default()
        };
        let store = MemStorage::new_with_conf_state((vec![1, 2, 3], vec![]));
        let mut raft = RawNode::with_default_logger(&config, store.clone()).unwrap();
        if id == 1 {
            raft.campaign().unwrap();
        }
        Self { raft, store, inboxes, waiting: VecDeque::new() }
    }

    /// Handles all queued events at once, so that their entries share one message.
    fn run(&mut self, inbox: &Receiver<Event>) {
        loop {
            while self.raft.has_ready() {
                self.process_ready();
            }
            for event in iter::once(inbox.recv().unwrap()).chain(inbox.try_iter()) {
                self.handle(event);
            }
        }
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Message(message) => self.raft.step(message).unwrap(),
            Event::Propose(caller) => {
                // This fails until the node has been elected.
                let proposed = self.raft.propose(vec![], COMMAND.to_vec());
                if proposed.is_ok() {
                    self.waiting.push_back(caller);
                }
            }
        }
    }

    /// Sends, saves and applies, in the order that the crate prescribes.
    fn process_ready(&mut self) {
        let mut ready = self.raft.ready();
        self.send(ready.take_messages());

        let entries = ready.take_entries();
        self.store.wl().append(&entries).unwrap();
        if let Some(hard_state) = ready.hs() {
            self.store.wl().set_hardstate(hard_state.clone());
        }
        self.send(ready.take_persisted_messages());

        let mut committed = ready.take_committed_entries();
        let mut light = self.raft.advance(ready);
        self.send(light.take_messages());
        committed.extend(light.take_committed_entries());

        // A new leader commits an empty entry, for which no caller waits.
        let commands = committed.iter().filter(|entry| !entry.data.is_empty()).count();
        let answered = commands.min(self.waiting.len());
        for caller in self.waiting.drain(..answered) {
            caller.send(()).unwrap();
        }
        self.raft.advance_apply();
    }

    fn send(&self, messages: Vec<Message>) {
        for message in messages {
            self.inboxes[message.to as usize - 1].send(Event::Message(message)).unwrap();
        }
    }
}
