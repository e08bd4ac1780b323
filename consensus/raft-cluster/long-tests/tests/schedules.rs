//! The threads of a node under every schedule with few preemptions. The other nodes, the disk and the machine
//! are the scenario.
//!
//! The files are those that ship: the lines below put the explorer's threads, locks, channels and clock under
//! the real names. Time passes when a scenario says so.

#![allow(
    unreachable_pub,
    dead_code,
    unused_imports,
    reason = "it is public and used where it ships"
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

#[path = "../../src"]
mod ships {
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
use ships::*;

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

/// In place of `oneshot`'s.
fn channel<T>() -> (Sender<T>, Receiver<T>) {
    bounded(1)
}

/// However long a node waits before it runs for the lead, it is less.
const LONG: Duration = Duration::from_secs(1);

/// What a node's parts did. It is looked at in one step, so a plain mutex guards it.
#[derive(Default)]
struct Traces {
    /// The commands that the machine applied.
    applied: Vec<Vec<u8>>,
    /// All entries that the disk was given.
    written: Vec<Entry>,
}

type Shared = Arc<Mutex<Traces>>;

fn look<R>(traces: &Shared, look: impl FnOnce(&mut Traces) -> R) -> R {
    look(&mut traces.lock().unwrap_or_else(PoisonError::into_inner))
}

/// A machine that notes what it applies.
struct Notes(Shared, Sender<()>);

impl Machine for Notes {
    type Answer = ();

    fn apply(&mut self, _: Index, command: &[u8]) {
        look(&self.0, |it| it.applied.push(command.to_vec()));
        let _ = self.1.try_send(());
    }

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8]) {}
}

/// A disk that notes what it writes, says when it begins, and waits before it returns from such a command.
struct Slate(Shared, Sender<()>, Option<(&'static [u8], Receiver<()>)>);

impl Disk for Slate {
    fn write(&mut self, save: &Save) -> io::Result<()> {
        let entries = save.tail.as_ref().map_or(Vec::new(), |tail| tail.entries.clone());
        if !entries.is_empty() {
            let _ = self.1.try_send(());
        }
        if let Some((command, gate)) = &self.2
            && entries.iter().any(|entry| is(entry, command))
        {
            let _ = gate.recv();
        }
        look(&self.0, |it| it.written.extend(entries));
        Ok(())
    }
}

/// Hands each request to the scenario.
struct Wire(Sender<(NodeId, Request, Answerer)>);

impl Network for Wire {
    fn ask(&self, to: NodeId, request: Request, answer: Answerer) {
        let _ = self.0.try_send((to, request, answer));
    }
}

/// The scenario's ends of what a node is given.
struct Ends {
    traces: Shared,
    /// The disk begins to write entries.
    begins: Receiver<()>,
    /// The machine has applied something.
    applied: Receiver<()>,
    asked: Receiver<(NodeId, Request, Answerer)>,
}

impl Ends {
    /// The next request of such a kind to a peer; to the others the answer is no to votes, and yes to entries.
    fn next(&self, is_it: impl Fn(NodeId, &Request) -> bool) -> Answerer {
        loop {
            let (to, request, answer) = self.asked.recv().expect("the node lives");
            if is_it(to, &request) {
                return answer;
            }
            match request {
                Request::Vote(vote) => answer.answer(Reply { term: vote.term, answer: Answer::No }),
                Request::Append(it) => answer.answer(yes(it.term)),
                Request::InstallSnapshot { .. } | Request::TimeoutNow { .. } => drop(answer),
            }
        }
    }
}

fn start(founders: NodeId, gate: Option<(&'static [u8], Receiver<()>)>) -> (Node<Notes>, Ends) {
    clock::pause();
    let traces = Shared::default();
    let ((tells, begins), (says, applied), (asks, asked)) = (bounded(8), bounded(8), bounded(16));
    let config = Config::new(1, 1..=founders).expect("good names");
    let machine = Notes(Arc::clone(&traces), says);
    let disk = Slate(Arc::clone(&traces), tells, gate);
    let node = Node::start(config, Stored::default(), machine, disk, Arc::new(Wire(asks)));
    let node = node.expect("a good configuration");
    (node, Ends { traces, begins, applied, asked })
}

/// A node alone that leads, and has nothing left to do.
fn leader(gate: Option<(&'static [u8], Receiver<()>)>) -> (Node<Notes>, Ends) {
    calm(|| {
        let (node, ends) = start(1, gate);
        clock::advance(LONG);
        ends.begins.recv().expect("the node lives");
        node.propose(*b"first").expect("it leads");
        ends.begins.try_iter().for_each(drop);
        (node, ends)
    })
}

fn is(entry: &Entry, command: &[u8]) -> bool {
    matches!(&entry.payload, Payload::Command(it) if **it == *command)
}

fn yes(term: Term) -> Reply {
    Reply { term, answer: Answer::Yes }
}

fn vote_in(term: Term) -> impl Fn(NodeId, &Request) -> bool {
    move |_, request| matches!(request, Request::Vote(vote) if vote.term == term)
}

/// It is told that `from` leads, and then that it is to lead itself.
fn hand_over(node: &Node<Notes>, from: NodeId, term: Term) {
    let (entries, previous) = (Vec::new(), Position::default());
    let beat = AppendRequest { term, previous, entries, commit: 0 };
    for request in [Request::Append(beat), Request::TimeoutNow { term }] {
        node.serve(from, request, Answerer::new(|_| {}));
    }
}

/// What was answered was applied, once and after it was safe; and what was not taken was not.
fn check(pending: Pending<()>, command: &[u8], ends: &Ends) -> &'static str {
    let outcome = pending.wait();
    let (told, allowed) = match outcome {
        Ok(()) => ("done", 1..=1),
        Err(Error::Stopped) => ("stopped", 0..=0),
        Err(Error::Superseded) => ("superseded", 0..=0),
        Err(Error::Unknown) => ("unknown", 0..=1),
        Err(_) => ("refused", 0..=0),
    };
    note!("{command:?} is {told}");
    look(&ends.traces, |it| {
        let count = it.applied.iter().filter(|it| *it == command).count();
        assert!(allowed.contains(&count), "{told}, and applied {count} times");
        let is_safe = it.written.iter().any(|entry| is(entry, command));
        assert!(is_safe || told != "done", "it was answered before it was safe");
    });
    told
}

/// Whatever the threads held is free: they have ended.
fn has_ended(ends: &Ends) {
    assert_eq!(Arc::strong_count(&ends.traces), 1);
}

/// Explores a scenario, which says what came of its commands: exactly these words, in one schedule or another.
fn explore(name: &str, preemptions: usize, words: &[&str], scenario: fn() -> Vec<&'static str>) {
    let seen: Arc<Mutex<BTreeSet<&str>>> = Arc::default();
    let told = Arc::clone(&seen);
    let schedules = holds(preemptions, move || {
        let words = scenario();
        told.lock().expect("nobody panics with it").extend(words);
    });
    assert!(schedules > 20, "{schedules} schedules are too few to have met each other");
    let seen = seen.lock().expect("nobody panics with it").iter().copied().collect::<Vec<_>>();
    assert_eq!(seen, words);
    writeln!(real::io::stderr(), "COUNT schedules_raft_{name}={schedules}")
        .expect("stderr is open");
}

#[test]
fn a_node_stops_at_any_moment_of_its_first_election() {
    // The command is done only with more preemptions than the bound, in a random schedule.
    explore("stop", 1, &["done", "refused", "unknown"], || {
        let (node, ends) = start(1, None);
        clock::advance(LONG);
        let pending = node.submit(*b"a");
        drop(node);
        has_ended(&ends);
        vec![check(pending, b"a", &ends)]
    });
}

#[test]
fn close_tells_who_waits() {
    explore("close", 2, &["done", "stopped", "unknown"], || {
        let (node, ends) = leader(None);
        let told = thread::scope(|scope| {
            let caller = scope.spawn(|| check(node.submit(*b"a"), b"a", &ends));
            node.close();
            note!("closed");
            caller.join().expect("no panic")
        });
        drop(node);
        has_ended(&ends);
        vec![told]
    });
}

#[test]
fn two_callers_are_both_answered() {
    explore("callers", 1, &["done"], || {
        let (node, ends) = leader(None);
        let told = thread::scope(|scope| {
            let caller = scope.spawn(|| check(node.submit(*b"a"), b"a", &ends));
            vec![check(node.submit(*b"b"), b"b", &ends), caller.join().expect("no panic")]
        });
        calm(|| drop(node));
        told
    });
}

#[test]
fn a_drop_waits_for_the_write_under_way() {
    explore("write", 1, &["done", "unknown"], || {
        let (opens, gate) = bounded(1);
        let (node, ends) = leader(Some((b"a", gate)));
        let pending = node.submit(*b"a");
        ends.begins.recv().expect("it is written");
        let opener = thread::spawn(move || {
            note!("the disk goes on");
            opens.try_send(()).expect("there is room");
        });
        drop(node);
        note!("dropped");
        has_ended(&ends);
        opener.join().expect("no panic");
        vec![check(pending, b"a", &ends)]
    });
}

/// The scenario is node 2, and wins term 3 while a caller proposes to the leader of term 2.
#[test]
fn a_step_down_gives_one_outcome() {
    explore("step_down", 1, &["refused", "superseded"], || {
        let (node, ends) = calm(|| {
            let (node, ends) = start(2, None);
            hand_over(&node, 2, 1);
            ends.next(vote_in(2)).answer(yes(2));
            ends.begins.recv().expect("it leads in term 2");
            (node, ends)
        });
        let told = thread::scope(|scope| {
            let caller = scope.spawn(|| check(node.submit(*b"a"), b"a", &ends));
            let command = |it: &[u8]| Entry { term: 3, payload: Payload::Command(it.into()) };
            let (entries, previous) = (vec![command(b"x"), command(b"y")], Position::default());
            let append = AppendRequest { term: 3, previous, entries, commit: 2 };
            node.serve(2, Request::Append(append), Answerer::new(|_| {}));
            note!("term 3");
            caller.join().expect("no panic")
        });
        // The machine applies what the other committed.
        calm(|| {
            (0..2).for_each(|_| ends.applied.recv().expect("the node lives"));
            drop(node);
        });
        assert_eq!(look(&ends.traces, |it| it.applied.clone()), [b"x", b"y"]);
        vec![told]
    });
}

/// The scenario is nodes 2 and 3. A vote of node 2 for term 2 comes when the node runs in term 4.
#[test]
fn a_late_vote_makes_no_leader() {
    explore("late_vote", 1, &["refused"], || {
        let (node, ends, late) = calm(|| {
            let (node, ends) = start(3, None);
            hand_over(&node, 3, 1);
            let late = ends.next(|to, request| to == 2 && vote_in(2)(to, request));
            (node, ends, late)
        });
        thread::scope(|scope| {
            scope.spawn(|| {
                note!("the late vote comes");
                late.answer(yes(2));
            });
            hand_over(&node, 3, 3);
        });
        calm(|| {
            let vote = ends.next(|to, request| to == 3 && vote_in(4)(to, request));
            // One of three is for it, and one was.
            let told = check(node.submit(*b"a"), b"a", &ends);
            let led = look(&ends.traces, |it| it.written.iter().any(|entry| entry.term == 4));
            assert!(!led, "it led by a vote of another term");
            ends.begins.try_iter().for_each(drop);
            vote.answer(yes(4));
            ends.begins.recv().expect("it leads");
            drop(node);
            vec![told]
        })
    });
}
