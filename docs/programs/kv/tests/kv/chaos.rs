//! Clients work while nodes are killed, paused and partitioned, lose their logs, or their disks hang.
//!
//! The watches record the store's history. Since every response names its revision, each one can be
//! checked against that history, and linearizability is simply that revisions follow real time.
//!
//! `CHAOS_SECONDS` sets how long each test runs, and `SEED` varies the faults.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::time::{Duration, Instant};
use std::{fs, thread};

use fastrand::Rng;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::client::{
    Client, DEADLINE_EXCEEDED, Failure, UNAVAILABLE, decode, encode, items, number, put, revision,
    watch_from,
};
use crate::cluster::{Cluster, FOUNDERS, pause, setting, signal, until};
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
    cluster.issue_certificates((1..1000).take(rounds() + 3).map(|id| format!("node-{id}")));
    check_history(&mut cluster.found(), "members", |cluster, shared| {
        let mut rng = Rng::with_seed(setting("SEED").unwrap_or(1));
        let mut members = FOUNDERS.to_vec();
        for new in (4..1000).take(rounds()) {
            cluster.join(new, members[0]);
            members.push(new);
            inject_fault(cluster, &mut rng, &members, false);
            until("the new member votes", || cluster.client(new).voters().contains(&new.into()));
            let leader = cluster.leader();
            members.retain(|id| *id != leader);
            cluster.remove_member(leader, new);
            cluster.kill(&[leader]);
            *shared.clients.lock() = members.iter().map(|id| cluster.client(*id)).collect();
            inject_fault(cluster, &mut rng, &members, false);
        }
    });
}

/// Each client holds the lock for as long as its lease is certainly valid by its own clock.
#[test]
fn a_lock_never_has_two_holders_under_faults() {
    let mut cluster = Cluster::new("").with_faults().found();
    let stop = AtomicBool::new(false);
    let mut tenures: Vec<Tenure> = thread::scope(|scope| {
        let guard = SetOnDrop(&stop);
        let contenders = FOUNDERS.map(|id| {
            let client = Client { timeout: Duration::from_secs(2), ..cluster.client(id) };
            let stop = &stop;
            scope.spawn(move || {
                let mut tenures = Vec::new();
                while !stop.load(SeqCst) {
                    tenures.extend(hold_lock(client));
                    pause(fastrand::u64(100..400));
                }
                tenures
            })
        });
        inject_faults(&mut cluster);
        drop(guard);
        contenders.into_iter().flat_map(|contender| contender.join().unwrap()).collect()
    });
    // The last lease must expire, so that the lock becomes free again.
    until("the lock is taken once more", || {
        let last = hold_lock(cluster.client(1));
        tenures.extend(last);
        last.is_some()
    });
    tenures.sort_by_key(|tenure| tenure.from);
    for pair in tenures.windows(2) {
        assert!(pair[0].until <= pair[1].from, "two holders: {pair:?}");
        assert!(pair[0].token < pair[1].token, "a fencing token went back: {pair:?}");
    }
    eprintln!("COUNT kv_lock_tenures={}", tenures.len());
}

#[derive(Debug, Clone, Copy)]
struct Tenure {
    from: Instant,
    until: Instant,
    token: i64,
}

/// Tries once to take the lock, and keeps it for a while.
fn hold_lock(client: Client) -> Option<Tenure> {
    const TTL: Duration = Duration::from_secs(2);
    let mut valid_until = Instant::now() + TTL;
    let lease = client.call("lease/grant", json!({ "TTL": TTL.as_secs() })).ok()?["ID"].take();
    let key = encode("lock");
    let claim = json!({
        "compare": [{ "key": key, "target": "CREATE", "create_revision": 0 }],
        "success": [{ "request_put": { "key": key, "lease": lease } }],
    });
    let claim = client.call("kv/txn", claim).ok().filter(|claim| claim["succeeded"] == true)?;
    let from = Instant::now();
    let release_at = from + Duration::from_millis(fastrand::u64(300..5_000));
    while Instant::now() < release_at.min(valid_until) {
        pause(300);
        let sent = Instant::now();
        let renewal = client.call("lease/keepalive", json!({ "ID": lease }));
        if renewal.is_ok_and(|renewal| number(&renewal["TTL"]) > 0) {
            valid_until = sent + TTL;
        }
    }
    // Half of the holders crash, and rely on their lease until its last moment.
    let mut until = valid_until;
    if fastrand::bool() {
        until = until.min(Instant::now());
        let _ = client.call("lease/revoke", json!({ "ID": lease }));
    }
    (from < until).then_some(Tenure { from, until, token: revision(&claim) })
}

fn duration() -> Duration {
    Duration::from_secs(setting("CHAOS_SECONDS").unwrap_or(12))
}

/// The number of members to replace, at about ten seconds each.
fn rounds() -> usize {
    duration().as_secs().div_ceil(10) as usize
}

fn inject_faults(cluster: &mut Cluster) {
    let mut rng = Rng::with_seed(setting("SEED").unwrap_or(1));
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
fn inject_fault(cluster: &mut Cluster, rng: &mut Rng, members: &[u16], may_damage: bool) {
    let leader = members.iter().find(|id| cluster.client(**id).is_leader());
    let victim = *leader.filter(|_| rng.bool()).unwrap_or(&members[rng.usize(..members.len())]);
    let length = rng.u64(100..4_000);
    match rng.u8(..10) {
        0..4 => {
            let links = [Link::Deaf, Link::Mute, Link::Isolated, Link::Slow];
            cluster.network().impair(victim, rng.choice(links).unwrap());
            pause(length);
            cluster.network().heal();
        }
        4 => {
            signal(cluster.pid(victim), "-STOP");
            pause(length);
            signal(cluster.pid(victim), "-CONT");
        }
        5 => {
            cluster.hang_disk(victim, true);
            pause(length);
            cluster.hang_disk(victim, false);
        }
        6 => {
            cluster.kill(members);
            cluster.start_nodes(members);
        }
        kind => {
            cluster.kill(&[victim]);
            if kind == 7 && may_damage {
                fs::remove_dir_all(cluster.data(victim).join("log")).unwrap();
            }
            pause(length / 2);
            cluster.start_nodes(&[victim]);
        }
    }
    pause(rng.u64(500..3_000));
    for id in members {
        assert!(!cluster.has_exited(*id), "node {id} has exited");
    }
}

/// Stops the other threads even if this one panics.
pub(crate) struct SetOnDrop<'a>(pub(crate) &'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, SeqCst);
    }
}

#[derive(Default)]
struct Shared {
    clients: Mutex<Vec<Client>>,
    stop_writers: AtomicBool,
    stop_watchers: AtomicBool,
}

impl Shared {
    fn any_client(&self) -> Client {
        let client = *fastrand::choice(self.clients.lock().iter()).unwrap();
        Client { timeout: Duration::from_secs(7), ..client }
    }
}

/// Keys and their values. `None` stands for a deleted key.
type Changes = BTreeMap<String, Option<String>>;

#[derive(Debug)]
struct Observation {
    sent: Instant,
    received: Instant,
    revision: i64,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Wrote(Changes),
    Read {
        found: Changes,
        serializable: bool,
    },
    /// The error promised that this value was not written, and never will be.
    Refused(String),
}

fn check_history(cluster: &mut Cluster, name: &str, faults: impl FnOnce(&mut Cluster, &Shared)) {
    let shared = Shared::default();
    *shared.clients.lock() = FOUNDERS.map(|id| cluster.client(id)).to_vec();
    let positions = [const { AtomicI64::new(0) }; 2];
    thread::scope(|scope| {
        let shared = &shared;
        let watching = SetOnDrop(&shared.stop_watchers);
        let writing = SetOnDrop(&shared.stop_writers);
        let watchers = positions.each_ref().map(|position| scope.spawn(|| watch(shared, position)));
        let writers = [0, 1, 2, 3].map(|writer| scope.spawn(move || work(shared, writer)));
        faults(cluster, shared);
        drop(writing);
        let observed: Vec<_> =
            writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect();
        let last = shared.any_client().put("last", "1");
        until("the watches catch up", || {
            positions.iter().all(|position| position.load(SeqCst) >= last)
        });
        drop(watching);
        let [mut history, mut other] = watchers.map(|watcher| watcher.join().unwrap());
        history.truncate(last as usize + 1);
        other.truncate(last as usize + 1);
        assert!(history == other, "two watches saw different events");
        check(&history, &observed);
        eprintln!("COUNT kv_{name}_responses={} revisions={last}", observed.len());
    });
}

/// Watches all keys, and resumes at a random node after each interruption. The result has the
/// changes of each revision at its index.
fn watch(shared: &Shared, position: &AtomicI64) -> Vec<Changes> {
    let mut history = vec![Changes::new(); 2];
    while !shared.stop_watchers.load(SeqCst) {
        pause(100);
        let client = Client { timeout: Duration::from_secs(2), ..shared.any_client() };
        let next = i64::try_from(history.len()).unwrap();
        let Ok(mut stream) = client.stream("watch", &[watch_from(next)]) else { continue };
        while let Ok(response) = stream.next() {
            assert_ne!(response["canceled"], true, "{response}");
            let revision_of = |event: &Value| number(&event["kv"]["mod_revision"]);
            for events in
                items(&response["events"]).chunk_by(|a, b| revision_of(a) == revision_of(b))
            {
                let revision = revision_of(&events[0]);
                assert_eq!(revision as usize, history.len(), "a revision was skipped or repeated");
                let change = |event: &Value| {
                    let value = (event["type"] != "DELETE").then(|| decode(&event["kv"]["value"]));
                    (decode(&event["kv"]["key"]), value)
                };
                history.push(events.iter().map(change).collect());
                position.store(revision, SeqCst);
            }
        }
    }
    history
}

fn work(shared: &Shared, writer: u8) -> Vec<Observation> {
    let mut observed = Vec::new();
    for attempt in (0_u64..).take_while(|_| !shared.stop_writers.load(SeqCst)) {
        pause(fastrand::u64(..150));
        let value = format!("{writer}-{attempt}");
        let sent = Instant::now();
        let (revision, kind) = match operate(shared.any_client(), &value) {
            Ok(done) => done,
            Err(Failure { code: DEADLINE_EXCEEDED, .. }) => (0, Kind::Refused(value)),
            Err(Failure { code: UNAVAILABLE, .. }) => continue,
            Err(unexpected) => panic!("{unexpected:?}"),
        };
        observed.push(Observation { sent, received: Instant::now(), revision, kind });
    }
    observed
}

/// Does one random operation, and returns its revision and its effect.
fn operate(client: Client, value: &str) -> Result<(i64, Kind), Failure> {
    let key = format!("k{}", fastrand::u8(..5));
    let written = |key: &String| (key.clone(), Some(value.to_owned()));
    let (response, changes) = match fastrand::u8(..10) {
        0..4 => (client.call("kv/put", put(&key, value))?, Changes::from([written(&key)])),
        4..6 => {
            let keys = [format!("{key}-twin"), key];
            let puts = keys.each_ref().map(|key| json!({ "request_put": put(key, value) }));
            (client.call("kv/txn", json!({ "success": puts }))?, keys.iter().map(written).collect())
        }
        6 => {
            let response = client.call("kv/deleterange", json!({ "key": encode(&key) }))?;
            let deleted = (number(&response["deleted"]) == 1).then_some((key, None));
            (response, deleted.into_iter().collect())
        }
        choice => {
            let serializable = choice == 9;
            let all = encode("\0");
            let request = json!({ "key": all, "range_end": all, "serializable": serializable });
            let response = client.call("kv/range", request)?;
            let entry = |entry: &Value| (decode(&entry["key"]), Some(decode(&entry["value"])));
            let found = items(&response["kvs"]).iter().map(entry).collect();
            return Ok((revision(&response), Kind::Read { found, serializable }));
        }
    };
    Ok((revision(&response), Kind::Wrote(changes)))
}

fn check(history: &[Changes], observed: &[Observation]) {
    let mut state = Changes::new();
    let mut states = Vec::new();
    let mut values = BTreeSet::new();
    for changes in history {
        // The puts of one revision have the same value. Only the test's own "1" is retried.
        if let Some(value) = changes.values().flatten().next().filter(|value| *value != "1") {
            assert!(values.insert(value), "{value} was written twice");
        }
        state.extend(changes.clone());
        state.retain(|_, value| value.is_some());
        states.push(state.clone());
    }

    let mut ordered = Vec::new();
    for observation in observed {
        let revision = observation.revision as usize;
        let (is_right, is_linearizable) = match &observation.kind {
            Kind::Wrote(changes) => (changes.is_empty() || *changes == history[revision], true),
            Kind::Read { found, serializable } => {
                (*found == states[revision] && found.contains_key("first"), !serializable)
            }
            Kind::Refused(value) => (!values.contains(value), false),
        };
        assert!(is_right, "{observation:?} contradicts the history: {:?}", states[revision]);
        ordered.extend(is_linearizable.then_some(observation));
    }
    assert!(ordered.len() >= 10, "only {} requests succeeded", ordered.len());

    // No request may see an older revision than one that had finished before it was sent.
    ordered.sort_by_key(|observation| observation.received);
    let mut newest = vec![0];
    for observation in &ordered {
        newest.push(observation.revision.max(newest[newest.len() - 1]));
    }
    for observation in &ordered {
        let finished = ordered.partition_point(|earlier| earlier.received < observation.sent);
        assert!(observation.revision >= newest[finished], "{observation:?} is stale");
    }
}
