//! Connections from or to something that is not a well-behaved node of this cluster.
//!
//! A node must refuse or close such a connection, say why, and keep serving its other peers. Most
//! tests send hand-made bytes to node 1 through a [`Raw`] connection.

use std::collections::VecDeque;
use std::io::Write as _;
use std::net::TcpListener;
use std::thread;
use std::time::{Duration, Instant};

use borsh::to_vec;
use raft_cluster::net::Options;
use simnet::Rng;

use crate::peer::{CLUSTER, Peer, append, options, vote};
use crate::raw::{
    GREETING_HEADER_BYTES, KEEPALIVE, REPLY, REQUEST, Raw, frame, greeting, request,
    valid_greeting, with_header,
};
use crate::{TIMEOUT, is_deep, pause};

/// The timeout in the tests that wait for it to expire.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// A node keeps at most this many connections open that have not sent a greeting.
const MAX_WITHOUT_GREETING: usize = 64;

#[test]
fn a_failed_connection_reports_its_reason() {
    let [one, third, same_id] = [1, 3, 1].map(|id| Peer::new(options(id)));
    let other = Peer::new(Options { cluster: CLUSTER + 1, ..options(2) });
    for (caller, peer, address, reason) in [
        (&other, 1, &*one.address, "the peer refused: the node belongs to another cluster"),
        (&one, 2, &other.address, "another cluster"),
        (&third, 2, &one.address, "another node listens at that address"),
        (&same_id, 2, &one.address, "another node listens at that address"),
        (&third, 4, "127.0.0.1:1", "the peer cannot be reached"),
        (&third, 5, "no port", "the peer cannot be reached"),
    ] {
        caller.wire.connect(peer, address);
        caller.wait_for_error(peer, reason);
    }
    assert_eq!(one.requests_received() + other.requests_received() + third.requests_received(), 0);
}

/// The second node has another disk. It may come from a copied configuration, or be the first node
/// after the loss of its disk.
#[test]
fn a_second_node_with_the_same_id_is_refused() {
    let [one, two] = [options(1), options(2)].map(Peer::new);
    let second = Peer::new(Options { disk: 99, ..options(2) });
    one.connect(2, &two);
    two.connect(1, &one);
    second.wire.connect(1, &one.address);
    second.wait_for_error(1, "was seen with another disk");
    two.assert_can_reach(1);
    one.assert_can_reach(2);
    // The first disk is remembered after its node has gone, until that peer is removed.
    drop(two);
    one.wait_until_disconnected(2);
    one.wire.connect(2, &second.address);
    one.wait_for_error(2, "this node refused: a node with that ID was seen with another disk");
    second.wait_for_error(1, "was seen with another disk");
    one.wire.disconnect(2);
    second.wait_until_connected(1);
    second.assert_can_reach(1);
}

/// The disk from such a node's first greeting used to be remembered, so it was refused when it
/// joined.
#[test]
fn a_node_that_was_never_a_peer_may_change_its_disk() {
    let [one, before] = [options(1), options(2)].map(Peer::new);
    before.connect(1, &one);
    drop(before);
    one.connect(2, &Peer::new(Options { disk: 99, ..options(2) }));
}

#[test]
fn an_invalid_greeting_is_refused_with_a_reason() {
    let one = Peer::new(options(1));
    let body_with_extra_byte = [&valid_greeting()[GREETING_HEADER_BYTES..], &[0xff]].concat();
    for (bytes, reason) in [
        (with_header(2, &[7; 300]), "upgrade the older one"),
        (b"GET / HTTP/1.1\r\nHost: one\r\n\r\n".to_vec(), "not a Raft node"),
        (greeting(CLUSTER, 0, 90, 1), "0 is not a valid"),
        (with_header(1, &[1; 31]), "Unexpected length"),
        (with_header(1, &vec![0xff; 60_000]), "Unexpected length"),
        (with_header(1, &body_with_extra_byte), "Not all bytes"),
        (greeting(CLUSTER + 1, 9, 90, 1), "another cluster"),
        (greeting(CLUSTER, 9, 90, 2), "another node listens"),
        (greeting(CLUSTER, 1, 90, 1), "the same ID"),
    ] {
        let mut raw = Raw::connect(&one);
        raw.send(&bytes);
        let answer = raw.read_greeting();
        assert!(answer.contains(reason), "expected {reason:?} in {answer:?}");
        raw.finish_sending();
        raw.expect_close();
    }
    assert_eq!(one.requests_received(), 0);
}

/// The frames before it are handled, and those after it are not.
#[test]
fn an_invalid_frame_closes_its_connection() {
    let one = Peer::new(Options { max_pending_bytes: 1000, ..options(1) });
    for (round, bytes) in (1..).zip(invalid_frames()) {
        let mut raw = Raw::greeted(&one);
        raw.send(&request(7));
        assert_eq!(raw.read_frame(), (REPLY, 7));
        raw.send(&[bytes, request(8)].concat());
        raw.expect_close();
        assert_eq!(one.requests_received(), round, "a later frame was handled");
    }
    let mut truncated = Raw::greeted(&one);
    truncated.send(&request(7)[..20]);
    truncated.finish_sending();
    truncated.expect_close();
    one.wait_until_no_incoming();
}

/// Returns frames that a node with a limit of 1,000 pending bytes must reject.
fn invalid_frames() -> Vec<Vec<u8>> {
    let with_flipped_bit = |offset: usize| {
        let mut bytes = request(3);
        bytes[offset] ^= 0x10;
        bytes
    };
    let large_request = to_vec(&append(1_100)).unwrap();
    vec![
        // One frame above the limit, and two headers that announce such a frame.
        frame(REQUEST, 3, &large_request),
        [0xff; 8].to_vec(),
        1_010_u32.to_le_bytes().repeat(2),
        // Lengths that leave no space for a kind and a number.
        8_u32.to_le_bytes().repeat(5),
        0_u32.to_le_bytes().repeat(5),
        // Bodies that are not requests.
        frame(REQUEST, 3, &[]),
        frame(REQUEST, 3, &[9; 40]),
        // An unknown kind.
        frame(6, 3, &[]),
        // A reply, on a connection that carries requests.
        frame(REPLY, 3, &[0]),
        // Corruption in the checksum, the kind, the number and the body.
        with_flipped_bit(5),
        with_flipped_bit(8),
        with_flipped_bit(10),
        with_flipped_bit(30),
    ]
}

#[test]
fn a_dialed_peer_with_a_wrong_id_or_an_unsolicited_reply_is_dropped() {
    let one = Peer::new(Options { timeout: Duration::from_mins(1), ..options(1) });
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    one.wire.connect(9, listener.local_addr().unwrap().to_string());
    let accept_and_send = |bytes: &[u8]| {
        let mut raw = Raw(listener.accept().unwrap().0);
        assert_eq!(raw.read_greeting(), "this is node 1");
        raw.send(bytes);
        raw
    };
    let _wrong_id = accept_and_send(&greeting(CLUSTER, 8, 80, 1));
    one.wait_for_error(9, "this node refused: another node listens");
    let _unsolicited = accept_and_send(&[valid_greeting(), frame(REPLY, 3, &[0])].concat());
    one.wait_for_error(9, "never sent");
}

#[test]
fn a_silent_connection_is_closed() {
    let one = Peer::new(Options { timeout: SHORT_TIMEOUT, ..options(1) });
    let mut before_greeting = Raw::connect(&one);
    let mut after_greeting = Raw::greeted(&one);
    before_greeting.expect_close();
    after_greeting.expect_close();
}

/// Each byte arrives in time, but the whole greeting would take far longer than the timeout.
#[test]
fn a_connection_that_trickles_its_greeting_is_closed() {
    let one = Peer::new(Options { timeout: SHORT_TIMEOUT, ..options(1) });
    let mut raw = Raw::connect(&one);
    raw.send(&with_header(1, &vec![0; 60_000])[..GREETING_HEADER_BYTES]);
    let start = Instant::now();
    while one.has_incoming() || start.elapsed() < SHORT_TIMEOUT / 2 {
        assert!(start.elapsed() < TIMEOUT, "the connection is still open");
        raw.send(&[0]);
        pause(Duration::from_millis(20));
    }
}

#[test]
fn an_active_connection_outlasts_the_timeout() {
    let one = Peer::new(Options { timeout: SHORT_TIMEOUT, ..options(1) });
    let mut raw = Raw::greeted(&one);
    let start = Instant::now();
    while start.elapsed() < SHORT_TIMEOUT * 2 {
        raw.send(&[frame(KEEPALIVE, 0, &[]), request(5)].concat());
        assert_eq!(raw.read_frame(), (REPLY, 5));
        pause(SHORT_TIMEOUT / 10);
    }
}

#[test]
fn a_dialed_peer_that_stays_silent_is_dropped() {
    let one = Peer::new(Options { timeout: SHORT_TIMEOUT, ..options(1) });
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    one.wire.connect(8, silent.local_addr().unwrap().to_string());
    one.wait_for_error(8, "sent no greeting");
    // Some of the queued connections have already timed out, so answer several of them.
    let mut open_sockets = Vec::new();
    for _ in 0..3 {
        let (mut socket, _) = silent.accept().unwrap();
        let sent = socket.write_all(&greeting(CLUSTER, 8, 80, 1));
        if sent.is_ok() {
            open_sockets.push(socket);
        }
    }
    one.wait_until_connected(8);
    assert_eq!(one.call(8, vote(1)), None);
    one.wait_until_disconnected(8);
}

#[test]
fn a_thousand_silent_connections_do_not_lock_out_a_node() {
    let [one, two] = [options(1), options(2)].map(Peer::new);
    let mut idle = VecDeque::new();
    for _ in 0..1000 {
        idle.push_back(Raw::connect(&one));
        let (_, without_greeting) = one.wire.incoming_connections();
        assert!(without_greeting <= MAX_WITHOUT_GREETING);
        // Wait until old connections are closed, so that the listener's backlog does not overflow.
        if idle.len() > 200 {
            idle.pop_front().unwrap().expect_close();
        }
    }
    two.connect(1, &one);
    two.assert_can_reach(1);
}

/// The node may have lost its first connection without this side noticing.
#[test]
fn a_second_connection_from_a_node_replaces_the_first() {
    let one = Peer::new(options(1));
    let mut first = Raw::greeted(&one);
    let _second = Raw::greeted(&one);
    first.expect_close();
}

/// The bytes start at the beginning, after the magic number, after the greeting, or after a frame.
#[test]
fn random_bytes_do_not_affect_other_connections() {
    let greeted = valid_greeting();
    let magic_and_version = b"raftwire\x01\0";
    let after_frame = [&greeted[..], &request(1)].concat();
    assert_survives_random_bytes(
        [options(1), options(2)],
        &[b"", magic_and_version, &greeted, &after_frame],
    );
}

/// Opens many connections to one node that send one of the prefixes and then random bytes. Meanwhile
/// every request from another node must be answered.
pub(crate) fn assert_survives_random_bytes(pair: [Options; 2], prefixes: &[&[u8]]) {
    let min_duration = Duration::from_secs(if is_deep() { 60 } else { 2 });
    let [one, two] = pair.map(Peer::new);
    two.connect(1, &one);
    let start = Instant::now();
    thread::scope(|scope| {
        let attacker = scope.spawn(|| {
            let mut rng = Rng::new(4);
            let mut connections = 0;
            while start.elapsed() < min_duration || connections <= 100 {
                let mut bytes = rng.pick(prefixes).unwrap().to_vec();
                for _ in 0..rng.below(3000) {
                    bytes.push(rng.next() as u8);
                }
                Raw::connect(&one).send(&bytes);
                connections += 1;
            }
        });
        let mut replies = 0;
        while !attacker.is_finished() || replies <= 100 {
            assert!(two.call(1, vote(2)).is_some(), "a request was lost");
            replies += 1;
        }
    });
    assert!(two.is_connected(1));
}
