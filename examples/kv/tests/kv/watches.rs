//! Tests that a watch delivers every event in order, or says that it cannot.
//!
//! A progress response tells a client that it has all events up to a revision. The client resumes
//! from there after a disconnect, so a progress response that comes too early loses events.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::thread;

use serde_json::{Value, json};

use crate::chaos::SetOnDrop;
use crate::client::{Client, Response, encode, items, number, revision, watch_from};
use crate::cluster::{Cluster, others, pause, signal, until, wait_for};
use crate::faults::Link;

/// The watch ID of a progress response that covers all watches of the stream.
const ALL_WATCHES: i64 = -1;
/// An empty store is at revision 1, so this is the revision of the first write.
const FIRST_REVISION: i64 = 2;
/// A watch from here stays silent, because the tests that use it do not write that much.
const FUTURE_REVISION: i64 = 100;

#[test]
fn progress_never_overtakes_the_events_that_it_covers() {
    let cluster = Cluster::start("");
    let client = cluster.client(1);
    // These events need many responses, so the request for progress arrives in their midst.
    let last = put_repeatedly(client, 30, &"v".repeat(100_000));
    let requests =
        [watch_from(FIRST_REVISION), watch_from(FIRST_REVISION), json!({ "progress_request": {} })];
    let mut watch = client.stream("watch", &requests).unwrap();

    // The revision of the last event that each watch has received, by its ID.
    let mut positions = [None, None];
    let progress = loop {
        let response = watch.next().unwrap();
        let id = number(&response["watch_id"]);
        if id == ALL_WATCHES {
            break response;
        }
        positions[id as usize] = revisions(&response).last();
    };

    assert_eq!(revision(&progress), last);
    assert_eq!(positions, [Some(last), Some(last)]);
}

/// A client that moves its watch to a node that lags behind would be sent back by such a response.
#[test]
fn a_watch_that_is_ahead_of_the_node_gets_no_progress() {
    const REVISIONS_AHEAD: i64 = 3;

    let cluster = Cluster::start("");
    let client = cluster.client(1);
    let start = client.put("key", "1") + REVISIONS_AHEAD;
    let requests = [watch_from(start), json!({ "progress_request": {} })];
    let mut watch = client.stream("watch", &requests).unwrap();
    assert_eq!(watch.next().unwrap()["created"], true);

    for _ in 0..REVISIONS_AHEAD {
        client.put("key", "2");
    }

    // The client already has everything before `start`, so no response may name an older revision.
    let known = start - 1;
    let response = watch.next().unwrap();
    assert!(revision(&response) >= known);
}

#[test]
fn writes_to_other_keys_do_not_postpone_periodic_progress() {
    let cluster = Cluster::start("");
    let client = cluster.client(1);
    let request = json!({ "create_request": { "key": encode("quiet"), "progress_notify": true } });
    let mut watch = client.stream("watch", &[request]).unwrap();
    let created = watch.next().unwrap();
    let stop = AtomicBool::new(false);
    thread::scope(|scope| {
        let _guard = SetOnDrop(&stop);
        scope.spawn(|| {
            while !stop.load(SeqCst) {
                client.put("busy", "1");
                pause(100);
            }
        });
        // Wait for progress. If the writes postpone it, reading times out and the test fails.
        loop {
            let progress = watch.next().unwrap();
            if revision(&progress) != revision(&created) {
                break;
            }
        }
    });
}

#[test]
fn a_watch_misses_nothing_when_its_node_installs_a_snapshot() {
    let cluster = Cluster::new("--snapshot-after 4").with_faults().found();
    let [follower, other] = others(cluster.leader());
    let mut watch =
        cluster.client(follower).stream("watch", &[watch_from(FIRST_REVISION)]).unwrap();
    assert_eq!(watch.next().unwrap()["created"], true);
    cluster.network().impair(follower, Link::Isolated);
    // The partition must outlast the connections, or the proxy would deliver the entries later.
    let value = "v".repeat(1_000);
    let mut last = 0;
    for _ in 0..80 {
        last = cluster.client(other).put("key", &value);
        pause(100);
    }
    cluster.network().heal();

    let seen = read_until(&mut watch, last);
    assert_eq!(seen, (FIRST_REVISION..=last).collect::<Vec<_>>());
    // The first is the one with which the cluster was founded.
    let snapshots = cluster.output(follower).matches("restored a snapshot").count();
    assert!(snapshots > 1, "the node caught up from the log");
}

#[test]
fn a_client_that_does_not_read_blocks_no_write_and_is_told_what_it_lost() {
    let cluster = Cluster::start("");
    let client = cluster.client(1);
    let mut watch = client.stream("watch", &[watch_from(FIRST_REVISION)]).unwrap();
    // This is more than the socket buffers and the backlog of compacted revisions hold.
    let last = put_repeatedly(client, 40, &"v".repeat(500_000));
    client.retry("kv/compaction", json!({ "revision": last })).unwrap();
    let mut seen = Vec::new();
    let canceled = loop {
        let response = watch.next().unwrap();
        seen.extend(revisions(&response));
        if response["canceled"] == true {
            break response;
        }
    };
    assert_eq!(number(&canceled["compact_revision"]), last);
    assert!(
        seen.iter().zip(FIRST_REVISION..).all(|(seen, expected)| *seen == expected),
        "{seen:?}"
    );
}

#[test]
fn a_watch_that_is_up_to_date_survives_puts_and_compactions_in_one_batch() {
    const COMPACTIONS: usize = 50;

    let cluster = Cluster::start("");
    let leader = cluster.leader();
    let client = cluster.client(leader);
    let [follower, _] = others(leader);
    let start = client.put("key", "1");
    let mut watch = cluster.client(follower).stream("watch", &[watch_from(start)]).unwrap();
    read_until(&mut watch, start);

    // A node that was paused applies everything that it has missed at once.
    signal(cluster.pid(follower), "-STOP");
    let mut last = start;
    for _ in 0..COMPACTIONS {
        last = put_repeatedly(client, 2, "1");
        // If an attempt succeeds but times out, the next one fails.
        let _ = client.retry("kv/compaction", json!({ "revision": last }));
    }
    signal(cluster.pid(follower), "-CONT");

    assert_eq!(read_until(&mut watch, last), (start + 1..=last).collect::<Vec<_>>());

    // A new watch cannot start at a compacted revision, although the node still has it.
    cluster.client(follower).get("key");
    let mut late = cluster.client(follower).stream("watch", &[watch_from(last - 1)]).unwrap();
    assert_eq!(late.next().unwrap()["created"], true);
    assert_eq!(number(&late.next().unwrap()["compact_revision"]), last);
}

#[test]
fn a_watch_that_requires_a_leader_ends_on_a_partitioned_node() {
    let cluster = Cluster::new("").with_faults().found();
    let header = "Grpc-Metadata-hasleader: true\r\n";
    let request = watch_from(FUTURE_REVISION).to_string();
    // The watch is refused at once if an election happens to be in progress.
    let mut watch = wait_for("the watch is created", || {
        let mut watch = cluster.client(1).send("POST /v3/watch", header, &request).unwrap();
        watch.next().is_ok().then_some(watch)
    });
    cluster.network().impair(1, Link::Isolated);

    let failure = watch.next().unwrap_err();
    assert_eq!(failure.message, "etcdserver: no leader");
}

#[test]
fn watches_beyond_the_limit_are_refused() {
    // Together these are the 10,000 watches that a node serves.
    const STREAMS: usize = 100;
    const WATCHES_PER_STREAM: usize = 100;

    let cluster = Cluster::start("");
    let requests = vec![watch_from(FUTURE_REVISION); WATCHES_PER_STREAM];
    let mut streams = Vec::new();
    for _ in 0..STREAMS {
        let mut stream = cluster.client(1).stream("watch", &requests).unwrap();
        for _ in 0..WATCHES_PER_STREAM {
            assert_ne!(stream.next().unwrap()["canceled"], true);
        }
        streams.push(stream);
    }

    let create = || cluster.client(1).call("watch", watch_from(FUTURE_REVISION)).unwrap();
    assert_eq!(create()["cancel_reason"], "etcdserver: too many requests");
    drop(streams);
    until("closed streams release their watches", || create()["canceled"] != true);
}

/// Writes a value `count` times, and returns the last revision.
fn put_repeatedly(client: Client, count: usize, value: &str) -> i64 {
    let mut last = 0;
    for _ in 0..count {
        last = last.max(client.put("key", value));
    }
    last
}

fn revisions(response: &Value) -> impl Iterator<Item = i64> {
    items(&response["events"]).iter().map(|event| number(&event["kv"]["mod_revision"]))
}

/// Reads events up to a revision, and returns their revisions.
fn read_until(watch: &mut Response, last: i64) -> Vec<i64> {
    let mut seen = Vec::new();
    while seen.last() < Some(&last) {
        let response = watch.next().unwrap();
        assert_ne!(response["canceled"], true, "the watch was canceled: {response}");
        seen.extend(revisions(&response));
    }
    seen
}
