//! Clients work while nodes are killed, paused and partitioned, lose their logs, or their disks hang.
//! Meanwhile members are replaced, and nodes that have been removed start again.
//!
//! [`operator`] does that to the cluster. [`history`] checks reads, writes and watches meanwhile, and
//! [`lock`] checks a lock that is built on leases.
//!
//! `CHAOS_SECONDS` sets how long each test runs, and `SEED` varies the faults.

mod history;
mod lock;
mod operator;

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::thread;
use std::time::{Duration, Instant};

use self::history::{Shared, check_history};
use self::lock::{Tenure, check_tenures, contend, hold_lock};
use self::operator::Operator;
use crate::cluster::{Cluster, FOUNDERS, setting, wait_for};

#[test]
fn no_write_or_event_is_lost_or_repeated_under_faults() {
    let mut cluster = Cluster::new("--snapshot-after 32").with_faults().found();
    check_history(&mut cluster, "faults", inject_faults);
}

#[test]
fn no_write_or_event_is_lost_while_members_are_replaced_under_tls() {
    let flags =
        "--snapshot-after 32 --tls-cert node-{id}.pem --tls-key node-{id}.key --tls-ca ca.pem";
    let cluster = Cluster::new(flags).with_faults();
    // Each replacement adds one member, and each of its two faults may add another.
    let all_ids = 1..=FOUNDERS.len() as u64 + 3 * replacements();
    cluster.issue_certificates(all_ids.map(|id| format!("node-{id}")));
    check_history(&mut cluster.found(), "members", replace_leaders);
}

/// Each client holds the lock for as long as its lease is certainly valid by its own clock.
#[test]
fn a_lock_never_has_two_holders_under_faults() {
    let mut cluster = Cluster::new("").with_faults().found();
    let shared = Shared::default();
    shared.connect_to(&cluster, &FOUNDERS);
    let stop = AtomicBool::new(false);
    let mut tenures: Vec<Tenure> = thread::scope(|scope| {
        let guard = SetOnDrop(&stop);
        let contenders = FOUNDERS.map(|_| scope.spawn(|| contend(&shared, &stop)));
        inject_faults(&mut cluster, &shared);
        drop(guard);
        contenders.into_iter().flat_map(|contender| contender.join().unwrap()).collect()
    });
    // The last lease must expire, so that the lock becomes free again.
    let last = wait_for("the lock is taken once more", || hold_lock(shared.any_client()));
    tenures.push(last);
    check_tenures(&mut tenures);
    eprintln!("COUNT kv_lock_tenures={}", tenures.len());
}

fn duration() -> Duration {
    Duration::from_secs(setting("CHAOS_SECONDS").unwrap_or(12))
}

/// Returns how many leaders can be replaced during the test.
fn replacements() -> u64 {
    const SECONDS_PER_REPLACEMENT: u64 = 10;

    duration().as_secs().div_ceil(SECONDS_PER_REPLACEMENT)
}

/// Repeatedly adds a member and removes the leader, with a fault after each of the two steps.
fn replace_leaders(cluster: &mut Cluster, shared: &Shared) {
    let mut operator = Operator::new(cluster, shared);
    for _ in 0..replacements() {
        operator.add_member();
        operator.inject_fault();
        operator.wait_until_all_vote();

        operator.remove_leader();
        operator.inject_fault();
    }
    operator.finish("members");
}

/// Injects one fault after another for the duration of the test.
fn inject_faults(cluster: &mut Cluster, shared: &Shared) {
    let mut operator = Operator::new(cluster, shared);
    let start = Instant::now();
    while start.elapsed() < duration() {
        operator.inject_fault();
    }
    operator.finish("faults");
}

/// Sets a stop flag when it is dropped, so that other threads stop even if this one panics.
pub(crate) struct SetOnDrop<'a>(pub(crate) &'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}
