//! Clients that compete for a lock, which is a key that is attached to its holder's lease.
//!
//! Each client records the periods in which it was certain to hold the lock. All clients run in
//! this process and share one clock, so two periods that overlap prove a bug.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::history::Shared;
use crate::client::{Client, encode, number, revision};
use crate::cluster::pause;

const LEASE_TTL: Duration = Duration::from_secs(2);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
const RENEWAL_INTERVAL_MILLIS: u64 = 300;

/// A period in which one client held the lock.
#[derive(Debug, Clone, Copy)]
pub(super) struct Tenure {
    from: Instant,
    until: Instant,
    /// The fencing token, which is the revision at which the lock was taken.
    token: i64,
}

/// Takes the lock as often as possible, each time at a random member, until `stop` is set.
pub(super) fn contend(shared: &Shared, stop: &AtomicBool) -> Vec<Tenure> {
    let mut tenures = Vec::new();
    while !stop.load(SeqCst) {
        let client = Client { timeout: REQUEST_TIMEOUT, ..shared.any_client() };
        tenures.extend(hold_lock(client));
        pause(fastrand::u64(100..400));
    }
    tenures
}

/// Tries once to take the lock, and keeps it for a while.
pub(super) fn hold_lock(client: Client) -> Option<Tenure> {
    // Counted from before the request, the lease ends here no later than it does at the server.
    let mut valid_until = Instant::now() + LEASE_TTL;
    let mut granted = client.call("lease/grant", json!({ "TTL": LEASE_TTL.as_secs() })).ok()?;
    let lease = granted["ID"].take();
    let token = try_lock(client, &lease)?;

    let from = Instant::now();
    let release_at = from + Duration::from_millis(fastrand::u64(300..5_000));
    while Instant::now() < release_at.min(valid_until) {
        pause(RENEWAL_INTERVAL_MILLIS);
        let sent = Instant::now();
        let renewal = client.call("lease/keepalive", json!({ "ID": lease }));
        if renewal.is_ok_and(|renewal| number(&renewal["TTL"]) > 0) {
            valid_until = sent + LEASE_TTL;
        }
    }

    // Half of the holders crash, and rely on their lease until its last moment.
    let mut until = valid_until;
    let releases_lock = fastrand::bool();
    if releases_lock {
        until = until.min(Instant::now());
        let _ = client.call("lease/revoke", json!({ "ID": lease }));
    }
    (from < until).then_some(Tenure { from, until, token })
}

/// Asserts that no two tenures overlap, and that the fencing tokens increase.
pub(super) fn check_tenures(tenures: &mut [Tenure]) {
    tenures.sort_by_key(|tenure| tenure.from);
    for pair in tenures.windows(2) {
        assert!(pair[0].until <= pair[1].from, "two holders: {pair:?}");
        assert!(pair[0].token < pair[1].token, "a fencing token went back: {pair:?}");
    }
}

/// Creates the lock's key unless it exists, and returns the fencing token.
fn try_lock(client: Client, lease: &Value) -> Option<i64> {
    let key = encode("lock");
    let request = json!({
        "compare": [{ "key": key, "target": "CREATE", "create_revision": 0 }],
        "success": [{ "request_put": { "key": key, "lease": lease } }],
    });
    let response = client.call("kv/txn", request).ok()?;
    (response["succeeded"] == true).then(|| revision(&response))
}
