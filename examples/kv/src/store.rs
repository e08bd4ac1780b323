//! The replicated state: keys, the history of their changes, and leases.
//!
//! Every node applies the same commands in the same order, so nothing here may depend on a clock, a
//! random number or a setting of one node.
//!
//! All collections are persistent maps: a clone takes constant time and shares its memory with the
//! original, and a write copies only the path to the entry that it changes. Reads, watches and
//! snapshots each work on their own clone, and therefore never block a write.

mod backlog;
mod range;
mod snapshot;
mod txn;

use std::sync::Arc;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};

use self::backlog::Backlog;
use crate::error::Error;
use crate::proto::etcd::{KeyValue, LeaseGrantRequest, TxnResponse};
use crate::proto::internal::Expire;
use crate::proto::internal::command::Operation;

pub(crate) use range::KeyRange;
pub(crate) use txn::{has_puts, validate};

/// The history is compacted automatically when it takes more memory than this.
const MAX_HISTORY_BYTES: usize = 64 << 20;
/// Roughly the memory that a key or a change takes in addition to its bytes.
const OVERHEAD_BYTES: usize = 256;

#[derive(Clone)]
pub(crate) struct Store {
    /// Grows by one with each command that changes at least one key.
    revision: i64,
    /// Revisions before this one can no longer be read, and no watch can start there.
    compacted: i64,
    keys: OrdMap<Bytes, Arc<KeyValue>>,
    /// What each revision changed.
    history: OrdMap<i64, Arc<[Change]>>,
    /// The revisions that were compacted last, for the watches that are already open.
    backlog: Backlog,
    leases: OrdMap<i64, Lease>,
    leases_granted: u64,
    highest_retired_member: u64,
    key_bytes: usize,
    history_bytes: usize,
}

/// What one revision did to one key. `None` means that the key does not exist.
pub(crate) struct Change {
    pub(crate) key: Bytes,
    pub(crate) before: Option<Arc<KeyValue>>,
    pub(crate) after: Option<Arc<KeyValue>>,
}

#[derive(Clone)]
pub(crate) struct Lease {
    /// In seconds.
    pub(crate) ttl: i64,
    /// Distinguishes this lease from an earlier one for which a client chose the same ID.
    pub(crate) serial: u64,
    pub(crate) keys: OrdSet<Bytes>,
}

impl Store {
    pub(crate) fn new() -> Self {
        Self {
            revision: 1,
            compacted: 0,
            keys: OrdMap::new(),
            history: OrdMap::new(),
            backlog: Backlog::default(),
            leases: OrdMap::new(),
            leases_granted: 0,
            highest_retired_member: 0,
            key_bytes: 0,
            history_bytes: 0,
        }
    }

    /// Applies one committed command, and returns the response if it is a transaction. A command
    /// that fails changes nothing.
    pub(crate) fn apply(&mut self, operation: &Operation) -> Result<Option<TxnResponse>, Error> {
        match operation {
            Operation::Txn(txn) => return self.txn(txn).map(Some),
            Operation::Compact(request) => self.compact(request.revision)?,
            Operation::Grant(request) => self.grant(request)?,
            Operation::Revoke(request) => self.revoke(request.id)?,
            Operation::RetireMember(id) => {
                self.highest_retired_member = self.highest_retired_member.max(*id);
            }
            Operation::Expire(expire) => self.expire(expire)?,
        }
        Ok(None)
    }

    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    pub(crate) fn compacted(&self) -> i64 {
        self.compacted
    }

    pub(crate) fn leases(&self) -> &OrdMap<i64, Lease> {
        &self.leases
    }

    pub(crate) fn highest_retired_member(&self) -> u64 {
        self.highest_retired_member
    }

    pub(crate) fn key_count(&self) -> usize {
        self.keys.len()
    }

    /// Estimates the memory of the keys and leases, without the history.
    pub(crate) fn live_bytes(&self) -> usize {
        self.key_bytes + self.leases.len() * OVERHEAD_BYTES
    }

    /// Estimates the memory of the keys, the leases and the history.
    pub(crate) fn total_bytes(&self) -> usize {
        self.live_bytes() + self.history_bytes
    }

    /// Returns the changes of `revision` and of each later revision, oldest first.
    pub(crate) fn history_from(&self, revision: i64) -> impl Iterator<Item = (i64, &[Change])> {
        self.history.range(revision..).map(|(revision, changes)| (*revision, &changes[..]))
    }

    /// Like [`Self::history_from`], but includes the compacted revisions that are in the backlog.
    /// Returns `None` if `revision` is older than those.
    pub(crate) fn changes_from(
        &self,
        revision: i64,
    ) -> Option<impl Iterator<Item = (i64, &[Change])>> {
        let oldest = self.backlog.oldest().unwrap_or(self.compacted);
        let changes = self.backlog.changes_from(revision).chain(self.history_from(revision));
        (revision >= oldest).then_some(changes)
    }

    /// Sets or deletes a key. The caller passes the change on to [`Self::commit`].
    fn write(&mut self, key: Bytes, after: Option<KeyValue>) -> Change {
        let after = after.map(Arc::new);
        let before = self.keys.remove(&key);
        if let Some(old) = &before {
            self.key_bytes -= size_of_key(old);
            if let Some(lease) = self.leases.get_mut(&old.lease) {
                lease.keys.remove(&key);
            }
        }
        if let Some(new) = &after {
            self.keys.insert(key.clone(), Arc::clone(new));
            self.key_bytes += size_of_key(new);
            if let Some(lease) = self.leases.get_mut(&new.lease) {
                lease.keys.insert(key.clone());
            }
        }
        Change { key, before, after }
    }

    /// Makes the changes of one command the next revision, unless there are none.
    fn commit(&mut self, changes: Vec<Change>) {
        if changes.is_empty() {
            return;
        }
        self.revision += 1;
        self.history_bytes += size_of_changes(&changes);
        self.history.insert(self.revision, changes.into());
        while self.history_bytes > MAX_HISTORY_BYTES && self.compacted < self.revision {
            self.forget_before(self.compacted + 1);
        }
    }

    fn compact(&mut self, revision: i64) -> Result<(), Error> {
        if revision <= self.compacted {
            return Err(Error::Compacted);
        }
        if revision > self.revision {
            return Err(Error::FutureRevision);
        }
        self.forget_before(revision);
        Ok(())
    }

    fn forget_before(&mut self, revision: i64) {
        for old in self.compacted..revision {
            if let Some(changes) = self.history.remove(&old) {
                self.history_bytes -= size_of_changes(&changes);
                self.backlog.push(old, changes);
            }
        }
        self.compacted = revision;
    }

    fn grant(&mut self, request: &LeaseGrantRequest) -> Result<(), Error> {
        if self.leases.contains_key(&request.id) {
            return Err(Error::LeaseExists);
        }
        self.leases_granted += 1;
        let lease = Lease { ttl: request.ttl, serial: self.leases_granted, keys: OrdSet::new() };
        self.leases.insert(request.id, lease);
        Ok(())
    }

    /// Ends a lease and deletes its keys in one revision.
    fn revoke(&mut self, id: i64) -> Result<(), Error> {
        let lease = self.leases.remove(&id).ok_or(Error::LeaseNotFound)?;
        let mut changes = Vec::new();
        for key in lease.keys {
            changes.push(self.write(key, None));
        }
        self.commit(changes);
        Ok(())
    }

    /// Revokes a lease that ran out, unless it has been replaced by one with the same ID.
    fn expire(&mut self, expire: &Expire) -> Result<(), Error> {
        let serial = self.leases.get(&expire.lease).map(|lease| lease.serial);
        if serial != Some(expire.serial) {
            return Err(Error::LeaseNotFound);
        }
        self.revoke(expire.lease)
    }
}

fn size_of_key(entry: &KeyValue) -> usize {
    entry.key.len() + entry.value.len() + OVERHEAD_BYTES
}

/// Counts the old values, which only the history keeps alive.
fn size_of_changes(changes: &[Change]) -> usize {
    changes.iter().map(|change| change.before.as_deref().map_or(OVERHEAD_BYTES, size_of_key)).sum()
}
