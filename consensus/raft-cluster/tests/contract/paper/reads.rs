//! Linearizable reads (section 8; dissertation, 6.4).

use raft_cluster::rules::Read;

use crate::test_node::{TestNode, disk, heartbeat, ms};

fn read(node: &mut TestNode) -> Read {
    node.core.read().unwrap()
}

/// Dissertation, 6.4, step 3: "The leader needs to make sure it has not been superseded by a newer
/// leader of which it is unaware. It issues a new round of heartbeats and waits for their
/// acknowledgments from a majority".
#[test]
fn read_waits_for_a_round_that_began_after_it() {
    let mut node = TestNode::leader(3);
    node.advance(ms(50));
    let before = node.expect_request(2);
    let read = read(&mut node);
    node.accept(2, &before);
    assert_eq!(node.core.confirms(&read), Some(false), "that heartbeat predates the read");
    node.accept_next(2);
    assert_eq!(node.core.confirms(&read), Some(true));
}

/// Dissertation, 6.4, step 1: "If the leader has not yet marked an entry from its current term
/// committed, it waits until it has done so."
#[test]
fn read_waits_for_the_first_commit_of_a_new_leader() {
    let mut node = TestNode::with_disk(3, disk(1, &[1, 1]));
    node.become_leader();
    let first = node.expect_request(2);
    let read = read(&mut node);
    node.accept_next(2);
    assert_eq!(node.core.confirms(&read), Some(false), "the commit index is unknown");
    node.accept(2, &first);
    assert_eq!(node.core.confirms(&read), Some(true));
    assert_eq!(read.index, 3);
}

/// Dissertation, 6.4, step 2: a read sees at least what was committed when it began.
#[test]
fn read_index_is_the_commit_index() {
    let mut node = TestNode::leader(3);
    node.propose("work");
    node.accept_all(&[2, 3]);
    let commit = node.core.commit();
    assert_eq!(read(&mut node).index, commit);
}

/// One round of heartbeats confirms all reads that began before it. Duplicate replies count once.
#[test]
fn reads_share_a_round() {
    let mut node = TestNode::leader(5);
    let reads: Vec<_> = (0..100).map(|_| read(&mut node)).collect();
    for peer in [2, 3] {
        assert!(reads.iter().all(|read| node.core.confirms(read) == Some(false)));
        let sent = node.all_requests(peer);
        assert_eq!(sent.len(), 1);
        node.accept(peer, &sent[0]);
        node.accept(peer, &sent[0]);
    }
    assert!(reads.iter().all(|read| node.core.confirms(read) == Some(true)));
}

#[test]
fn pending_reads_fail_when_the_leader_steps_down() {
    let mut node = TestNode::leader(3);
    let read = read(&mut node);
    node.handle(2, heartbeat(2));
    assert_eq!(node.core.confirms(&read), None);
    let error = node.core.read().unwrap_err();
    assert_eq!(error.to_string(), "this node is not the leader; try node 2");
    node.become_leader();
    assert_eq!(node.core.confirms(&read), None, "the read belongs to an earlier term");
}
