//! Generates random requests for etcd's JSON gateway.
//!
//! Keys, values and leases come from very small sets, so that requests often affect each other.
//! Some requests are invalid on purpose, because errors are compared too.

use fastrand::Rng;
use serde_json::{Value, json};

use crate::client::encode;

const LEASES: [i64; 3] = [11, 12, 13];

/// A seeded source of requests. The caller keeps the two revisions up to date.
pub(super) struct Generator {
    rng: Rng,
    /// The current revision of the store.
    pub(super) revision: i64,
    /// The revision of the last compaction.
    pub(super) compacted: i64,
}

impl Generator {
    pub(super) fn new(seed: u64) -> Self {
        Self { rng: Rng::with_seed(seed), revision: 1, compacted: 1 }
    }

    /// Picks the node that gets the next request.
    pub(super) fn node(&mut self) -> u16 {
        self.rng.u16(1..=3)
    }

    /// Returns the path and the body of a request.
    pub(super) fn request(&mut self) -> (&'static str, Value) {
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
    fn add_some_fields(&mut self, request: &mut Value, percent: u8, fields: &Value) {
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

    /// Returns a single key or a range of keys. An open range has no upper end.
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
        self.add_some_fields(&mut request, 30, &common);
        let rare = json!({
            "count_only": true,
            "min_mod_revision": self.revision - 5,
            "max_mod_revision": self.revision - 3,
            "min_create_revision": self.revision - 20,
            "max_create_revision": self.revision - 9,
        });
        self.add_some_fields(&mut request, 6, &rare);
        request
    }

    fn put(&mut self) -> Value {
        let mut request = json!({ "key": self.key(), "value": self.value() });
        let common = json!({ "prev_kv": true, "lease": self.pick(&LEASES) });
        self.add_some_fields(&mut request, 25, &common);
        self.add_some_fields(
            &mut request,
            4,
            &json!({ "ignore_value": true, "ignore_lease": true }),
        );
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

    /// Returns the operations of a transaction that is nested `depth` levels deep.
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
