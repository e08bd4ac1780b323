//! Runs the threads of one node under every schedule with up to one or two preemptions.
//!
//! The `extern crate` lines compile the node's real source files against interleave's threads,
//! locks, channels and clock. The scenarios play the other nodes, and advance the clock.

#![allow(
    unreachable_pub,
    dead_code,
    unused_imports,
    reason = "these items are public or used in the real crate"
)]

extern crate interleave as parking_lot;
extern crate self as oneshot;
extern crate self as std;
extern crate std as real;

use interleave::{collections, fmt, hash, io, iter, mem, panic, thread};
use real::format_args;

mod sync {
    pub use interleave::sync::*;
    pub use real::sync::OnceLock;
}

mod time {
    pub use interleave::models::clock::Instant;
    pub use real::time::Duration;
}

#[path = "../src"]
mod sources {
    pub mod config;
    pub mod error;
    pub mod log;
    pub mod membership;
    pub mod message;
    pub mod node;
    pub mod quorum;
    pub mod rules;
    pub mod snapshot;
    pub mod stored;
    pub mod traits;
    pub mod types;
}
use sources::*;

use real::collections::BTreeSet;
use real::io::Write as _;
use real::sync::{Arc, Mutex, PoisonError};
use real::time::Duration;

use interleave::models::clock;
use interleave::{Receiver, RecvTimeoutError, Sender, bounded, calm, holds, note};

use config::Config;
use error::Error;
use log::{Entry, Payload};
use message::{Answer, AppendRequest, Reply, Request};
use node::{Node, Pending};
use stored::{Save, Stored};
use traits::{Answerer, Disk, Machine, Network};
use types::{Index, NodeId, Position, Term};

/// Replaces `oneshot::channel`.
fn channel<T>() -> (Sender<T>, Receiver<T>) {
    bounded(1)
}

const BEYOND_ELECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// What the node's state machine and disk have done. A real mutex protects it, so that accessing it
/// adds no schedules.
#[derive(Default)]
struct Record {
    /// The commands that the machine applied.
    applied: Vec<Vec<u8>>,
    /// All entries that the disk was given.
    written: Vec<Entry>,
}

type SharedRecord = Arc<Mutex<Record>>;

fn with_record<R>(record: &SharedRecord, access: impl FnOnce(&mut Record) -> R) -> R {
    access(&mut record.lock().unwrap_or_else(PoisonError::into_inner))
}

struct TestMachine {
    record: SharedRecord,
    applied: Sender<()>,
}

impl Machine for TestMachine {
    type Answer = ();

    fn apply(&mut self, _: Index, command: &[u8]) {
        with_record(&self.record, |record| record.applied.push(command.to_vec()));
        let _ = self.applied.try_send(());
    }

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8]) {}
}

struct TestDisk {
    record: SharedRecord,
    write_started: Sender<()>,
    gate: Option<Gate>,
}

/// Blocks the write of one command until `opened` receives a message.
struct Gate {
    command: &'static [u8],
    opened: Receiver<()>,
}

impl Disk for TestDisk {
    fn write(&mut self, save: &Save) -> io::Result<()> {
        let entries = save.tail.as_ref().map_or(Vec::new(), |tail| tail.entries.clone());
        if !entries.is_empty() {
            let _ = self.write_started.try_send(());
        }
        if let Some(gate) = &self.gate
            && entries.iter().any(|entry| has_command(entry, gate.command))
        {
            let _ = gate.opened.recv();
        }
        with_record(&self.record, |record| record.written.extend(entries));
        Ok(())
    }
}

/// Passes each request to the scenario.
struct TestNetwork(Sender<(NodeId, Request, Answerer)>);

impl Network for TestNetwork {
    fn ask(&self, to: NodeId, request: Request, answer: Answerer) {
        let _ = self.0.try_send((to, request, answer));
    }
}

/// The scenario's view of the node's state machine, disk and network.
struct Probes {
    record: SharedRecord,
    /// Receives a message when the disk starts to write entries.
    write_started: Receiver<()>,
    /// Receives a message when a command has been applied.
    applied: Receiver<()>,
    requests: Receiver<(NodeId, Request, Answerer)>,
}

impl Probes {
    /// Waits for a matching request. Until then, it denies all votes and accepts all entries.
    fn wait_for_request(&self, matches: impl Fn(NodeId, &Request) -> bool) -> Answerer {
        loop {
            let (to, request, answer) = self.requests.recv().unwrap();
            if matches(to, &request) {
                return answer;
            }
            match request {
                Request::Vote(vote) => answer.answer(Reply { term: vote.term, answer: Answer::No }),
                Request::Append(append) => answer.answer(yes(append.term)),
                Request::InstallSnapshot { .. } | Request::TimeoutNow { .. } => drop(answer),
            }
        }
    }
}

fn start(founders: NodeId, gate: Option<Gate>) -> (Node<TestMachine>, Probes) {
    clock::pause();
    let record = SharedRecord::default();
    let (write_started_sender, write_started) = bounded(8);
    let (applied_sender, applied) = bounded(8);
    let (request_sender, requests) = bounded(16);
    let config = Config::new(1, 1..=founders).unwrap();
    let machine = TestMachine { record: Arc::clone(&record), applied: applied_sender };
    let disk = TestDisk { record: Arc::clone(&record), write_started: write_started_sender, gate };
    let node = Node::start(
        config,
        Stored::default(),
        machine,
        disk,
        Arc::new(TestNetwork(request_sender)),
    );
    let node = node.unwrap();
    (node, Probes { record, write_started, applied, requests })
}

/// Returns a single node that is the leader, and is idle.
fn leader(gate: Option<Gate>) -> (Node<TestMachine>, Probes) {
    calm(|| {
        let (node, probes) = start(1, gate);
        clock::advance(BEYOND_ELECTION_TIMEOUT);
        probes.write_started.recv().unwrap();
        node.propose(*b"first").unwrap();
        probes.write_started.try_iter().for_each(drop);
        (node, probes)
    })
}

fn has_command(entry: &Entry, command: &[u8]) -> bool {
    matches!(&entry.payload, Payload::Command(bytes) if **bytes == *command)
}

fn yes(term: Term) -> Reply {
    Reply { term, answer: Answer::Yes }
}

fn vote_in(term: Term) -> impl Fn(NodeId, &Request) -> bool {
    move |_, request| matches!(request, Request::Vote(vote) if vote.term == term)
}

/// Sends the node a heartbeat from a leader, and then tells it to start an election.
fn transfer_from(node: &Node<TestMachine>, from: NodeId, term: Term) {
    let entries = Vec::new();
    let previous = Position::default();
    let heartbeat = AppendRequest { term, previous, entries, commit: 0 };
    for request in [Request::Append(heartbeat), Request::TimeoutNow { term }] {
        node.serve(from, request, Answerer::new(|_| {}));
    }
}

/// Waits for a command's outcome, and returns it as a word. A command that has succeeded must be
/// durable and applied exactly once, and one that has failed must not be applied.
fn check(pending: Pending<()>, command: &[u8], probes: &Probes) -> &'static str {
    let (outcome, allowed) = match pending.wait() {
        Ok(()) => ("done", 1..=1),
        Err(Error::Stopped) => ("stopped", 0..=0),
        Err(Error::Superseded) => ("superseded", 0..=0),
        Err(Error::Unknown) => ("unknown", 0..=1),
        Err(_) => ("refused", 0..=0),
    };
    note!("{command:?} is {outcome}");
    with_record(&probes.record, |record| {
        let count = record.applied.iter().filter(|applied| *applied == command).count();
        assert!(allowed.contains(&count), "{outcome}, and applied {count} times");
        let is_durable = record.written.iter().any(|entry| has_command(entry, command));
        assert!(is_durable || outcome != "done", "it was acknowledged before it was durable");
    });
    outcome
}

/// The threads own the state machine and the disk, which hold references to the record.
fn assert_threads_ended(probes: &Probes) {
    assert_eq!(Arc::strong_count(&probes.record), 1);
}

/// Explores a scenario that returns the outcomes of its commands. Over all schedules, exactly the
/// expected outcomes must occur.
fn explore(name: &str, preemptions: usize, expected: &[&str], scenario: fn() -> Vec<&'static str>) {
    let seen: Arc<Mutex<BTreeSet<&str>>> = Arc::default();
    let shared = Arc::clone(&seen);
    let schedules = holds(preemptions, move || {
        let outcomes = scenario();
        shared.lock().unwrap().extend(outcomes);
    });
    assert!(schedules > 20, "{schedules} schedules are too few for a race");
    let seen = seen.lock().unwrap().iter().copied().collect::<Vec<_>>();
    assert_eq!(seen, expected);
    writeln!(real::io::stderr(), "COUNT schedules_raft_{name}={schedules}")
        .expect("stderr is open");
}

#[test]
fn a_node_stops_at_any_moment_of_its_first_election() {
    // The command succeeds only with more preemptions than the bound, in a random schedule.
    explore("stop", 1, &["done", "refused", "unknown"], || {
        let (node, probes) = start(1, None);
        clock::advance(BEYOND_ELECTION_TIMEOUT);
        let pending = node.submit(*b"a");
        drop(node);
        assert_threads_ended(&probes);
        vec![check(pending, b"a", &probes)]
    });
}

#[test]
fn close_wakes_a_waiting_caller() {
    explore("close", 2, &["done", "stopped", "unknown"], || {
        let (node, probes) = leader(None);
        let outcome = thread::scope(|scope| {
            let caller = scope.spawn(|| check(node.submit(*b"a"), b"a", &probes));
            node.close();
            note!("closed");
            caller.join().unwrap()
        });
        drop(node);
        assert_threads_ended(&probes);
        vec![outcome]
    });
}

#[test]
fn two_callers_are_both_answered() {
    explore("callers", 1, &["done"], || {
        let (node, probes) = leader(None);
        let outcome = thread::scope(|scope| {
            let caller = scope.spawn(|| check(node.submit(*b"a"), b"a", &probes));
            vec![check(node.submit(*b"b"), b"b", &probes), caller.join().unwrap()]
        });
        calm(|| drop(node));
        outcome
    });
}

#[test]
fn dropping_a_node_waits_for_the_write_in_progress() {
    explore("write", 1, &["done", "unknown"], || {
        let (open, opened) = bounded(1);
        let (node, probes) = leader(Some(Gate { command: b"a", opened }));
        let pending = node.submit(*b"a");
        probes.write_started.recv().unwrap();
        let opener = thread::spawn(move || {
            note!("the write continues");
            open.try_send(()).unwrap();
        });
        drop(node);
        note!("dropped");
        assert_threads_ended(&probes);
        opener.join().unwrap();
        vec![check(pending, b"a", &probes)]
    });
}

/// Node 2 wins term 3 while a caller proposes a command to the leader of term 2.
#[test]
fn a_proposal_during_a_step_down_gets_exactly_one_outcome() {
    explore("step_down", 1, &["refused", "superseded"], || {
        let (node, probes) = calm(|| {
            let (node, probes) = start(2, None);
            transfer_from(&node, 2, 1);
            probes.wait_for_request(vote_in(2)).answer(yes(2));
            probes.write_started.recv().unwrap();
            (node, probes)
        });
        let outcome = thread::scope(|scope| {
            let caller = scope.spawn(|| check(node.submit(*b"a"), b"a", &probes));
            let command = |bytes: &[u8]| Entry { term: 3, payload: Payload::Command(bytes.into()) };
            let entries = vec![command(b"x"), command(b"y")];
            let previous = Position::default();
            let append = AppendRequest { term: 3, previous, entries, commit: 2 };
            node.serve(2, Request::Append(append), Answerer::new(|_| {}));
            note!("term 3");
            caller.join().unwrap()
        });
        // The machine applies what the new leader has committed.
        calm(|| {
            for _ in 0..2 {
                probes.applied.recv().unwrap();
            }
            drop(node);
        });
        assert_eq!(with_record(&probes.record, |record| record.applied.clone()), [b"x", b"y"]);
        vec![outcome]
    });
}

/// Node 2's vote for term 2 arrives while the node is a candidate in term 4.
#[test]
fn a_vote_from_an_earlier_term_does_not_count() {
    explore("late_vote", 1, &["refused"], || {
        let (node, probes, late) = calm(|| {
            let (node, probes) = start(3, None);
            transfer_from(&node, 3, 1);
            let late = probes.wait_for_request(|to, request| to == 2 && vote_in(2)(to, request));
            (node, probes, late)
        });
        thread::scope(|scope| {
            scope.spawn(|| {
                note!("the late vote comes");
                late.answer(yes(2));
            });
            transfer_from(&node, 3, 3);
        });
        calm(|| {
            let vote = probes.wait_for_request(|to, request| to == 3 && vote_in(4)(to, request));
            // The node has only its own vote in this term.
            let outcome = check(node.submit(*b"a"), b"a", &probes);
            let was_leader = with_record(&probes.record, |record| {
                record.written.iter().any(|entry| entry.term == 4)
            });
            assert!(!was_leader, "it was elected with a vote from another term");
            probes.write_started.try_iter().for_each(drop);
            vote.answer(yes(4));
            probes.write_started.recv().unwrap();
            drop(node);
            vec![outcome]
        })
    });
}
