//! Runs random requests against a cluster, and checks every response against the store's history.
//!
//! Two watches record the history. Every response names its revision, so it can be compared with
//! the history at that revision. Linearizability then only requires that revisions follow real time.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value, json};

use super::SetOnDrop;
use crate::client::{
    Client, DEADLINE_EXCEEDED, Failure, UNAVAILABLE, decode, encode, items, number, put, revision,
    watch_from,
};
use crate::cluster::{Cluster, FOUNDERS, pause, until};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(7);
const WATCH_TIMEOUT: Duration = Duration::from_secs(2);
/// An empty store is at revision 1, so this is the revision of the first write.
const FIRST_REVISION: usize = 2;
const NO_REVISION: i64 = 0;

/// The state that the test shares with its client threads.
#[derive(Default)]
pub(super) struct Shared {
    /// A client for each current member.
    clients: Mutex<Vec<Client>>,
    stop_writers: AtomicBool,
    stop_watchers: AtomicBool,
}

/// Keys and their values. `None` stands for a deleted key.
type Changes = BTreeMap<String, Option<String>>;

/// A request whose outcome is known.
#[derive(Debug)]
struct Observation {
    sent: Instant,
    received: Instant,
    /// The revision that the response names. A refusal names none, and has [`NO_REVISION`].
    revision: i64,
    outcome: Outcome,
}

#[derive(Debug)]
enum Outcome {
    Wrote(Changes),
    Read {
        found: Changes,
        consistency: Consistency,
    },
    /// The error guarantees that this value was not written, and never will be.
    Refused(String),
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Consistency {
    Linearizable,
    /// The node answers from its own store, which may be out of date.
    Serializable,
}

/// Runs writers and watchers for as long as `faults` runs, and then checks what they saw.
pub(super) fn check_history(
    cluster: &mut Cluster,
    name: &str,
    faults: impl FnOnce(&mut Cluster, &Shared),
) {
    let shared = Shared::default();
    shared.connect_to(cluster, &FOUNDERS);
    // The last revision that each watcher has received.
    let positions = [const { AtomicI64::new(0) }; 2];
    thread::scope(|scope| {
        let shared = &shared;
        let watching = SetOnDrop(&shared.stop_watchers);
        let writing = SetOnDrop(&shared.stop_writers);
        let watchers = positions.each_ref().map(|position| scope.spawn(|| watch(shared, position)));
        let writers = [0, 1, 2, 3].map(|writer| scope.spawn(move || run_writer(shared, writer)));

        faults(cluster, shared);

        drop(writing);
        let mut observed = Vec::new();
        for writer in writers {
            observed.extend(writer.join().unwrap());
        }
        let last = shared.any_client().put("last", "1");
        until("the watches catch up", || {
            positions.iter().all(|position| position.load(SeqCst) >= last)
        });
        drop(watching);

        let [mut history, mut other] = watchers.map(|watcher| watcher.join().unwrap());
        history.truncate(last as usize + 1);
        other.truncate(last as usize + 1);
        assert!(history == other, "two watches saw different events");
        check_responses(&history, &observed);
        check_real_time_order(&observed);
        eprintln!("COUNT kv_{name}_responses={} revisions={last}", observed.len());
    });
}

impl Shared {
    /// Sends all further requests to these members.
    pub(super) fn connect_to(&self, cluster: &Cluster, members: &[u16]) {
        *self.clients.lock() = members.iter().map(|id| cluster.client(*id)).collect();
    }

    pub(super) fn any_client(&self) -> Client {
        let client = *fastrand::choice(self.clients.lock().iter()).unwrap();
        Client { timeout: REQUEST_TIMEOUT, ..client }
    }
}

impl Observation {
    fn must_be_linearizable(&self) -> bool {
        match self.outcome {
            Outcome::Wrote(_) => true,
            Outcome::Read { consistency, .. } => consistency == Consistency::Linearizable,
            Outcome::Refused(_) => false,
        }
    }
}

/// Watches all keys, and resumes at a random node after each interruption.
///
/// Returns the history, which has the changes of each revision at its index.
fn watch(shared: &Shared, position: &AtomicI64) -> Vec<Changes> {
    let mut history = vec![Changes::new(); FIRST_REVISION];
    while !shared.stop_watchers.load(SeqCst) {
        pause(100);
        let client = Client { timeout: WATCH_TIMEOUT, ..shared.any_client() };
        let next_revision = i64::try_from(history.len()).unwrap();
        let Ok(mut stream) = client.stream("watch", &[watch_from(next_revision)]) else { continue };
        while let Ok(response) = stream.next() {
            assert_ne!(response["canceled"], true, "{response}");
            append_revisions(&mut history, items(&response["events"]), position);
        }
    }
    history
}

/// Appends the events of one response, and asserts that they continue the history without a gap.
fn append_revisions(history: &mut Vec<Changes>, events: &[Value], position: &AtomicI64) {
    let revisions = events.chunk_by(|event, next| revision_of(event) == revision_of(next));
    for same_revision in revisions {
        let revision = revision_of(&same_revision[0]);
        assert_eq!(revision as usize, history.len(), "a revision was skipped or repeated");
        history.push(changes_of(same_revision));
        position.store(revision, SeqCst);
    }
}

fn revision_of(event: &Value) -> i64 {
    number(&event["kv"]["mod_revision"])
}

fn changes_of(events: &[Value]) -> Changes {
    let mut changes = Changes::new();
    for event in events {
        let value = (event["type"] != "DELETE").then(|| decode(&event["kv"]["value"]));
        changes.insert(decode(&event["kv"]["key"]), value);
    }
    changes
}

/// Sends random requests, each with a unique value, until the writers are stopped.
fn run_writer(shared: &Shared, writer: u8) -> Vec<Observation> {
    let mut observed = Vec::new();
    for attempt in (0_u64..).take_while(|_| !shared.stop_writers.load(SeqCst)) {
        pause(fastrand::u64(..150));
        let value = format!("{writer}-{attempt}");
        let sent = Instant::now();
        let (revision, outcome) = match send_random_request(shared.any_client(), &value) {
            Ok((response, outcome)) => (revision(&response), outcome),
            Err(Failure { code: DEADLINE_EXCEEDED, .. }) => (NO_REVISION, Outcome::Refused(value)),
            // The request may or may not have taken effect, so there is nothing to check.
            Err(Failure { code: UNAVAILABLE, .. }) => continue,
            Err(unexpected) => panic!("{unexpected:?}"),
        };
        observed.push(Observation { sent, received: Instant::now(), revision, outcome });
    }
    observed
}

/// A successful response, and what it says has happened.
type Reply = (Value, Outcome);

fn send_random_request(client: Client, value: &str) -> Result<Reply, Failure> {
    let key = format!("k{}", fastrand::u8(..5));
    match fastrand::u8(..10) {
        0..4 => put_one_key(client, key, value),
        4..6 => put_two_keys(client, key, value),
        6 => delete(client, key),
        7..9 => read_all(client, Consistency::Linearizable),
        _ => read_all(client, Consistency::Serializable),
    }
}

fn put_one_key(client: Client, key: String, value: &str) -> Result<Reply, Failure> {
    let response = client.call("kv/put", put(&key, value))?;
    let changes = Changes::from([(key, Some(value.to_owned()))]);
    Ok((response, Outcome::Wrote(changes)))
}

fn put_two_keys(client: Client, key: String, value: &str) -> Result<Reply, Failure> {
    let keys = [format!("{key}-twin"), key];
    let puts = keys.each_ref().map(|key| json!({ "request_put": put(key, value) }));
    let response = client.call("kv/txn", json!({ "success": puts }))?;
    let changes = Changes::from(keys.map(|key| (key, Some(value.to_owned()))));
    Ok((response, Outcome::Wrote(changes)))
}

fn delete(client: Client, key: String) -> Result<Reply, Failure> {
    let response = client.call("kv/deleterange", json!({ "key": encode(&key) }))?;
    let mut changes = Changes::new();
    if number(&response["deleted"]) == 1 {
        changes.insert(key, None);
    }
    Ok((response, Outcome::Wrote(changes)))
}

fn read_all(client: Client, consistency: Consistency) -> Result<Reply, Failure> {
    let serializable = consistency == Consistency::Serializable;
    // In etcd's API, the range from a zero byte to a zero byte means all keys.
    let all = encode("\0");
    let request = json!({ "key": all, "range_end": all, "serializable": serializable });
    let response = client.call("kv/range", request)?;
    let mut found = Changes::new();
    for entry in items(&response["kvs"]) {
        found.insert(decode(&entry["key"]), Some(decode(&entry["value"])));
    }
    Ok((response, Outcome::Read { found, consistency }))
}

/// Asserts that each response agrees with the history at its revision.
fn check_responses(history: &[Changes], observed: &[Observation]) {
    let written = written_values(history);
    let states = replay(history);
    for observation in observed {
        let revision = observation.revision as usize;
        let agrees = match &observation.outcome {
            Outcome::Wrote(changes) => changes.is_empty() || *changes == history[revision],
            Outcome::Read { found, .. } => {
                *found == states[revision] && found.contains_key("first")
            }
            Outcome::Refused(value) => !written.contains(value),
        };
        assert!(agrees, "{observation:?} contradicts the history: {:?}", states[revision]);
    }
}

/// Returns the values that the writers stored, and asserts that none was stored twice.
fn written_values(history: &[Changes]) -> BTreeSet<&String> {
    let mut values = BTreeSet::new();
    for changes in history {
        // The puts of one revision have the same value. Only the test's own "1" is retried.
        if let Some(value) = changes.values().flatten().next().filter(|value| *value != "1") {
            let is_new = values.insert(value);
            assert!(is_new, "{value} was written twice");
        }
    }
    values
}

/// Returns the contents of the store at each revision.
fn replay(history: &[Changes]) -> Vec<Changes> {
    let mut state = Changes::new();
    let mut states = Vec::new();
    for changes in history {
        state.extend(changes.clone());
        state.retain(|_, value| value.is_some());
        states.push(state.clone());
    }
    states
}

/// Asserts that no request saw an older revision than one that had finished before it was sent.
fn check_real_time_order(observed: &[Observation]) {
    let mut ordered: Vec<&Observation> =
        observed.iter().filter(|observation| observation.must_be_linearizable()).collect();
    assert!(ordered.len() >= 10, "only {} requests succeeded", ordered.len());
    ordered.sort_by_key(|observation| observation.received);

    // `newest[count]` is the highest revision among the first `count` responses.
    let mut newest = vec![0];
    for observation in &ordered {
        newest.push(observation.revision.max(newest[newest.len() - 1]));
    }
    for observation in &ordered {
        let finished = ordered.partition_point(|earlier| earlier.received < observation.sent);
        assert!(observation.revision >= newest[finished], "{observation:?} is stale");
    }
}
