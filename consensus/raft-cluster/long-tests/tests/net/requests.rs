//! Requests and replies between well-behaved nodes.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::thread;
use std::time::Duration;

use raft_cluster::Reply;
use raft_cluster::message::Answer;
use raft_cluster::net::{Bound, Options};

use crate::peer::{FakeNode, Peer, append, connected_pair, options, vote};
use crate::{TIMEOUT, wait_until};

#[test]
fn requests_and_replies_arrive_intact() {
    let [one, two] = connected_pair();
    // One request is larger than all buffers.
    for request in [vote(3), append(0), append(9 << 20), vote(4)] {
        let term = request.term();
        assert_eq!(one.call(2, request.clone()), Some(Reply { term, answer: Answer::Yes }));
        assert_eq!(two.node.requests.lock().last(), Some(&(1, request)));
    }
    assert_eq!(one.wire.info(2).as_deref(), Some("this is node 2"));
    assert_eq!(two.wire.info(1).as_deref(), Some("this is node 1"));
}

#[test]
fn requests_stay_in_order_and_get_their_own_replies() {
    let [one, two] = connected_pair();
    assert_pipelined_requests_stay_in_order(&one, &two);
    assert_concurrent_callers_get_their_own_replies(&one);
}

/// A reply repeats the term of its request, so the terms serve as sequence numbers.
fn assert_pipelined_requests_stay_in_order(one: &Peer, two: &Peer) {
    let pending: Vec<_> = (1..=500).map(|term| one.send(2, vote(term))).collect();

    for (term, pending) in (1..).zip(pending) {
        let reply = pending.recv_timeout(TIMEOUT).unwrap();
        assert_eq!(reply.map(|reply| reply.term), Some(term));
    }
    let received = two.node.requests.lock();
    let terms = received.iter().map(|(_, request)| request.term());
    assert!(terms.eq(1..=500));
}

/// No two calls use the same term, so a reply that goes to the wrong caller is noticed.
fn assert_concurrent_callers_get_their_own_replies(one: &Peer) {
    const CALLERS: u64 = 8;

    thread::scope(|scope| {
        for caller in 0..CALLERS {
            scope.spawn(move || {
                for round in 1..400 {
                    let term = round * CALLERS + caller;
                    let reply = one.call(2, vote(term));
                    assert_eq!(reply.map(|reply| reply.term), Some(term));
                }
            });
        }
    });
}

#[test]
fn a_restarted_peer_is_reconnected() {
    let [one, two] = connected_pair();
    two.stop_answering();
    let pending = [one.send(2, vote(1)), one.send(2, append(100))];
    wait_until("both requests have arrived", || two.requests_received() == 2);
    drop(two.tcp);
    // The pending requests are reported as lost.
    assert_eq!(pending.map(|pending| pending.recv_timeout(TIMEOUT)), [Ok(None); 2]);
    one.wait_until_disconnected(2);
    assert_eq!(one.call(2, vote(1)), None);
    let _two = Peer::bind(options(2), &two.address);
    one.wait_until_connected(2);
    one.assert_can_reach(2);
}

#[test]
fn the_sender_learns_that_a_request_was_dropped() {
    let [one, two] = connected_pair();
    two.stop_answering();
    let pending = one.send(2, vote(1));
    wait_until("the request has arrived", || two.requests_received() == 1);
    assert!(pending.try_recv().is_err(), "the request is pending");
    *two.node.unanswered.lock() = None;
    assert_eq!(pending.recv_timeout(TIMEOUT), Ok(None));
    assert_eq!(one.call(3, vote(1)), None, "there is no node 3");
    assert!(one.is_connected(2), "the connection stays open");
}

/// A reply can wait for a slow disk, while only keepalives are sent.
#[test]
fn a_connection_outlasts_its_timeout_while_a_reply_is_pending() {
    let short_timeout = |id| Options { timeout: Duration::from_secs(1), ..options(id) };
    let [one, two] = [1, 2].map(|id| Peer::new(short_timeout(id)));
    one.connect(2, &two);
    two.stop_answering();
    let pending = one.send(2, vote(1)).recv_timeout(Duration::from_millis(2500));
    assert!(pending.is_err(), "the connection was closed");
}

#[test]
fn peers_can_be_added_moved_and_removed() {
    let [one, two, moved_two] = [1, 2, 2].map(|id| Peer::new(options(id)));
    one.connect(2, &two);

    // Adding a peer again, or adding the node itself, has no effect.
    one.wire.connect(2, &two.address);
    one.wire.connect(1, &two.address);
    assert_eq!(one.wire.peers().len(), 1);

    // Node 2 moves to another address.
    one.wire.connect(2, &moved_two.address);
    wait_until("the new address is used", || {
        let _ = one.call(2, vote(1));
        moved_two.requests_received() > 0
    });

    // It can be removed, and added again.
    one.wire.disconnect(2);
    wait_until("the peer is removed", || one.call(2, vote(1)).is_none());
    assert!(one.wire.peers().is_empty());
    one.connect(2, &two);
}

#[test]
fn an_unresponsive_peer_takes_bounded_memory_and_delays_no_other() {
    let small = Options { max_pending_bytes: 1 << 20, ..options(1) };
    let [one, two, three] = [small, options(2), options(3)].map(Peer::new);
    one.connect(2, &two);
    one.connect(3, &three);
    two.stop_answering();

    // Large requests reach the limit on pending bytes, and small ones the limit on their number.
    for (request, limit) in [(append(4096), 255), (vote(1), 1024)] {
        let pending: Vec<_> = (0..5_000).map(|_| one.send(2, request.clone())).collect();
        let is_pending = |pending: &&Receiver<_>| pending.try_recv() == Err(TryRecvError::Empty);
        let waiting = || pending.iter().filter(is_pending).count();
        assert!((limit / 2..=limit).contains(&waiting()), "{} of {limit}", waiting());
        one.assert_can_reach(3);
        wait_until("no request is pending", || {
            // Drop the requests so far. More of them may still be in flight.
            drop(two.node.unanswered.lock().replace(Vec::new()));
            waiting() == 0
        });
    }
}

#[test]
fn a_request_above_the_limit_is_not_sent() {
    let [one, two] = [Options { max_pending_bytes: 1000, ..options(1) }, options(2)].map(Peer::new);
    one.connect(2, &two);
    assert_eq!(one.call(2, append(1000)), None);
    assert_eq!(two.requests_received(), 0);
    assert!(one.call(2, append(900)).is_some());
}

#[test]
fn stopping_the_network_releases_everything() {
    let [one, two] = connected_pair();
    two.connect(1, &one);
    two.stop_answering();
    one.wire.connect(3, "127.0.0.1:1");
    one.wire.connect(4, "no such host:1");
    let pending = one.send(2, vote(1));
    for Peer { node, wire, tcp, .. } in [one, two] {
        drop(tcp);
        assert_eq!(Arc::strong_count(&wire), 1);
        assert_eq!(Arc::strong_count(&node), 1);
        assert!(wire.peers().is_empty() && wire.incoming_connections() == (0, 0));
    }
    assert_eq!(pending.recv_timeout(TIMEOUT), Ok(None));
}

#[test]
fn the_network_does_not_keep_its_node_alive() {
    let [one, two] = connected_pair();
    let Peer { node, tcp, .. } = two;
    let weak = Arc::downgrade(&node);
    drop(node);
    assert_eq!(one.call(2, vote(1)), None);
    assert!(weak.upgrade().is_none());
    drop(tcp);
}

#[test]
fn invalid_options_are_rejected() {
    let assert_rejected = |options: Options, reason: &str| {
        let error = Bound::new(options, "127.0.0.1:0").unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
    };
    assert_rejected(options(0), "start at 1");
    assert_rejected(Options { info: "x".repeat(1025), ..options(1) }, "1,024 bytes");
    assert_rejected(Options { timeout: Duration::ZERO, ..options(1) }, "at least a millisecond");
    assert_rejected(Options { max_pending_bytes: 0, ..options(1) }, "between 1 byte and");
    let bound = Bound::new(options(1), "127.0.0.1:0").unwrap();
    assert!(Bound::new(options(2), bound.local_addr()).is_err(), "the address is taken");
    drop(bound.serve(&Arc::new(FakeNode::default())));
}
