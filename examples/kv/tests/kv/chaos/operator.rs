//! Injects faults into a cluster, and changes its members.
//!
//! Any fault can happen while a member is joining or a removed node is running. The only rule is
//! that a node which has lost its log is replaced before the next fault, because two such nodes
//! would be a lost quorum.

use fastrand::Rng;

use super::history::Shared;
use crate::cluster::{Cluster, FOUNDERS, pause, setting, signal, until, wait_for};
use crate::faults::Link;

pub(super) struct Operator<'a> {
    cluster: &'a mut Cluster,
    shared: &'a Shared,
    rng: Rng,
    /// The current members, in the order of their IDs. All are running between two faults.
    members: Vec<u16>,
    highest_id: u16,
    /// The nodes that have been removed, and still have their folders.
    removed: Vec<u16>,
    /// The one among them that has been started again.
    restarted: Option<u16>,
    faults: usize,
    lost_logs: usize,
}

enum Fault {
    BadNetwork,
    Pause,
    HangingDisk,
    CrashOfAllNodes,
    Crash,
    LostLog,
}

impl<'a> Operator<'a> {
    pub(super) fn new(cluster: &'a mut Cluster, shared: &'a Shared) -> Self {
        Self {
            cluster,
            shared,
            rng: Rng::with_seed(setting("SEED").unwrap_or(1)),
            members: FOUNDERS.to_vec(),
            highest_id: FOUNDERS.len() as u16,
            removed: Vec::new(),
            restarted: None,
            faults: 0,
            lost_logs: 0,
        }
    }

    /// Adds and starts a member, without waiting until it has caught up.
    pub(super) fn add_member(&mut self) {
        self.highest_id += 1;
        self.cluster.join(self.highest_id, self.members[0]);
        self.members.push(self.highest_id);
    }

    pub(super) fn remove_leader(&mut self) {
        let leader = wait_for("a leader", || self.leader());
        // A node that is down when it is removed never learns of that.
        let is_down = self.rng.bool();
        if is_down {
            self.cluster.kill(&[leader]);
        }
        self.remove_member(leader);
        if !is_down {
            self.cluster.kill(&[leader]);
        }
    }

    /// Waits until the members, and no other nodes, are voters according to every member.
    pub(super) fn wait_until_all_vote(&self) {
        let expected: Vec<i64> = self.members.iter().map(|id| i64::from(*id)).collect();
        until("all members vote", || {
            self.members.iter().all(|id| self.cluster.client(*id).voters() == expected)
        });
        self.shared.connect_to(self.cluster, &self.members);
    }

    /// Injects one fault, more often at the leader, and removes it after a while.
    pub(super) fn inject_fault(&mut self) {
        self.restart_removed_node();
        let victim = self.choose_victim();
        let millis = self.rng.u64(100..4_000);
        match Fault::random(&mut self.rng) {
            Fault::BadNetwork => {
                let links = [Link::Deaf, Link::Mute, Link::Isolated, Link::Slow];
                self.cluster.network().impair(victim, self.rng.choice(links).unwrap());
                pause(millis);
                self.cluster.network().heal();
            }
            Fault::Pause => {
                signal(self.cluster.pid(victim), "-STOP");
                pause(millis);
                signal(self.cluster.pid(victim), "-CONT");
            }
            Fault::HangingDisk => {
                self.cluster.hang_disk(victim, true);
                pause(millis);
                self.cluster.hang_disk(victim, false);
            }
            Fault::CrashOfAllNodes => {
                self.cluster.kill(&self.members);
                self.cluster.start_nodes(&self.members);
            }
            Fault::Crash => {
                self.cluster.kill(&[victim]);
                pause(millis / 2);
                self.cluster.start_nodes(&[victim]);
            }
            Fault::LostLog => self.lose_log_and_replace(victim),
        }
        self.faults += 1;
        pause(self.rng.u64(500..3_000));
        for id in &self.members {
            assert!(!self.cluster.has_exited(*id), "node {id} has exited");
        }
    }

    /// Checks that no removed node has become a member again, and reports what has been done.
    pub(super) fn finish(self, name: &str) {
        self.wait_until_all_vote();
        let Self { faults, lost_logs, removed, .. } = self;
        eprintln!("COUNT kv_{name}={faults} lost_logs={lost_logs} removed={}", removed.len());
    }

    fn lose_log_and_replace(&mut self, id: u16) {
        // A node that has only just been started may have no log yet.
        until("the node answers", || self.cluster.client(id).status().is_object());
        self.cluster.lose_log(id);
        self.lost_logs += 1;

        self.remove_member(id);
        self.add_member();
        self.wait_until_all_vote();
    }

    fn remove_member(&mut self, id: u16) {
        self.members.retain(|member| *member != id);
        self.cluster.remove_member(id, self.members[0]);
        self.shared.connect_to(self.cluster, &self.members);
        self.removed.push(id);
    }

    /// Starts one of the removed nodes, in place of the one that was started before.
    fn restart_removed_node(&mut self) {
        self.cluster.kill(self.restarted.as_slice());
        self.restarted = self.rng.choice(&self.removed).copied();
        self.cluster.start_nodes(self.restarted.as_slice());
    }

    /// Picks the leader half of the time if there is one, and otherwise any member.
    fn choose_victim(&mut self) -> u16 {
        let targets_leader = self.rng.bool();
        let random_member = self.members[self.rng.usize(..self.members.len())];
        self.leader().filter(|_| targets_leader).unwrap_or(random_member)
    }

    fn leader(&self) -> Option<u16> {
        self.members.iter().copied().find(|id| self.cluster.client(*id).is_leader())
    }
}

impl Fault {
    fn random(rng: &mut Rng) -> Self {
        match rng.u8(..10) {
            0..4 => Self::BadNetwork,
            4 => Self::Pause,
            5 => Self::HangingDisk,
            6 => Self::CrashOfAllNodes,
            7 => Self::LostLog,
            _ => Self::Crash,
        }
    }
}
