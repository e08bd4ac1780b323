//! Finds a stale read with the linearizability checker.
//!
//! A primary stores a value and copies it to a replica in the background. A client that reads from
//! the replica can miss a write that has already been acknowledged.
//!
//! `cargo run -p simnet --example stale_read`

use std::cell::RefCell;
use std::convert::Infallible;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use simnet::linearizability::{History, Model, Verdict};
use simnet::{Input, Link, NodeId, Outbox, Process, World};

const PRIMARY: NodeId = 1;
const REPLICA: NodeId = 2;
const WRITER: NodeId = 3;
const READER: NodeId = 4;

const SEEDS: u64 = 100;
const MAX_STEPS: u64 = 100_000;

#[derive(Debug, Clone, Copy)]
enum Message {
    Write(u32),
    Read,
    Reply(u32),
}

/// The expected behavior: a read returns the value that was written last.
struct Register;

impl Model for Register {
    type State = u32;
    type Op = Message;
    type Answer = u32;

    fn initial_state(&self) -> u32 {
        0
    }

    fn step(&self, value: &u32, op: &Message, answer: Option<&u32>) -> Option<u32> {
        match op {
            Message::Write(new) => Some(*new),
            _ => answer.is_none_or(|seen| seen == value).then_some(*value),
        }
    }
}

/// A server or a client, depending on its ID.
struct Node {
    id: NodeId,
    /// The value that a server stores, or that the writer wrote last.
    value: u32,
    reads_from: NodeId,
    history: Rc<RefCell<History<Message, u32>>>,
    /// The index in the history of a client's current call.
    call: usize,
}

impl Node {
    fn send_request(&mut self, out: &mut Outbox<Self>) {
        let (server, request) = if self.id == WRITER {
            self.value += 1;
            (PRIMARY, Message::Write(self.value))
        } else {
            (self.reads_from, Message::Read)
        };
        self.call = self.history.borrow_mut().call(out.world_time(), request);
        out.send(server, request);
    }
}

impl Process for Node {
    type Message = Message;
    type Write = Infallible; // These nodes have no disk.
    type Disk = ();

    fn persist((): &mut (), never: Infallible) {
        match never {}
    }

    fn handle(&mut self, _: Duration, input: Input<Message>, out: &mut Outbox<Self>) {
        match input {
            Input::Start if matches!(self.id, WRITER | READER) => self.send_request(out),
            Input::Message { from, message: Message::Write(value) } => {
                self.value = value;
                if self.id == PRIMARY {
                    out.send(REPLICA, Message::Write(value));
                    out.send(from, Message::Reply(value));
                }
            }
            Input::Message { from, message: Message::Read } => {
                out.send(from, Message::Reply(self.value));
            }
            Input::Message { message: Message::Reply(value), .. } => {
                self.history.borrow_mut().answer(out.world_time(), self.call, value);
                self.send_request(out);
            }
            _ => {}
        }
    }

    fn deadline(&self) -> Option<Duration> {
        None
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// Simulates 100 ms on a network with varying delays, and returns what the clients saw.
fn simulate(seed: u64, reads_from: NodeId) -> History<Message, u32> {
    let history = Rc::new(RefCell::new(History::new()));
    let shared = Rc::clone(&history);
    let boot =
        move |id, (): &()| Node { id, value: 0, reads_from, history: Rc::clone(&shared), call: 0 };
    let mut world = World::new(seed, [PRIMARY, REPLICA, WRITER, READER], boot);
    world.set_links(Link::with_delay(Duration::from_millis(1)..=Duration::from_millis(20)));
    world.start_all();
    world.run_for(Duration::from_millis(100));
    history.take()
}

fn print_first_stale_read() {
    for seed in 1..=SEEDS {
        let history = simulate(seed, REPLICA);
        let Verdict::Violation { stuck, .. } = history.check(&Register, MAX_STEPS) else {
            continue;
        };
        println!("Reading from the replica fails with seed {seed}. Times are in microseconds.\n");
        for (index, line) in history.to_string().lines().enumerate() {
            let marker = if index == stuck { "   <- a stale value" } else { "" };
            println!("{line}{marker}");
        }
        return;
    }
    panic!("no seed produced a stale read");
}

pub(crate) fn main() {
    print_first_stale_read();

    for seed in 1..=SEEDS {
        let verdict = simulate(seed, PRIMARY).check(&Register, MAX_STEPS);
        assert!(verdict.is_linearizable(), "seed {seed}");
    }
    println!("\nReading from the primary is linearizable with all {SEEDS} seeds.");
}
