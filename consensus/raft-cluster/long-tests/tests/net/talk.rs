//! Two nodes that want to speak to each other.

use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::thread;
use std::time::Duration;

use raft_cluster::Reply;
use raft_cluster::message::Answer;
use raft_cluster::net::{Bound, Options};

use crate::place::{Board, Place, append, options, vote};
use crate::{LIMIT, until};

#[test]
fn a_question_comes_whole_and_so_does_its_answer() {
    let [one, two] = [1, 2].map(|id| Place::new(options(id)));
    one.join(2, &two);
    // Longer than any buffer on the way.
    for request in [vote(3), append(0), append(9 << 20), vote(4)] {
        let term = request.term();
        assert_eq!(one.hears(2, request.clone()), Some(Reply { term, answer: Answer::Yes }));
        assert_eq!(two.board.served.lock().last(), Some(&(1, request)));
    }
    assert_eq!(one.wire.info(2).as_deref(), Some("node 2 is here"));
    assert_eq!(two.wire.info(1).as_deref(), Some("node 1 is here"));
}

#[test]
fn questions_keep_their_order_and_answers_find_their_question() {
    let [one, two] = [1, 2].map(|id| Place::new(options(id)));
    one.join(2, &two);
    let said: Vec<_> = (1..=500).map(|term| one.ask(2, vote(term))).collect();
    for (term, said) in (1..).zip(said) {
        let reply = said.recv_timeout(LIMIT).expect("it is answered");
        assert_eq!(reply.map(|reply| reply.term), Some(term));
    }
    let served: Vec<_> = two.board.served.lock().iter().map(|(_, it)| it.term()).collect();
    assert!(served.into_iter().eq(1..=500));
    thread::scope(|scope| {
        for thread in 0..8 {
            let one = &one;
            scope.spawn(move || {
                for term in (1..400).map(|round| round * 8 + thread) {
                    assert_eq!(one.hears(2, vote(term)).map(|reply| reply.term), Some(term));
                }
            });
        }
    });
}

#[test]
fn a_peer_that_falls_and_comes_back_is_connected_again() {
    let [one, two] = [1, 2].map(|id| Place::new(options(id)));
    one.join(2, &two);
    *two.board.held.lock() = Some(Vec::new());
    let said = [one.ask(2, vote(1)), one.ask(2, append(100))];
    until("both are asked", || (two.served() == 2).then_some(()));
    drop(two.tcp);
    // What was not answered never will be.
    assert_eq!(said.map(|said| said.recv_timeout(LIMIT)), [Ok(None); 2]);
    one.loses(2);
    assert_eq!(one.hears(2, vote(1)), None);
    let _two = Place::at(options(2), &two.address);
    one.has(2);
    one.is_answered_by(2);
}

#[test]
fn who_is_answered_by_nobody_is_told_so() {
    let [one, two] = [1, 2].map(|id| Place::new(options(id)));
    one.join(2, &two);
    *two.board.held.lock() = Some(Vec::new());
    let said = one.ask(2, vote(1));
    until("it is asked", || (two.served() == 1).then_some(()));
    assert!(said.try_recv().is_err(), "it waits");
    *two.board.held.lock() = None;
    assert_eq!(said.recv_timeout(LIMIT), Ok(None));
    assert_eq!(one.hears(3, vote(1)), None, "nobody has that name");
    assert!(one.is_up(2), "and the link is up still");
}

/// Its answer waits for a slow disk, and meanwhile nobody has anything to say.
#[test]
fn a_peer_that_answers_late_lives() {
    let impatient = |id| Options { timeout: Duration::from_millis(400), ..options(id) };
    let [one, two] = [1, 2].map(|id| Place::new(impatient(id)));
    one.join(2, &two);
    *two.board.held.lock() = Some(Vec::new());
    let said = one.ask(2, vote(1)).recv_timeout(Duration::from_secs(1));
    assert!(said.is_err(), "the connection ended");
}

#[test]
fn peers_come_and_go_while_the_wire_is_up() {
    let [one, two, three] = [1, 2, 2].map(|id| Place::new(options(id)));
    one.join(2, &two);
    one.wire.connect(2, &two.address);
    one.wire.connect(1, &two.address);
    assert_eq!(one.wire.peers().len(), 1, "nothing has changed");
    // It has moved.
    one.wire.connect(2, &three.address);
    until("the other answers", || {
        let _ = one.hears(2, vote(1));
        (three.served() > 0).then_some(())
    });
    one.wire.disconnect(2);
    until("it is gone", || one.hears(2, vote(1)).is_none().then_some(()));
    assert!(one.wire.peers().is_empty());
    one.join(2, &two);
}

/// It costs so much memory and no more, and others are answered meanwhile.
#[test]
fn a_peer_that_does_not_answer_holds_up_nobody() {
    let small = Options { max_pending_bytes: 1 << 20, ..options(1) };
    let [one, two, three] = [small, options(2), options(3)].map(Place::new);
    one.join(2, &two);
    one.join(3, &three);
    *two.board.held.lock() = Some(Vec::new());
    for (request, most) in [(append(4096), 255), (vote(1), 1024)] {
        let said: Vec<_> = (0..5_000).map(|_| one.ask(2, request.clone())).collect();
        let waits = |said: &&Receiver<_>| said.try_recv() == Err(TryRecvError::Empty);
        let waiting = || said.iter().filter(waits).count();
        assert!((most / 2..=most).contains(&waiting()), "{} of {most}", waiting());
        one.is_answered_by(3);
        until("the room is free again", || {
            // Some may still be on their way.
            drop(two.board.held.lock().replace(Vec::new()));
            (waiting() == 0).then_some(())
        });
    }
}

#[test]
fn a_request_above_the_limit_is_not_sent() {
    let [one, two] =
        [Options { max_pending_bytes: 1000, ..options(1) }, options(2)].map(Place::new);
    one.join(2, &two);
    assert_eq!(one.hears(2, append(1000)), None);
    assert_eq!(two.served(), 0);
    assert!(one.hears(2, append(900)).is_some());
}

#[test]
fn a_wire_that_is_over_holds_nothing() {
    let [one, two] = [1, 2].map(|id| Place::new(options(id)));
    one.join(2, &two);
    two.join(1, &one);
    *two.board.held.lock() = Some(Vec::new());
    one.wire.connect(3, "127.0.0.1:1");
    one.wire.connect(4, "no such host:1");
    let said = one.ask(2, vote(1));
    for Place { board, wire, tcp, .. } in [one, two] {
        drop(tcp);
        assert_eq!((Arc::strong_count(&wire), Arc::strong_count(&board)), (1, 1));
        assert!(wire.peers().is_empty() && wire.incoming_connections() == (0, 0));
    }
    assert_eq!(said.recv_timeout(LIMIT), Ok(None));
}

/// The wire does not keep it alive.
#[test]
fn a_node_that_was_dropped_is_gone() {
    let [one, two] = [1, 2].map(|id| Place::new(options(id)));
    one.join(2, &two);
    let Place { board, tcp, .. } = two;
    let board = Arc::downgrade(&{ board });
    assert_eq!(one.hears(2, vote(1)), None);
    assert!(board.upgrade().is_none());
    drop(tcp);
}

#[test]
fn options_that_make_no_sense_are_refused() {
    let refused = |options: Options, reason: &str| {
        let error = Bound::new(options, "127.0.0.1:0").expect_err("it makes no sense");
        assert!(error.to_string().contains(reason), "{error}");
    };
    refused(options(0), "start at 1");
    refused(Options { info: "x".repeat(1025), ..options(1) }, "1,024 bytes");
    refused(Options { timeout: Duration::ZERO, ..options(1) }, "at least a millisecond");
    refused(Options { max_pending_bytes: 0, ..options(1) }, "between 1 byte and");
    let bound = Bound::new(options(1), "127.0.0.1:0").expect("it is free");
    assert!(Bound::new(options(2), bound.local_addr()).is_err(), "the address is taken");
    drop(bound.serve(&Arc::new(Board::default())));
}
