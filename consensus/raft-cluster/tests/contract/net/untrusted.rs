//! Connections from or to something that is not a well-behaved node of this cluster.
//!
//! A node must refuse or close such a connection, say why, and keep serving its other peers. Most
//! tests send hand-made bytes to node 1 through a [`Raw`] connection.

use std::collections::VecDeque;
use std::io::Write as _;
use std::net::TcpListener;
use std::thread;
use std::time::{Duration, Instant};

use simnet::Rng;

use crate::net::peer::Peer;
use crate::net::raw::{
    GREETING_HEADER_BYTES, REPLY, REQUEST, Raw, VERSION, frame, greeting, handshake, request,
    with_header,
};
use crate::net::{TIMEOUT, is_deep, pause, wait_until};

/// A node closes a connection that has been silent for this long.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

#[test]
fn a_failed_connection_reports_its_reason() {
    let [one, two] = [1, 2].map(|id| Peer::founder(id, None));
    let with_other_founders = Peer::start(5, None, &[5, 6]).unwrap();
    for (id, address, reason) in [
        (2, &*two.address, "another cluster"),
        (3, &two.address, "another node listens at that address"),
        (4, "127.0.0.1:1", "the peer cannot be reached"),
        (5, &with_other_founders.address, "another cluster"),
    ] {
        one.dial(id, address);
        one.wait_for_error(id, reason);
    }
}

#[test]
fn an_invalid_greeting_is_refused_with_a_reason() {
    let one = Peer::founder(1, None);
    let body_with_extra_byte = [&greeting(9, 1)[GREETING_HEADER_BYTES..], &[0xff]].concat();
    for (bytes, reason) in [
        (with_header(VERSION + 1, &[7; 300]), "upgrade the older one"),
        (b"GET / HTTP/1.1\r\nHost: one\r\n\r\n".to_vec(), "not a Raft node"),
        (greeting(0, 1), "0 is not a valid"),
        (with_header(VERSION, &[1; 15]), "Unexpected length"),
        (with_header(VERSION, &vec![0xff; 60_000]), "Unexpected length"),
        (with_header(VERSION, &body_with_extra_byte), "Not all bytes"),
        (greeting(9, 2), "another node listens"),
        (greeting(1, 1), "the same ID"),
    ] {
        let mut raw = Raw::connect(&one);
        raw.send(&bytes);
        let answer = raw.read_greeting();
        assert!(answer.contains(reason), "expected {reason:?} in {answer:?}");
        raw.finish_sending();
        raw.expect_close();
    }
}

/// The frames before it are handled, and those after it are not.
#[test]
fn an_invalid_frame_closes_its_connection() {
    const LATER_REQUEST: u64 = 0x1234_5678;

    let one = Peer::founder(1, None);
    for bytes in invalid_frames() {
        let mut raw = Raw::accepted(&one);
        raw.assert_answers(7);
        raw.send(&[bytes, request(LATER_REQUEST)].concat());
        let received = raw.expect_close().received;
        let is_answered = received.windows(8).any(|part| part == LATER_REQUEST.to_le_bytes());
        assert!(!is_answered, "a later frame was handled");
    }
}

fn invalid_frames() -> Vec<Vec<u8>> {
    let with_flipped_bit = |offset: usize| {
        let mut bytes = request(3);
        bytes[offset] ^= 0x10;
        bytes
    };
    vec![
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
fn a_dialed_peer_that_misbehaves_is_dropped() {
    let one = Peer::founder(1, None);
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    one.dial(9, &listener.local_addr().unwrap().to_string());
    let header_above_the_limit = [0xff; 8].to_vec();
    for (bytes, reason) in [
        (Vec::new(), "sent no greeting"),
        (greeting(8, 1), "this node refused: another node listens"),
        ([handshake(), frame(REPLY, u64::MAX, &[0])].concat(), "never sent"),
        ([handshake(), header_above_the_limit].concat(), "the limit is"),
        (handshake(), "timed out"),
    ] {
        let mut raw = Raw(listener.accept().unwrap().0);
        assert_eq!(raw.read_greeting(), "this is node 1");
        raw.send(&bytes);
        one.wait_for_error(9, reason);
    }
}

#[test]
fn a_silent_connection_is_closed() {
    let one = Peer::founder(1, None);
    let mut before_greeting = Raw::connect(&one);
    let mut after_handshake = Raw::accepted(&one);
    before_greeting.expect_close();
    after_handshake.expect_close();
}

/// Each byte arrives in time, but the whole greeting would take far longer than the timeout.
#[test]
fn a_connection_that_trickles_its_greeting_is_closed() {
    let one = Peer::founder(1, None);
    let mut raw = Raw::connect(&one);
    raw.send(&with_header(VERSION, &vec![0; 60_000])[..GREETING_HEADER_BYTES]);
    let start = Instant::now();
    while raw.0.write_all(&[0]).is_ok() {
        assert!(start.elapsed() < TIMEOUT, "the connection is still open");
        pause(Duration::from_millis(20));
    }
}

#[test]
fn an_active_connection_outlasts_the_timeout() {
    let one = Peer::founder(1, None);
    let mut raw = Raw::accepted(&one);
    let start = Instant::now();
    while start.elapsed() < IDLE_TIMEOUT.mul_f64(1.5) {
        raw.assert_answers(5);
        pause(IDLE_TIMEOUT / 10);
    }
}

/// Old connections are closed to make way, long before they would time out.
#[test]
fn a_thousand_silent_connections_do_not_lock_out_a_node() {
    let one = Peer::founder(1, None);
    let mut idle = VecDeque::new();
    let start = Instant::now();
    for _ in 0..1000 {
        idle.push_back(Raw::connect(&one));
        // Wait until old connections are closed, so that the listener's backlog does not overflow.
        if idle.len() > 100 {
            idle.pop_front().unwrap().expect_close();
        }
    }
    assert!(start.elapsed() < 8 * IDLE_TIMEOUT, "the connections were closed by their timeout");
    Raw::accepted(&one).assert_answers(1);
}

/// The node may have lost its first connection without this side noticing.
#[test]
fn a_second_connection_from_a_node_replaces_the_first_once_it_is_accepted() {
    let one = Peer::founder(1, None);
    let mut first = Raw::accepted(&one);
    first.assert_answers(1);

    // This may be a node of another cluster that has the same ID.
    let mut stranger = Raw::connect(&one);
    stranger.send(&greeting(9, 1));
    stranger.read_greeting();
    first.assert_answers(2);

    Raw::accepted(&one).assert_answers(3);
    // These requests would keep it from timing out.
    wait_until("the first is closed", || first.0.write_all(&request(4)).is_err());
}

/// The bytes start at the beginning, after the magic number, after the greeting, or after a frame.
#[test]
fn random_bytes_do_not_affect_other_connections() {
    let magic_and_version = b"raftwire\x02\0";
    let after_frame = [handshake(), request(1)].concat();
    assert_survives_random_bytes(
        &Peer::founder(2, None),
        &Peer::joining(1, None),
        &[b"", magic_and_version, &greeting(9, 1), &handshake(), &after_frame],
    );
}

/// Opens many connections to node `one` that send one of the prefixes and then random bytes.
/// Meanwhile the leader writes, which needs node 1.
pub(crate) fn assert_survives_random_bytes(leader: &Peer, one: &Peer, prefixes: &[&[u8]]) {
    let min_duration = Duration::from_secs(if is_deep() { 60 } else { 2 });
    leader.add(1, &one.address);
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
                Raw::connect(one).send(&bytes);
                connections += 1;
            }
        });
        while !attacker.is_finished() {
            leader.write(b"during the attack");
        }
    });
    leader.write(b"after the attack");
}
