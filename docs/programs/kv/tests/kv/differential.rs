//! Sends the same random requests to kv and to a real etcd, and compares the responses, including
//! the errors and the order of ties. `DIFFERENTIAL_REQUESTS` and `SEED` vary the run.
//!
//! The test starts its own etcd, because it compares revisions and compacts the store.

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use fastrand::Rng;
use serde_json::{Value, json};

use crate::client::{Client, encode, items, number, revision, watch_from};
use crate::cluster::{Cluster, FOUNDERS, is_installed, setting, until};

const LEASES: [i64; 3] = [11, 12, 13];

/// A process that is killed when this is dropped.
pub(crate) struct Etcd(pub(crate) Child);

impl Etcd {
    /// Starts the member at `index` of `peers`.
    pub(crate) fn start(
        folder: &Path,
        client: SocketAddr,
        peers: &[SocketAddr],
        index: usize,
        flags: &[&str],
    ) -> Self {
        let members = peers.iter().enumerate().map(|(name, peer)| format!("{name}=http://{peer}"));
        let child = Command::new("etcd")
            .args([format!("--name={index}"), format!("--data-dir=etcd-{index}")])
            .arg(format!("--initial-cluster={}", members.collect::<Vec<_>>().join(",")))
            .args(
                ["listen-peer", "initial-advertise-peer"]
                    .map(|flag| format!("--{flag}-urls=http://{}", peers[index])),
            )
            .args(
                ["listen", "advertise"].map(|flag| format!("--{flag}-client-urls=http://{client}")),
            )
            .args(flags)
            .current_dir(folder)
            .stderr(Stdio::null())
            .spawn();
        Self(child.unwrap())
    }
}

impl Drop for Etcd {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn kv_answers_random_requests_as_etcd_does() {
    if !is_installed("etcd") {
        return;
    }
    // With a long election timeout, a busy machine causes no election, which would fail a request.
    let mut cluster = Cluster::new("--election 3000 --snapshot-after 16");
    cluster.start_nodes(&FOUNDERS);
    let etcd = cluster.client(9);
    let peers = [cluster.peer_address(9)];
    let _process =
        Etcd::start(cluster.folder.path(), etcd.address, &peers, 0, &["--unsafe-no-fsync"]);
    for client in [etcd, cluster.client(1), cluster.client(2), cluster.client(3)] {
        client.get("ready");
    }

    let seed = setting("SEED").unwrap_or(1);
    let mut random = Generator { rng: Rng::with_seed(seed), revision: 1, compacted: 1 };
    let requests = setting("DIFFERENTIAL_REQUESTS").unwrap_or(1_500);
    for step in 1..=requests {
        let id = random.rng.u16(1..=3);
        let (path, request) = random.request();
        let expected = etcd.call(path, request.clone()).map(normalize);
        let actual = cluster.client(id).call(path, request.clone()).map(normalize);
        assert_eq!(actual, expected, "seed {seed}, step {step}: {path} {request}");
        if let Ok(response) = expected {
            random.revision = random.revision.max(revision(&response));
            if path == "kv/compaction" {
                random.compacted = request["revision"].as_i64().unwrap();
            }
        }
        if step % 250 == 0 && random.compacted < random.revision {
            // A follower that restarts rebuilds its store from a snapshot and the log.
            if !cluster.client(id).is_leader() {
                cluster.kill(&[id]);
                cluster.start_nodes(&[id]);
                until("the node is back", || cluster.client(id).status().is_object());
                cluster.client(id).get("ready");
            }
            assert_eq!(events(cluster.client(id), &random), events(etcd, &random), "step {step}");
        }
    }
    eprintln!("COUNT kv_requests_answered_as_etcd={requests}");
}

/// Returns the events of all revisions after the compacted one.
fn events(client: Client, state: &Generator) -> Vec<Value> {
    let mut request = watch_from(state.compacted + 1);
    request["create_request"]["prev_kv"] = json!(true);
    let mut watch = client.stream("watch", &[request]).unwrap();
    let mut events: Vec<Value> = Vec::new();
    while events.last().is_none_or(|last| number(&last["kv"]["mod_revision"]) < state.revision) {
        events.extend_from_slice(items(&watch.next().unwrap()["events"]));
    }
    events
}

/// Removes what differs between any two clusters, and sorts what etcd keeps in hash maps.
fn normalize(mut response: Value) -> Value {
    response["header"] = json!({ "revision": response["header"]["revision"] });
    if response["grantedTTL"].is_string() {
        response["TTL"].take();
    }
    for unordered in ["keys", "leases"] {
        if let Some(Value::Array(list)) = response.get_mut(unordered) {
            list.sort_by_key(Value::to_string);
        }
    }
    response
}

struct Generator {
    rng: Rng,
    revision: i64,
    compacted: i64,
}

impl Generator {
    fn request(&mut self) -> (&'static str, Value) {
        let lease = self.pick(&LEASES);
        match self.rng.u8(..100) {
            0..30 => ("kv/put", self.plain_put()),
            30..55 => ("kv/range", self.range()),
            55..85 => ("kv/txn", self.txn(0)),
            85..90 => ("kv/deleterange", self.delete(true)),
            90..94 => ("lease/grant", json!({ "ID": lease, "TTL": 100_000 })),
            94..96 => ("lease/revoke", json!({ "ID": lease })),
            96 => ("lease/leases", json!({})),
            97..99 => ("lease/timetolive", json!({ "ID": lease, "keys": true })),
            _ => {
                let revision = self.rng.i64(self.compacted..=self.revision + 1);
                ("kv/compaction", json!({ "revision": revision, "physical": true }))
            }
        }
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.usize(..choices.len())]
    }

    /// Adds each field of `fields` to `request` with a probability in percent.
    fn maybe(&mut self, request: &mut Value, percent: u8, fields: &Value) {
        for (name, value) in fields.as_object().unwrap() {
            if self.rng.u8(..100) < percent {
                request[name] = value.clone();
            }
        }
    }

    /// There are 12 keys, because Go's sort keeps ties in order only for that many.
    fn key(&mut self) -> String {
        if self.rng.u8(..200) == 0 {
            return String::new();
        }
        encode(&format!("{}{}", self.rng.char('a'..='f'), self.pick(&["", "/x"])))
    }

    fn value(&mut self) -> String {
        encode(self.pick(&["", "0", "1", "2"]))
    }

    fn span(&mut self, may_be_open: bool) -> Value {
        let start = encode(self.pick(&["\0", "a", "b", "c", "e"]));
        match self.rng.u8(..10) {
            0..5 => json!({ "key": self.key() }),
            5..7 if may_be_open => json!({ "key": start, "range_end": encode("\0") }),
            _ => json!({ "key": start, "range_end": encode(self.pick(&["b", "c", "d", "z"])) }),
        }
    }

    fn range(&mut self) -> Value {
        let mut request = self.span(true);
        let common = json!({
            "limit": self.rng.u8(..5),
            "sort_order": self.pick(&["NONE", "ASCEND", "DESCEND"]),
            "sort_target": self.pick(&["KEY", "VERSION", "CREATE", "MOD", "VALUE"]),
            "keys_only": true,
            "revision": self.rng.i64((self.revision - 40).max(1)..=self.revision + 2),
        });
        self.maybe(&mut request, 30, &common);
        let rare = json!({
            "count_only": true,
            "min_mod_revision": self.revision - 5,
            "max_mod_revision": self.revision - 3,
            "min_create_revision": self.revision - 20,
            "max_create_revision": self.revision - 9,
        });
        self.maybe(&mut request, 6, &rare);
        request
    }

    fn put(&mut self) -> Value {
        let mut request = json!({ "key": self.key(), "value": self.value() });
        let common = json!({ "prev_kv": true, "lease": self.pick(&LEASES) });
        self.maybe(&mut request, 25, &common);
        self.maybe(&mut request, 4, &json!({ "ignore_value": true, "ignore_lease": true }));
        request
    }

    /// If both the key to keep and the lease are missing, etcd reports the key in a transaction and
    /// the lease in a plain put. kv always reports the key, so that case is left out here.
    fn plain_put(&mut self) -> Value {
        let mut request = self.put();
        if request["ignore_value"] == true && request["lease"].is_number() {
            request["lease"] = json!(0);
        }
        request
    }

    /// etcd fails to notice that a transaction puts a key in an open range that it deletes, and then
    /// changes the key twice in one revision. kv refuses that, so it is left out here.
    fn delete(&mut self, may_be_open: bool) -> Value {
        let mut request = self.span(may_be_open);
        request["prev_kv"] = json!(self.rng.bool());
        request
    }

    fn compare(&mut self) -> Value {
        let mut compare =
            if self.rng.u8(..5) == 0 { self.span(true) } else { json!({ "key": self.key() }) };
        let number = json!(self.pick(&[0, 0, 1, 2, self.revision, self.revision - 3]));
        let (target, field, operand) = match self.rng.u8(..5) {
            0 => ("VERSION", "version", number),
            1 => ("CREATE", "create_revision", number),
            2 => ("MOD", "mod_revision", number),
            3 => ("VALUE", "value", json!(self.value())),
            _ => ("LEASE", "lease", json!(self.pick(&[0, LEASES[0], LEASES[1]]))),
        };
        compare["target"] = json!(target);
        compare[field] = operand;
        compare["result"] = json!(self.pick(&["EQUAL", "GREATER", "LESS", "NOT_EQUAL"]));
        compare
    }

    fn txn(&mut self, depth: u8) -> Value {
        let compare: Vec<_> = (0..self.rng.u8(..3)).map(|_| self.compare()).collect();
        json!({ "compare": compare, "success": self.branch(depth), "failure": self.branch(depth) })
    }

    fn branch(&mut self, depth: u8) -> Vec<Value> {
        let length = self.rng.u8(..4);
        let operation = |_| match self.rng.u8(..100) {
            0..45 => json!({ "request_put": self.put() }),
            45..55 if depth < 2 => json!({ "request_txn": self.txn(depth + 1) }),
            55..70 => json!({ "request_delete_range": self.delete(false) }),
            _ => json!({ "request_range": self.range() }),
        };
        (0..length).map(operation).collect()
    }
}
