//! Clients work while nodes are killed, paused and partitioned, lose their logs, or their disks hang.
//!
//! This module injects the faults. [`history`] checks reads, writes and watches meanwhile, and
//! [`lock`] checks a lock that is built on leases.
//!
//! `CHAOS_SECONDS` sets how long each test runs, and `SEED` varies the faults.

mod history;
mod lock;

use std::ops::Range;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};
use std::{fs, thread};

use fastrand::Rng;

use self::history::{Shared, check_history};
use self::lock::{Tenure, check_tenures, contend, hold_lock};
use crate::cluster::{Cluster, FOUNDERS, pause, setting, signal, until, wait_for};
use crate::faults::Link;

#[test]
fn no_write_or_event_is_lost_or_repeated_under_faults() {
    let mut cluster = Cluster::new("--snapshot-after 32").with_faults().found();
    check_history(&mut cluster, "faults", |cluster, _| inject_faults(cluster));
}

#[test]
fn no_write_or_event_is_lost_while_members_are_replaced_under_tls() {
    let flags =
        "--snapshot-after 32 --tls-cert node-{id}.pem --tls-key node-{id}.key --tls-ca ca.pem";
    let cluster = Cluster::new(flags).with_faults();
    let all_ids = FOUNDERS.into_iter().chain(new_member_ids());
    cluster.issue_certificates(all_ids.map(|id| format!("node-{id}")));
    check_history(&mut cluster.found(), "members", replace_leaders);
}

/// Each client holds the lock for as long as its lease is certainly valid by its own clock.
#[test]
fn a_lock_never_has_two_holders_under_faults() {
    let mut cluster = Cluster::new("").with_faults().found();
    let stop = AtomicBool::new(false);
    let mut tenures: Vec<Tenure> = thread::scope(|scope| {
        let guard = SetOnDrop(&stop);
        let contenders = FOUNDERS.map(|id| {
            let client = cluster.client(id);
            let stop = &stop;
            scope.spawn(move || contend(client, stop))
        });
        inject_faults(&mut cluster);
        drop(guard);
        contenders.into_iter().flat_map(|contender| contender.join().unwrap()).collect()
    });
    // The last lease must expire, so that the lock becomes free again.
    let last = wait_for("the lock is taken once more", || hold_lock(cluster.client(1)));
    tenures.push(last);
    check_tenures(&mut tenures);
    eprintln!("COUNT kv_lock_tenures={}", tenures.len());
}

fn seeded_rng() -> Rng {
    Rng::with_seed(setting("SEED").unwrap_or(1))
}

fn duration() -> Duration {
    Duration::from_secs(setting("CHAOS_SECONDS").unwrap_or(12))
}

/// Returns the IDs that follow those of the founders, as many as can join during the test.
fn new_member_ids() -> Range<u16> {
    const SECONDS_PER_REPLACEMENT: u64 = 10;

    let first = FOUNDERS.len() as u16 + 1;
    let count = duration().as_secs().div_ceil(SECONDS_PER_REPLACEMENT) as u16;
    first..first + count
}

/// Repeatedly adds a member and removes the leader, with a fault after each of the two steps.
fn replace_leaders(cluster: &mut Cluster, shared: &Shared) {
    let mut rng = seeded_rng();
    let mut members = FOUNDERS.to_vec();
    let may_lose_log = false;
    for new in new_member_ids() {
        cluster.join(new, members[0]);
        members.push(new);
        inject_fault(cluster, &mut rng, &members, may_lose_log);
        until("the new member votes", || cluster.client(new).voters().contains(&new.into()));

        let leader = cluster.leader();
        members.retain(|id| *id != leader);
        cluster.remove_member(leader, new);
        cluster.kill(&[leader]);
        shared.connect_to(cluster, &members);
        inject_fault(cluster, &mut rng, &members, may_lose_log);
    }
}

/// Injects one fault after another for the duration of the test.
fn inject_faults(cluster: &mut Cluster) {
    let mut rng = seeded_rng();
    let start = Instant::now();
    let mut faults = 0;
    while start.elapsed() < duration() {
        // A node without its log needs both others to repair itself.
        let all_vote = FOUNDERS.iter().all(|id| {
            let client = cluster.client(*id);
            client.voters().len() == 3 && client.has("first")
        });
        inject_fault(cluster, &mut rng, &FOUNDERS, all_vote);
        faults += 1;
    }
    eprintln!("COUNT kv_faults={faults}");
}

/// Injects one fault, more often at the leader, and removes it after a while.
fn inject_fault(cluster: &mut Cluster, rng: &mut Rng, members: &[u16], may_lose_log: bool) {
    let victim = choose_victim(cluster, rng, members);
    let millis = rng.u64(100..4_000);
    match Fault::random(rng, may_lose_log) {
        Fault::BadNetwork => {
            let links = [Link::Deaf, Link::Mute, Link::Isolated, Link::Slow];
            cluster.network().impair(victim, rng.choice(links).unwrap());
            pause(millis);
            cluster.network().heal();
        }
        Fault::Pause => {
            signal(cluster.pid(victim), "-STOP");
            pause(millis);
            signal(cluster.pid(victim), "-CONT");
        }
        Fault::HangingDisk => {
            cluster.hang_disk(victim, true);
            pause(millis);
            cluster.hang_disk(victim, false);
        }
        Fault::CrashOfAllNodes => {
            cluster.kill(members);
            cluster.start_nodes(members);
        }
        Fault::Crash { loses_log } => {
            cluster.kill(&[victim]);
            if loses_log {
                fs::remove_dir_all(cluster.data(victim).join("log")).unwrap();
            }
            pause(millis / 2);
            cluster.start_nodes(&[victim]);
        }
    }
    pause(rng.u64(500..3_000));
    for id in members {
        assert!(!cluster.has_exited(*id), "node {id} has exited");
    }
}

/// Picks the leader half of the time if there is one, and otherwise any member.
fn choose_victim(cluster: &Cluster, rng: &mut Rng, members: &[u16]) -> u16 {
    let leader = members.iter().find(|id| cluster.client(**id).is_leader());
    let targeted_leader = leader.filter(|_| rng.bool());
    let random_member = members[rng.usize(..members.len())];
    targeted_leader.copied().unwrap_or(random_member)
}

enum Fault {
    BadNetwork,
    Pause,
    HangingDisk,
    CrashOfAllNodes,
    Crash { loses_log: bool },
}

impl Fault {
    fn random(rng: &mut Rng, may_lose_log: bool) -> Self {
        match rng.u8(..10) {
            0..4 => Self::BadNetwork,
            4 => Self::Pause,
            5 => Self::HangingDisk,
            6 => Self::CrashOfAllNodes,
            7 => Self::Crash { loses_log: may_lose_log },
            _ => Self::Crash { loses_log: false },
        }
    }
}

/// Sets a stop flag when it is dropped, so that other threads stop even if this one panics.
pub(crate) struct SetOnDrop<'a>(pub(crate) &'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}
