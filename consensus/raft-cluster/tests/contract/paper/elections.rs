//! Elections (sections 5.2 and 5.4.1). The pre-vote that precedes them is tested in `pre_vote.rs`.

use raft_cluster::message::{Answer, Ballot, Reply, Request, VoteRequest};
use raft_cluster::quorum::majority;
use raft_cluster::rules::{Core, RoleName};
use raft_cluster::{Config, HardState, Stored};

use crate::test_node::{TestNode, append, at, disk, heartbeat, ms, vote};

/// Section 5.2: "When servers start up, they begin as followers."
#[test]
fn start_as_follower() {
    let node = TestNode::new(3);
    assert_eq!(node.core.role(), RoleName::Follower);
    assert_eq!(node.core.term(), 0);
    assert_eq!(node.core.leader(), None);
}

/// Section 5.2: after an election timeout, a follower increments its term, votes for itself, and
/// requests the votes of all other nodes.
#[test]
fn follower_starts_election() {
    let mut node = TestNode::with_disk(5, disk(1, &[]));
    node.become_candidate();
    assert_eq!(node.core.role(), RoleName::Candidate);
    assert_eq!(node.core.term(), 2);
    assert_eq!(node.disk.hard_state, HardState { term: 2, vote: Some(1) });
    for peer in 2..=5 {
        let request = node.expect_request(peer).request;
        assert!(matches!(request, Request::Vote(VoteRequest { term: 2, .. })), "{request:?}");
        assert_eq!(node.next_request(peer), None, "each peer is asked once");
    }
}

/// Section 5.2: a candidate that times out without a result starts another election.
#[test]
fn candidate_starts_new_election() {
    let mut node = TestNode::with_disk(3, disk(1, &[]));
    node.become_candidate();
    node.become_candidate();
    assert_eq!(node.core.role(), RoleName::Candidate);
    assert_eq!(node.core.term(), 3);
    let request = node.expect_request(2).request;
    assert!(matches!(request, Request::Vote(VoteRequest { term: 3, .. })), "{request:?}");
}

/// Section 5.2: "A candidate wins an election if it receives votes from a majority", and only then.
#[test]
fn leader_election_in_one_round_of_messages() {
    for count in 1..=7 {
        for granted in 0..count {
            for refused in 0..count - granted {
                let is_majority = 1 + granted as usize >= majority(count as usize);
                let wins = wins_election(count, granted, refused);
                assert_eq!(wins, is_majority, "{granted} yes, {refused} no, of {count}");
            }
        }
    }
}

/// Runs an election among `count` nodes. The first peers grant their vote, the next ones refuse it,
/// and the rest stay silent.
fn wins_election(count: u64, granted: u64, refused: u64) -> bool {
    let mut node = TestNode::new(count);
    node.become_candidate();
    let first_refusing = 2 + granted;
    for peer in 2..first_refusing + refused {
        if node.core.is_leader() {
            break;
        }
        let sent = node.expect_request(peer);
        let answer = if peer < first_refusing { Answer::Yes } else { Answer::No };
        node.reply(peer, &sent, answer);
    }
    node.core.is_leader()
}

/// Section 5.2: "Each server will vote for at most one candidate in a given term, on a
/// first-come-first-served basis". It repeats its vote for that candidate, even after a crash.
#[test]
fn follower_votes_once_per_term() {
    let request = || vote(Ballot::Real, 1, at(0, 0));
    for (first, rival) in [(2, 3), (3, 2)] {
        let mut node = TestNode::with_disk(3, disk(1, &[]));
        assert_eq!(node.handle(first, request()).answer, Answer::Yes);
        assert_eq!(node.handle(rival, request()).answer, Answer::No);
        assert_eq!(node.handle(first, request()).answer, Answer::Yes, "the vote is repeated");

        node.restart();
        assert_eq!(node.handle(rival, request()).answer, Answer::No, "the vote is durable");
        assert_eq!(node.handle(first, request()).answer, Answer::Yes, "the vote is repeated");
    }
}

/// Section 5.2: there is at most one leader per term, so such a request means that two nodes share
/// an ID.
#[test]
fn leader_discards_appends_of_its_own_term() {
    let mut node = TestNode::leader(3);
    assert_eq!(node.try_receive(2, heartbeat(node.core.term())), None);
    assert!(node.core.is_leader());
}

/// Section 5.2: "election timeouts are chosen randomly from a fixed interval". The whole interval
/// is used.
#[test]
fn election_timeout_is_randomized() {
    let mut node = TestNode::new(3);
    let mut timeouts = Vec::new();
    for _ in 0..1000 {
        node.handle(2, heartbeat(1));
        timeouts.push(node.core.deadline().unwrap() - node.now);
    }
    assert!(timeouts.iter().all(|timeout| (ms(150)..ms(300)).contains(timeout)));
    for start in (150..300).step_by(15) {
        let part = ms(start)..ms(start + 15);
        assert!(timeouts.iter().any(|timeout| part.contains(timeout)), "{part:?} is never chosen");
    }
}

/// Section 5.2: randomized timeouts "ensure that split votes are rare". The two shortest of five
/// timeouts are seldom within one round trip of each other.
#[test]
fn election_timeouts_seldom_collide() {
    let collides = |round: u64| {
        let timeout = |id: u64| {
            let mut config = Config::new(id, 1..=5).unwrap();
            config.seed = round * 5 + id;
            let core = Core::new(config, Stored::default(), ms(0)).unwrap();
            core.deadline().unwrap()
        };
        let mut timeouts: Vec<_> = (1..=5).map(timeout).collect();
        timeouts.sort_unstable();
        timeouts[1] - timeouts[0] < ms(5)
    };
    let collisions = (0..1000).filter(|round| collides(*round)).count();
    // The expected rate is 1 - (1 - 5/150)^5, or 16%.
    assert!((50..250).contains(&collisions), "{collisions} of 1000");
}

/// Section 5.4.1: "the RPC includes information about the candidate's log".
#[test]
fn vote_request_contains_the_last_position() {
    for terms in [&[1][..], &[1, 2], &[1, 1, 4]] {
        let mut node = TestNode::with_disk(3, disk(5, terms));
        node.become_candidate();
        for peer in [2, 3] {
            let request = node.expect_request(peer).request;
            let last = at(terms[terms.len() - 1], terms.len() as u64);
            let expected = VoteRequest { term: 6, last, ballot: Ballot::Real };
            assert_eq!(request, Request::Vote(expected));
        }
    }
}

/// Section 5.4.1: "the voter denies its vote if its own log is more up-to-date than that of the
/// candidate". The last terms are compared first, and then the lengths.
#[test]
fn voter_denies_less_up_to_date_log() {
    // The voter's log, the candidate's last entry, and the expected answer.
    let cases: [(&[u64], _, _); 9] = [
        (&[1], at(1, 1), Answer::Yes),
        (&[1], at(1, 2), Answer::Yes),
        (&[1, 1], at(1, 1), Answer::No),
        (&[1], at(2, 1), Answer::Yes),
        (&[1], at(2, 2), Answer::Yes),
        (&[1, 1], at(2, 1), Answer::Yes),
        (&[2], at(1, 1), Answer::No),
        (&[2], at(1, 2), Answer::No),
        (&[1, 2], at(1, 9), Answer::No),
    ];
    for (terms, last, expected) in cases {
        for ballot in [Ballot::PreVote, Ballot::Real] {
            let mut node = TestNode::with_disk(3, disk(3, terms));
            let reply = node.handle(2, vote(ballot, 4, last));
            assert_eq!(reply.answer, expected, "{terms:?}, asked with {last}");
        }
    }
}

/// Section 5.2: this gives the candidate time to win.
#[test]
fn only_a_granted_vote_resets_the_election_timer() {
    for (last, answer) in [(at(2, 1), Answer::Yes), (at(1, 1), Answer::No)] {
        let mut node = TestNode::with_disk(3, disk(2, &[2]));
        let before = node.core.deadline();
        node.now = ms(300);

        let reply = node.handle(2, vote(Ballot::Real, 3, last));

        assert_eq!(reply, Reply { term: 3, answer });
        let was_reset = node.core.deadline() > before;
        assert_eq!(was_reset, answer == Answer::Yes);
    }
}

/// Section 5.2: votes that arrive after the election has been won change nothing.
#[test]
fn leader_ignores_late_votes() {
    let mut node = TestNode::new(5);
    node.become_candidate();
    let [to_2, to_3, to_4, to_5] = [2, 3, 4, 5].map(|peer| node.expect_request(peer));
    node.accept(2, &to_2);
    node.accept(3, &to_3);
    assert!(node.core.is_leader());
    let before = node.core.clone();
    node.reply(4, &to_4, Answer::No);
    node.accept(5, &to_5);
    assert_eq!(node.core, before);
}

/// Section 5.3: a follower with a shorter log rejects that request, and says where to continue.
#[test]
fn new_leader_first_sends_from_the_end_of_its_log() {
    let mut node = TestNode::with_disk(3, disk(1, &[1, 1, 1]));
    node.become_leader();
    let sent = node.expect_request(2);
    assert_eq!(sent.append().previous, at(1, 3));
    assert_eq!(sent.append().entries.len(), 1);
    let mut follower = TestNode::with_disk(3, disk(1, &[1]));
    let reply = follower.handle(3, append(2, at(1, 3), &[2], 0));
    assert_eq!(reply.answer, Answer::Differs(2));
}
