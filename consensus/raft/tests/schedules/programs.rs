//! Random programs in which node 1 has many clients, and gains and loses the leadership.
//!
//! The test plays all peers, and lets a new leader have any log with the committed entries. So an
//! entry is often overwritten and then restored, which is rare in a real cluster. `world.rs` has the
//! assertions.

use std::thread::{self, sleep};

use interleave::{assert_explored, calm, holds, note};
use raft::figure2::{Body, EntryId, Term};
use raft::{Entry, Message, NodeId};

use super::guarantees::NOISE;
use super::variant::Node;
use super::world::{MS, Shared, World};

#[derive(Default)]
struct Peers {
    /// The latest term that they have taken part in.
    term: Term,
    /// The peer that leads in that term, if any, and its log.
    leader: Option<NodeId>,
    log: Vec<Entry<u32>>,
    last_command: u32,
}

impl Peers {
    fn new_command(&mut self) -> u32 {
        self.last_command += 1;
        self.last_command
    }

    /// Returns the next messages for node 1.
    fn step(&mut self, world: &mut World) -> Vec<Message<u32>> {
        let majority = 2..=world.size / 2 + 1;
        let to_node_1 = |from, term, body| Message { from, to: 1, term, body };
        let is_candidate = world.voted_for == Some(1) && world.term > self.term;

        if is_candidate && world.log.starts_with(&world.committed) {
            self.term = world.term;
            self.leader = None;
            return majority.map(|peer| to_node_1(peer, self.term, Body::VoteGranted)).collect();
        }
        let is_leader = world.run.leaders.get(&self.term) == Some(&1) && world.term == self.term;
        let match_index = world.log.len().saturating_sub(fastrand::usize(..2));
        let entries = world.log[..match_index].to_vec();
        if is_leader
            && entries.last().is_some_and(|last| last.term == self.term)
            && fastrand::bool()
        {
            world.commit(&entries);
            let body = Body::AppendAccepted { match_index };
            return majority.map(|peer| to_node_1(peer, self.term, body.clone())).collect();
        }

        let peer = fastrand::u64(2..=world.size.min(3));
        if self.leader.is_none() || fastrand::u8(..3) == 0 {
            // Steps of 100 stay ahead of the node's own elections.
            self.term = self.term.max(world.term) + 100;
            self.leader = Some(peer);
            self.log = fastrand::choice(&world.possible_logs).unwrap().clone();
        }
        if fastrand::u8(..4) == 0 {
            let last_log = EntryId { term: fastrand::u64(..self.term), index: 0 };
            return vec![to_node_1(peer, self.term, Body::RequestVote { last_log })];
        }
        vec![self.append(world, fastrand::usize(..3), fastrand::u8(..3) == 0)]
    }

    /// Lets the leading peer append commands, and send all that node 1 has not acknowledged.
    fn append(&mut self, world: &mut World, count: usize, commits: bool) -> Message<u32> {
        let term = self.term;
        let is_new = self.log.last().is_none_or(|last| last.term < term);
        for _ in 0..count.max(is_new.into()) {
            let command = self.new_command();
            self.log.push(Entry { term, command });
        }
        world.possible_logs.push(self.log.clone());
        if commits {
            world.commit(&self.log);
        }

        let index = world.run.accepted.get(&term).copied().unwrap_or(0);
        let prev_log = EntryId { term: if index == 0 { 0 } else { term }, index };
        let entries = self.log[index..].to_vec();
        let body = Body::AppendEntries { prev_log, entries, leader_commit: world.committed.len() };
        let request = Message { from: self.leader.unwrap(), to: 1, term, body };
        world.run.unanswered.push(request.clone());
        request
    }
}

fn deliver(node: &Node<u32, u32>, messages: Vec<Message<u32>>) {
    for message in messages {
        node.receive(message);
    }
}

fn run_program(seed: u64) {
    note!("runs the program with the seed {seed}");
    fastrand::seed(seed);
    let size = fastrand::choice([1, 2, 3, 5]).unwrap();
    let world = &Shared::new(size);
    let mut peers = Peers::default();

    for _restart in 0..2 {
        world.with_node(|node| {
            world.lock().run.may_fail = fastrand::u8(..4) == 0;
            world.lock().run.is_slow = true;
            thread::scope(|scope| {
                for _ in 0..60 {
                    if size > 1 && fastrand::u8(..3) == 0 {
                        let messages = peers.step(&mut world.lock());
                        scope.spawn(move || deliver(node, messages));
                    } else {
                        let command = peers.new_command();
                        let timeout = MS * fastrand::choice([0, 5, 900, 900]).unwrap();
                        scope.spawn(move || world.propose(node, command, timeout));
                    }
                    if fastrand::u8(..10) == 0 {
                        // A stream of messages must not delay heartbeats.
                        for _ in 0..5 {
                            node.receive(NOISE);
                            sleep(8 * MS);
                        }
                    }
                    // The longest pause lets the node start an election.
                    sleep(MS * fastrand::choice([0, 0, 0, 1, 1, 2, 5, 5, 200]).unwrap());
                    world.check_progress(node);
                }
                sleep(900 * MS); // The checker's channels do not advance the clock themselves.
            });
            // This gives the node something to do while it is dropped.
            while size > 1 && fastrand::u8(..4) > 0 {
                let messages = peers.step(&mut world.lock());
                deliver(node, messages);
                sleep(MS * fastrand::u32(..2));
            }
        });
    }
}

#[test]
fn random_programs_keep_the_guarantees() {
    for seed in 0..80 {
        holds(0, move || calm(|| run_program(seed)));
    }
}

#[test]
fn commands_that_race_with_each_other_are_all_applied() {
    let schedules = holds(1, || {
        fastrand::seed(0);
        let world = &Shared::new(1);
        world.with_node(|node| {
            calm(|| sleep(300 * MS)); // The node has to elect itself first.
            thread::scope(|scope| {
                scope.spawn(|| world.propose(node, 1, 900 * MS));
                world.propose(node, 2, 900 * MS);
            });
            calm(|| {
                sleep(10 * MS);
                world.check_progress(node);
            });
            assert_eq!(world.lock().committed.len(), 2);
        });
    });
    assert_explored(schedules, 6..);
}
