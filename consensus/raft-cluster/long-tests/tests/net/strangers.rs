//! Whoever calls a node, or is called by it, and is no node of this cluster.

use std::collections::VecDeque;
use std::io::Write as _;
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use borsh::to_vec;
use raft_cluster::net::Options;
use simnet::Rng;

use crate::place::{CLUSTER, Place, append, options, vote};
use crate::raw::{BEAT, REPLY, REQUEST, Raw, frame, greeting, head, question};

const SOON: Duration = Duration::from_millis(400);

#[test]
fn nodes_that_do_not_belong_together_say_why_they_do_not_speak() {
    let [one, third, twin] = [1, 3, 1].map(|id| Place::new(options(id)));
    let other = Place::new(Options { cluster: CLUSTER + 1, ..options(2) });
    for (caller, peer, address, reason) in [
        (&other, 1, &*one.address, "the peer refused: the node belongs to another cluster"),
        (&one, 2, &other.address, "another cluster"),
        (&third, 2, &one.address, "another node listens at that address"),
        (&twin, 2, &one.address, "another node listens at that address"),
        (&third, 4, "127.0.0.1:1", "the peer cannot be reached"),
        (&third, 5, "no port", "the peer cannot be reached"),
    ] {
        caller.wire.connect(peer, address);
        caller.is_refused_by(peer, reason);
    }
    assert_eq!(one.served() + other.served() + third.served(), 0);
}

/// The second has the first one's name and another disk: a copy of its configuration, or the first one after
/// it has lost its disk.
#[test]
fn of_two_nodes_under_one_name_the_second_is_refused() {
    let [one, two] = [options(1), options(2)].map(Place::new);
    let second = Place::new(Options { disk: 99, ..options(2) });
    one.join(2, &two);
    two.join(1, &one);
    second.wire.connect(1, &one.address);
    second.is_refused_by(1, "was seen with another disk");
    two.is_answered_by(1);
    one.is_answered_by(2);
    // It is remembered though the first is gone, and until its name is given up.
    drop(two);
    one.loses(2);
    one.wire.connect(2, &second.address);
    one.is_refused_by(2, "this node refused: a node with that ID was seen with another disk");
    second.is_refused_by(1, "was seen with another disk");
    one.wire.disconnect(2);
    second.has(1);
    second.is_answered_by(1);
}

/// Its old disk was remembered for as long as it took part, and it was refused.
#[test]
fn who_greeted_before_it_took_part_may_have_another_disk_now() {
    let [one, before] = [options(1), options(2)].map(Place::new);
    before.join(1, &one);
    drop(before);
    one.join(2, &Place::new(Options { disk: 99, ..options(2) }));
}

#[test]
fn a_greeting_that_is_none_of_this_version_is_refused() {
    let one = Place::new(options(1));
    for (said, reason) in [
        (head(2, &[7; 300]), "upgrade the older one"),
        (b"GET / HTTP/1.1\r\nHost: one\r\n\r\n".to_vec(), "not a Raft node"),
        (greeting(CLUSTER, 0, 90, 1), "0 is not a valid"),
        (head(1, &[1; 31]), "Unexpected length"),
        (head(1, &vec![0xff; 60_000]), "Unexpected length"),
        (head(1, &[&greeting(CLUSTER, 9, 90, 1)[12..], &[0xff]].concat()), "Not all bytes"),
        (greeting(CLUSTER + 1, 9, 90, 1), "another cluster"),
        (greeting(CLUSTER, 9, 90, 2), "another node listens"),
        (greeting(CLUSTER, 1, 90, 1), "the same ID"),
    ] {
        let mut raw = Raw::to(&one);
        raw.say(&said);
        let answer = raw.answer();
        assert!(answer.contains(reason), "not for '{reason}': {answer}");
        raw.says_no_more();
        raw.is_ended();
    }
    assert_eq!(one.served(), 0);
}

/// And the frames before it count.
#[test]
fn a_frame_that_is_none_ends_its_connection() {
    let one = Place::new(Options { max_pending_bytes: 1000, ..options(1) });
    let flipped = |at: usize| {
        let mut bytes = question(3);
        bytes[at] ^= 0x10;
        bytes
    };
    let long = to_vec(&append(1_100)).expect("memory takes it");
    let bad = [
        frame(REQUEST, 3, &long),
        [0xff; 8].to_vec(),
        1_010_u32.to_le_bytes().repeat(2),
        8_u32.to_le_bytes().repeat(5),
        0_u32.to_le_bytes().repeat(5),
        frame(REQUEST, 3, &[]),
        frame(REQUEST, 3, &[9; 40]),
        frame(6, 3, &[]),
        // To who never asked.
        frame(REPLY, 3, &[0]),
        flipped(5),
        flipped(8),
        flipped(10),
        flipped(30),
    ];
    for (round, bytes) in (1..).zip(bad) {
        let mut raw = Raw::greeted(&one);
        raw.say(&question(7));
        assert_eq!(raw.next(), (REPLY, 7));
        raw.say(&[bytes, question(8)].concat());
        raw.is_ended();
        assert_eq!(one.served(), round, "what came behind was not read");
    }
    let mut cut = Raw::greeted(&one);
    cut.say(&question(7)[..20]);
    cut.says_no_more();
    cut.is_ended();
    one.is_alone();
}

#[test]
fn a_peer_that_is_another_one_or_answers_what_nobody_asked_is_left() {
    let one = Place::new(Options { timeout: Duration::from_mins(1), ..options(1) });
    let mad = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    one.wire.connect(9, mad.local_addr().expect("it is bound").to_string());
    let answers = |bytes: &[u8]| {
        let mut raw = Raw(mad.accept().expect("it calls").0);
        assert_eq!(raw.answer(), "node 1 is here");
        raw.say(bytes);
        raw
    };
    let _other = answers(&greeting(CLUSTER, 8, 80, 1));
    one.is_refused_by(9, "this node refused: another node listens");
    let _mad = answers(&[greeting(CLUSTER, 9, 90, 1), frame(REPLY, 3, &[0])].concat());
    one.is_refused_by(9, "never sent");
}

#[test]
fn who_stalls_is_let_go() {
    let one = Place::new(Options { timeout: SOON, ..options(1) });
    // Before its greeting, or behind it.
    Raw::to(&one).is_ended();
    Raw::greeted(&one).is_ended();
    // Each byte comes in time, and all of them never.
    let (mut drips, start) = (Raw::to(&one), Instant::now());
    while one.wire.incoming_connections() != (0, 0) || start.elapsed() < SOON / 2 {
        assert!(start.elapsed() < SOON * 10, "it stays");
        drips.say(b"r");
        thread::park_timeout(Duration::from_millis(20));
    }
    // One that says now and then that it lives may stay longer.
    let (mut raw, start) = (Raw::greeted(&one), Instant::now());
    while start.elapsed() < SOON * 2 {
        raw.say(&[frame(BEAT, 0, &[]), question(5)].concat());
        assert_eq!(raw.next(), (REPLY, 5));
        thread::park_timeout(SOON / 10);
    }
    // It was called, and is silent: before it greets, and behind.
    let silent = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    one.wire.connect(8, silent.local_addr().expect("it is bound").to_string());
    one.is_refused_by(8, "sent no greeting");
    // Some of these calls are over, and it calls again.
    let _open = [(); 3].map(|()| {
        let (mut socket, _) = silent.accept().expect("it calls");
        socket.write_all(&greeting(CLUSTER, 8, 80, 1)).map(|()| socket)
    });
    one.has(8);
    assert_eq!(one.hears(8, vote(1)), None);
    one.loses(8);
}

#[test]
fn a_thousand_that_never_greet_keep_no_node_out() {
    let [one, two] = [options(1), options(2)].map(Place::new);
    let mut idle = VecDeque::new();
    for _ in 0..1000 {
        idle.push_back(Raw::to(&one));
        assert!(one.wire.incoming_connections().1 <= 64);
        // No more wait in the system's queue: these were let in, and let go.
        if idle.len() > 200 {
            idle.pop_front().expect("there are many").is_ended();
        }
    }
    two.join(1, &one);
    two.is_answered_by(1);
}

/// It has lost its first connection, and this side has not noticed.
#[test]
fn a_second_connection_of_a_node_takes_the_place_of_the_first() {
    let one = Place::new(options(1));
    let mut first = Raw::greeted(&one);
    let _second = Raw::greeted(&one);
    first.is_ended();
}

/// From its beginning, behind the magic, behind a greeting, and within a frame.
#[test]
fn random_bytes_disturb_nobody() {
    let greeted = greeting(CLUSTER, 9, 90, 1);
    let within = [&greeted[..], &question(1)].concat();
    noise([options(1), options(2)], &[b"", b"raftwire\x01\0", &greeted, &within]);
}

/// Sends random bytes behind one of these beginnings, while two nodes talk.
pub(crate) fn noise(pair: [Options; 2], begins: &[&[u8]]) {
    let deep = std::env::var_os("COOKBOOK_DEEP").is_some();
    let during = Duration::from_secs(if deep { 60 } else { 2 });
    let [one, two] = pair.map(Place::new);
    two.join(1, &one);
    let is_over = AtomicBool::new(false);
    let (connections, answered) = thread::scope(|scope| {
        let noise = scope.spawn(|| {
            let (mut rng, mut connections) = (Rng::new(4), 0);
            while !is_over.load(Ordering::SeqCst) {
                let noise: Vec<_> = (0..rng.below(3000)).map(|_| rng.next() as u8).collect();
                Raw::to(&one)
                    .say(&[rng.pick(begins).expect("there are some"), &noise[..]].concat());
                connections += 1;
            }
            connections
        });
        let (start, mut answered) = (Instant::now(), 0);
        while start.elapsed() < during || answered <= 100 {
            assert!(two.hears(1, vote(2)).is_some(), "it disturbs");
            answered += 1;
        }
        is_over.store(true, Ordering::SeqCst);
        (noise.join().expect("it makes noise"), answered)
    });
    assert!(connections > 100, "{connections} of noise, {answered} answers");
    assert!(two.is_up(1));
}
