//! Transactions: if all comparisons hold, run one list of operations, and otherwise the other.
//!
//! A transaction writes to a clone of the store, which is dropped if an operation fails. That makes
//! it atomic. All comparisons, including those of nested transactions, see the original.

use std::collections::BTreeSet;

use bytes::Bytes;

use super::{Change, KeyRange, Store};
use crate::error::Error;
use crate::proto::etcd::compare::{CompareResult, CompareTarget, Operand};
use crate::proto::etcd::request_op::Op;
use crate::proto::etcd::response_op::OpResult;
use crate::proto::etcd::{
    Compare, DeleteRangeRequest, DeleteRangeResponse, KeyValue, PutRequest, PutResponse,
    RangeRequest, RangeResponse, RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
};

/// The longest list of comparisons or operations.
const MAX_OPERATIONS: usize = 128;
/// The number of comparisons and operations in a transaction and all that are nested in it.
const MAX_TOTAL_OPERATIONS: usize = 1024;
/// The number of keys that the ranges of one transaction may cover. Every node builds the response,
/// and builds it again after a restart, so one that does not fit in memory would stop the cluster.
const MAX_KEYS_READ: i64 = 1_000_000;
/// How deeply transactions may be nested. The decoder has a recursion limit, and a command that is
/// committed but cannot be decoded would stop every node.
const MAX_DEPTH: usize = 16;

/// A transaction in progress. It writes to `after`, which starts as a clone of `before`.
struct Transaction<'a> {
    before: &'a Store,
    after: Store,
    changes: Vec<Change>,
    keys_read: i64,
}

impl Store {
    /// Runs a transaction that has passed [`validate`].
    pub(super) fn txn(&mut self, request: &TxnRequest) -> Result<TxnResponse, Error> {
        self.check_puts(request)?;
        let mut transaction =
            Transaction { before: self, after: self.clone(), changes: Vec::new(), keys_read: 0 };
        let response = transaction.run(request)?;
        let Transaction { mut after, changes, .. } = transaction;
        after.commit(changes);
        *self = after;
        Ok(response)
    }

    /// Evaluates the comparisons, and returns their result and the operations to run.
    fn branch<'a>(&self, request: &'a TxnRequest) -> (bool, &'a [RequestOp]) {
        let succeeded = request.compare.iter().all(|compare| self.holds(compare));
        (succeeded, if succeeded { &request.success } else { &request.failure })
    }

    /// Returns whether the comparison is true for every key in its range.
    fn holds(&self, compare: &Compare) -> bool {
        let mut entries = self.current(KeyRange::new(&compare.key, &compare.range_end)).peekable();
        if entries.peek().is_none() {
            // A missing key has version 0 and revision 0, but no value, not even an empty one.
            return compare.target() != CompareTarget::Value
                && holds_for(compare, &KeyValue::default());
        }
        entries.all(|entry| holds_for(compare, entry))
    }

    /// Checks that no put in the chosen branch refers to a missing lease, or asks to keep the value
    /// or the lease of a missing key.
    fn check_puts(&self, request: &TxnRequest) -> Result<(), Error> {
        let (_, branch) = self.branch(request);
        for op in ops(branch) {
            match op {
                Op::RequestPut(put) => {
                    if (put.ignore_value || put.ignore_lease) && !self.keys.contains_key(&put.key) {
                        return Err(Error::KeyNotFound);
                    }
                    if put.lease != 0 && !self.leases.contains_key(&put.lease) {
                        return Err(Error::LeaseNotFound);
                    }
                }
                Op::RequestTxn(nested) => self.check_puts(nested)?,
                Op::RequestRange(_) | Op::RequestDeleteRange(_) => {}
            }
        }
        Ok(())
    }
}

impl Transaction<'_> {
    fn run(&mut self, request: &TxnRequest) -> Result<TxnResponse, Error> {
        let (succeeded, branch) = self.before.branch(request);
        let mut responses = Vec::new();
        for op in ops(branch) {
            let result = match op {
                Op::RequestPut(put) => OpResult::ResponsePut(self.put(put)),
                Op::RequestDeleteRange(range) => OpResult::ResponseDeleteRange(self.delete(range)),
                Op::RequestTxn(nested) => OpResult::ResponseTxn(self.run(nested)?),
                Op::RequestRange(range) => OpResult::ResponseRange(self.range(range)?),
            };
            responses.push(ResponseOp { op_result: Some(result) });
        }
        Ok(TxnResponse { header: Some(ResponseHeader::default()), succeeded, responses })
    }

    fn range(&mut self, request: &RangeRequest) -> Result<RangeResponse, Error> {
        // A read at a given revision uses the original store. `after` cannot rebuild old values,
        // because this transaction's changes are not in its history yet.
        let store = if request.revision > 0 { self.before } else { &self.after };
        let response = store.range(request)?;
        self.keys_read += response.count;
        if self.keys_read > MAX_KEYS_READ {
            return Err(Error::RequestTooLarge);
        }
        Ok(RangeResponse { header: Some(self.header()), ..response })
    }

    fn put(&mut self, put: &PutRequest) -> PutResponse {
        let revision = self.before.revision + 1;
        let old = self.after.keys.get(&put.key).map(|old| KeyValue::clone(old));
        let mut new = old.clone().unwrap_or_else(|| KeyValue {
            key: put.key.clone(),
            create_revision: revision,
            ..KeyValue::default()
        });
        new.mod_revision = revision;
        new.version += 1;
        if !put.ignore_value {
            new.value = put.value.clone();
        }
        if !put.ignore_lease {
            new.lease = put.lease;
        }
        let change = self.after.write(new.key.clone(), Some(new));
        self.changes.push(change);
        PutResponse { header: Some(self.header()), prev_kv: old.filter(|_| put.prev_kv) }
    }

    fn delete(&mut self, request: &DeleteRangeRequest) -> DeleteRangeResponse {
        let range = KeyRange::new(&request.key, &request.range_end);
        let entries: Vec<_> = self.after.current(range).cloned().collect();
        for entry in &entries {
            let change = self.after.write(entry.key.clone(), None);
            self.changes.push(change);
        }
        DeleteRangeResponse {
            header: Some(self.header()),
            deleted: i64::try_from(entries.len()).unwrap_or(i64::MAX),
            prev_kvs: if request.prev_kv { entries } else { Vec::new() },
        }
    }

    /// Returns an operation's header, which has the next revision once any key has been changed.
    fn header(&self) -> ResponseHeader {
        let revision = self.before.revision + i64::from(!self.changes.is_empty());
        ResponseHeader { revision, ..ResponseHeader::default() }
    }
}

fn holds_for(compare: &Compare, entry: &KeyValue) -> bool {
    // An operand that does not belong to the target counts as zero.
    let order = match (compare.target(), &compare.operand) {
        (CompareTarget::Version, Some(Operand::Version(n))) => entry.version.cmp(n),
        (CompareTarget::Create, Some(Operand::CreateRevision(n))) => entry.create_revision.cmp(n),
        (CompareTarget::Mod, Some(Operand::ModRevision(n))) => entry.mod_revision.cmp(n),
        (CompareTarget::Lease, Some(Operand::Lease(n))) => entry.lease.cmp(n),
        (CompareTarget::Value, Some(Operand::Value(value))) => entry.value.cmp(value),
        (CompareTarget::Version, _) => entry.version.cmp(&0),
        (CompareTarget::Create, _) => entry.create_revision.cmp(&0),
        (CompareTarget::Mod, _) => entry.mod_revision.cmp(&0),
        (CompareTarget::Lease, _) => entry.lease.cmp(&0),
        (CompareTarget::Value, _) => entry.value.len().cmp(&0),
    };
    match compare.result() {
        CompareResult::Equal => order.is_eq(),
        CompareResult::NotEqual => order.is_ne(),
        CompareResult::Greater => order.is_gt(),
        CompareResult::Less => order.is_lt(),
    }
}

fn ops(branch: &[RequestOp]) -> impl Iterator<Item = &Op> {
    branch.iter().filter_map(|request| request.op.as_ref())
}

/// Returns whether either branch has a put, which could make the store grow.
pub(crate) fn has_puts(request: &TxnRequest) -> bool {
    ops(&request.success).chain(ops(&request.failure)).any(|op| match op {
        Op::RequestPut(_) => true,
        Op::RequestTxn(nested) => has_puts(nested),
        Op::RequestRange(_) | Op::RequestDeleteRange(_) => false,
    })
}

/// Rejects a transaction that is wrong whatever the store contains, before it reaches the log.
pub(crate) fn validate(request: &TxnRequest) -> Result<(), Error> {
    validate_fields(request, MAX_OPERATIONS, 0)?;
    if count_operations(request) > MAX_TOTAL_OPERATIONS {
        return Err(Error::TooManyOperations);
    }
    // Collecting the writes of a branch fails if two of them conflict.
    Writes::of(&request.success)?;
    Writes::of(&request.failure)?;
    Ok(())
}

fn count_operations(request: &TxnRequest) -> usize {
    let mut count = request.compare.len() + request.success.len() + request.failure.len();
    for op in ops(&request.success).chain(ops(&request.failure)) {
        if let Op::RequestTxn(nested) = op {
            count += count_operations(nested);
        }
    }
    count
}

/// Checks the depth, the length of each list, and the fields of each operation.
///
/// As in etcd, the longest list of a transaction counts against the limit of those nested in it.
fn validate_fields(request: &TxnRequest, max_operations: usize, depth: usize) -> Result<(), Error> {
    if depth > MAX_DEPTH {
        return Err(Error::TooManyOperations);
    }
    let longest = request.compare.len().max(request.success.len()).max(request.failure.len());
    let left_for_nested = max_operations.checked_sub(longest).ok_or(Error::TooManyOperations)?;
    if request.compare.iter().any(|compare| compare.key.is_empty()) {
        return Err(Error::EmptyKey);
    }
    for op in ops(&request.success).chain(ops(&request.failure)) {
        match op {
            Op::RequestRange(range) if range.key.is_empty() => return Err(Error::EmptyKey),
            Op::RequestDeleteRange(range) if range.key.is_empty() => return Err(Error::EmptyKey),
            Op::RequestPut(put) if put.key.is_empty() => return Err(Error::EmptyKey),
            Op::RequestPut(put) if put.ignore_value && !put.value.is_empty() => {
                return Err(Error::ValueProvided);
            }
            Op::RequestPut(put) if put.ignore_lease && put.lease != 0 => {
                return Err(Error::LeaseProvided);
            }
            Op::RequestTxn(nested) => validate_fields(nested, left_for_nested, depth + 1)?,
            _ => {}
        }
    }
    Ok(())
}

/// What a branch may write. No key may be put twice, or both put and deleted.
#[derive(Default)]
struct Writes<'a> {
    puts: BTreeSet<&'a Bytes>,
    deletes: Vec<KeyRange<'a>>,
}

impl<'a> Writes<'a> {
    /// Collects the writes of a branch, and fails if two of them conflict.
    ///
    /// It visits the deletes, then the nested transactions, and then the puts. That is etcd's
    /// order, which lets a nested transaction delete what an earlier nested one has put.
    fn of(branch: &'a [RequestOp]) -> Result<Self, Error> {
        let mut all = Self::default();
        for op in ops(branch) {
            if let Op::RequestDeleteRange(range) = op {
                all.deletes.push(KeyRange::new(&range.key, &range.range_end));
            }
        }
        for op in ops(branch) {
            if let Op::RequestTxn(nested) = op {
                let success = Self::of(&nested.success)?;
                let failure = Self::of(&nested.failure)?;
                // Only one of the two branches runs, so they may write the same key.
                for key in success.puts.union(&failure.puts) {
                    all.add_put(key)?;
                }
                all.deletes.extend(success.deletes.into_iter().chain(failure.deletes));
            }
        }
        for op in ops(branch) {
            if let Op::RequestPut(put) = op {
                all.add_put(&put.key)?;
            }
        }
        Ok(all)
    }

    fn add_put(&mut self, key: &'a Bytes) -> Result<(), Error> {
        if self.puts.contains(key) || self.deletes.iter().any(|range| range.contains(key)) {
            return Err(Error::DuplicateKey);
        }
        self.puts.insert(key);
        Ok(())
    }
}
