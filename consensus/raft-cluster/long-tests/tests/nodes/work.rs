//! What clients and readers are told is true, while members, leaders and snapshots change.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, ThreadId};
use std::time::Duration;

use raft_cluster::{Change, Config, Error, Index, Machine, Node, Position, Sessions};

use crate::cluster::{Cluster, Fate, LIMIT, client};
use crate::disk::Brake;
use crate::news::lock;
use crate::stop::ends;
use crate::tape::Tape;
use crate::wires::Weather;

/// No busy machine holds up heartbeats so long.
fn calm(config: &mut Config) {
    config.election = Duration::from_millis(400);
}

#[test]
fn a_read_sees_what_was_answered_before_it() {
    let cluster = Cluster::new(3);
    let mut read = 0;
    for number in 0..50 {
        let index = cluster.one([number], 1);
        // Whoever answers, at whatever moment, knows it.
        for last in cluster.nodes().filter_map(|node| node.read(Tape::last).ok()) {
            assert!(last >= index, "read {last} after {index} was answered");
            read += 1;
        }
    }
    assert!(read > 25, "the leader was read: {read} times");
}

#[test]
fn a_leader_that_was_cut_off_reads_nothing() {
    let cluster = Cluster::new(3);
    cluster.one([1], 3);
    let old = cluster.leader();
    cluster.cut_off([old]);
    let read = cluster.node(old).read(Tape::last);
    assert!(matches!(read, Err(Error::NotLeader { .. })), "{read:?}");
    cluster.one([2], 2);
    assert!(cluster.node(old).read(Tape::last).is_err());
}

#[test]
fn a_stale_read_needs_no_leader() {
    let cluster = Cluster::new(3);
    let index = cluster.one([1], 3);
    cluster.cut_off(1..=3);
    cluster.has_no_leader();
    for node in cluster.nodes() {
        assert_eq!(node.read_stale(Tape::last), Ok(index));
    }
}

#[test]
fn a_command_in_whose_place_another_stands_says_so() {
    let cluster = Cluster::with(3, calm);
    cluster.one([1], 3);
    let old = cluster.leader();
    let before = cluster.node(old).status().unwrap().last;
    cluster.cut_off([old]);
    let lost = cluster.node(old).submit(vec![2]);
    let last = cluster.node(old).status().unwrap().last;
    assert_eq!(last, Position { index: before.index + 1, ..before }, "it stands in its log");
    cluster.one([3], 2);
    cluster.mend([old]);
    assert_eq!(lost.fate(), Err(Error::Superseded));
    cluster.one([4], 3);
    assert_eq!(cluster.shelf.count_of(&[2]), 0);
}

/// Changes who takes part, whoever leads, as soon as that can be.
fn change(cluster: &Cluster, changes: &[Change]) {
    let try_it = || {
        let leader = cluster.find_leader()?;
        match cluster.node(leader).change(changes) {
            // It was done by the try before, whose outcome nobody knew.
            Ok(()) | Err(Error::Members(_)) => Some(()),
            Err(_) => None,
        }
    };
    cluster.news.until(LIMIT, try_it).expect("it can be changed");
}

#[test]
fn members_come_and_go_while_clients_work() {
    let mut cluster = Cluster::new(3);
    cluster.one([1], 3);
    cluster.start(4);
    cluster.start(5);
    let doors: Vec<_> = (1..=5).map(|id| cluster.handle(id)).collect();
    let is_over = AtomicBool::new(false);
    let answered: Vec<(Vec<u8>, Index)> = thread::scope(|scope| {
        let (doors, is_over) = (&doors, &is_over);
        let client = scope.spawn(move || client(7, doors, is_over));
        change(&cluster, &[Change::Learner(4)]);
        change(&cluster, &[Change::Voter(4)]);
        change(&cluster, &[Change::Voter(5)]);
        cluster.one([2], 5);
        // Two at once, through a joint membership; one of them may lead.
        change(&cluster, &[Change::Remove(1), Change::Remove(2)]);
        cluster.kill(1);
        cluster.kill(2);
        cluster.one([3], 3);
        is_over.store(true, Ordering::SeqCst);
        client.join().unwrap()
    });
    assert!(cluster.leader() >= 3);
    assert!(!answered.is_empty(), "the client was served");
    for (command, index) in answered {
        assert_eq!(cluster.shelf.command(index), Some(command));
    }
}

#[test]
fn the_lead_is_handed_over() {
    let cluster = Cluster::new(3);
    for round in 0..5 {
        cluster.one([round], 3);
        let leader = cluster.leader();
        let next = cluster.after(leader, 1);
        assert!(cluster.node(next).transfer(leader).is_err(), "only the leader hands over");
        let end = || {
            // It may have to be said again: to whoever leads by now.
            let leader = cluster.find_leader()?;
            let _ = cluster.node(leader).transfer(next);
            (leader == next).then_some(())
        };
        cluster.news.until(LIMIT, end).expect("it leads");
    }
    cluster.one([100], 3);
}

fn small(config: &mut Config) {
    (config.snapshot_after, config.chunk) = (1000, 5);
}

#[test]
fn a_node_puts_in_its_snapshot_once() {
    let mut cluster = Cluster::with(1, small);
    // A snapshot is written in the background. The second starts only when the first is on disk.
    let mut last: u64 = 0;
    while cluster.shelf.snapshots(1).0 < 2 {
        assert!(last < 100_000, "no second snapshot was taken");
        last = cluster.one(last.to_le_bytes(), 1);
    }
    assert_eq!(cluster.shelf.snapshots(1).1, 0);
    cluster.restart(1);
    // Whoever reads the first state of a node reads at least its snapshot.
    assert!(cluster.node(1).read_stale(Tape::last).unwrap() > 0);
    cluster.until_done(last, 1);
    assert_eq!(cluster.shelf.snapshots(1).1, 1);
}

/// Holds money, and remembers which payments it took.
struct Purse {
    taken: Sessions<u8, u8, u64>,
    money: u64,
}

impl Purse {
    fn new() -> Self {
        Self { taken: Sessions::new(1000), money: 0 }
    }
}

impl Machine for Purse {
    type Answer = u64;

    fn apply(&mut self, _: Index, command: &[u8]) -> u64 {
        let money = &mut self.money;
        let take = |amount: &u8| {
            *money += u64::from(*amount);
            *money
        };
        *self.taken.once(&command[0], command[1], take).expect("names are used once")
    }

    fn snapshot(&self) -> Vec<u8> {
        let payments = self.taken.answers().flat_map(|(name, amount, answer)| {
            [&[*name, *amount][..], &answer.to_le_bytes()].concat()
        });
        self.money.to_le_bytes().into_iter().chain(payments).collect()
    }

    fn restore(&mut self, snapshot: &[u8]) {
        let (money, payments) = snapshot.split_at(8);
        self.money = u64::from_le_bytes(money.try_into().unwrap());
        self.taken = Sessions::new(1000);
        for payment in payments.chunks(10) {
            let answer = u64::from_le_bytes(payment[2..].try_into().unwrap());
            self.taken.remember(payment[0], payment[1], answer);
        }
    }
}

/// Messages are lost, a node falls, snapshots are taken; each payment is proposed several times.
#[test]
fn a_command_is_done_once_however_often_it_is_proposed() {
    let mut cluster = Cluster::of(3, small, |_| Purse::new());
    cluster.wires.set(Weather::BAD);
    let mut total = 0;
    for name in 0..60_u8 {
        if name % 20 == 10 {
            let leader = cluster.leader();
            cluster.restart(leader);
        }
        let mut answers = Vec::new();
        let pay = || {
            let node = cluster.node(cluster.find_leader()?);
            let all = [(); 2].map(|()| node.submit(vec![name, name]));
            for pending in all {
                let answer = pending.wait_timeout(Duration::from_millis(200));
                answers.extend(answer.ok().and_then(Result::ok));
            }
            (answers.len() >= 2).then_some(())
        };
        cluster.news.until(LIMIT, pay).expect("it is taken");
        total += u64::from(name);
        assert!(answers.iter().all(|answer| *answer == total), "{answers:?}, not {total}");
    }
    let mut disks = cluster.disks.values();
    let held = disks.any(|disk| lock(&disk.found).snapshot.is_some());
    assert!(held, "there were snapshots");
}

/// 22: something slow, or something that asks the node itself, was called under the lock. Here a disk, a
/// machine and a network call their own node while they work for it. So many commands are proposed: each makes more work for a disk.
const MOST: u64 = 5;
/// What is proposed on the way.
const ERRAND: &[u8] = b"on the way";

/// How often the node was asked, and answered, on the way.
#[derive(Default)]
struct Count {
    asked: AtomicU64,
    answered: AtomicU64,
    proposed: AtomicU64,
}

/// Whoever comes by this brake calls the node.
fn errand(cluster: &Cluster, brake: &Brake) -> Arc<Count> {
    let count = Arc::new(Count::default());
    let (node, counted) = (cluster.handle(1), Arc::clone(&count));
    brake.send_on(move || {
        counted.asked.fetch_add(1, Ordering::SeqCst);
        if node.with(Node::status).is_some() {
            counted.answered.fetch_add(1, Ordering::SeqCst);
        }
        if counted.proposed.fetch_add(1, Ordering::SeqCst) < MOST {
            node.with(|node| drop(node.submit(ERRAND.to_vec())));
        }
    });
    count
}

/// A cluster of so many nodes goes on, and whoever asked was answered.
fn goes_on(nodes: u64, brake: impl Fn(&Cluster) -> Arc<Brake> + Send + 'static) {
    ends(move || {
        let cluster = Cluster::new(nodes);
        cluster.one([1], nodes as usize);
        let brake = brake(&cluster);
        let count = errand(&cluster, &brake);
        for number in 0..10 {
            let pending = cluster.node(cluster.leader()).submit(vec![2, number]);
            let fate = pending.fate();
            assert!(!matches!(fate, Err(Error::Unknown)), "{fate:?}");
        }
        let proposed = || (cluster.shelf.count_of(ERRAND) > 0).then_some(());
        cluster.news.until(LIMIT, proposed).expect("what was proposed on the way is done");
        brake.send_on(|| ());
        // Whoever is on the way comes back before the node falls.
        let done = || {
            let answered = count.answered.load(Ordering::SeqCst);
            (answered == count.asked.load(Ordering::SeqCst)).then_some(answered)
        };
        let answered = cluster.news.until(LIMIT, done).expect("all are answered");
        assert!(answered > 0, "nobody asked");
    });
}

#[test]
fn a_disk_that_asks_its_node_is_answered() {
    goes_on(1, |cluster| Arc::clone(&cluster.disks[&1].brake));
}

#[test]
fn a_machine_that_asks_its_node_is_answered() {
    goes_on(1, |cluster| Arc::clone(&cluster.brakes[&1]));
}

/// Whatever node 1 sends comes by here.
fn network(cluster: &Cluster) -> Arc<Brake> {
    let leads = || {
        let leader = cluster.find_leader()?;
        let _ = cluster.node(leader).transfer(1);
        (leader == 1).then_some(())
    };
    cluster.news.until(LIMIT, leads).expect("the lead is handed over");
    Arc::clone(&cluster.wires.brake)
}

#[test]
fn a_network_that_asks_its_node_is_answered() {
    goes_on(3, network);
}

/// Notes who applies what.
struct Witness(Arc<Mutex<Vec<(ThreadId, Index)>>>);

impl Machine for Witness {
    type Answer = ();

    fn apply(&mut self, index: Index, _: &[u8]) {
        lock(&self.0).push((thread::current().id(), index));
    }

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8]) {}
}

#[test]
fn one_thread_applies_in_the_order_of_the_log() {
    let seen: Arc<Mutex<Vec<_>>> = Arc::default();
    let witness = Arc::clone(&seen);
    let cluster = Cluster::of(1, |_| {}, move |_| Witness(witness.clone()));
    let leader = cluster.leader();
    let node = cluster.node(leader);
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for pending in [(); 100].map(|()| node.submit(vec![1])) {
                    pending.fate().unwrap();
                }
            });
        }
    });
    let seen = lock(&seen);
    assert_eq!(seen.len(), 400);
    assert!(seen.is_sorted_by(|(a, one), (b, other)| a == b && one < other));
}
