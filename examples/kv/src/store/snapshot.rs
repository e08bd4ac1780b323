//! Turns the store into bytes and back, for Raft's snapshots and for backups.
//!
//! A snapshot has the keys as they were before the oldest revision of the history, and then the
//! history. Replaying that history rebuilds the store, and each value is written only once.

use std::iter::once;

use anyhow::Context as _;
use imbl::OrdSet;
use prost::Message as _;

use super::{Change, KeyRange, Lease, Store};
use crate::proto::etcd::event::EventType;
use crate::proto::etcd::{Event, KeyValue};
use crate::proto::internal::record::Content;
use crate::proto::internal::{self, Counters, Record, Revision};

/// The first bytes of a snapshot. Change the number whenever `internal.proto` changes its meaning.
const FORMAT: &[u8] = b"kv store 3\n";

impl Store {
    /// Encodes the store in small pieces, so that a backup needs no second copy in memory.
    pub(crate) fn encode(&self) -> impl Iterator<Item = Vec<u8>> {
        let counters = Content::Counters(Counters {
            compacted: self.compacted,
            leases_granted: self.leases_granted,
            highest_retired_member: self.highest_retired_member,
        });
        let leases = self.leases.iter().map(|(id, lease)| {
            Content::Lease(internal::Lease { id: *id, ttl: lease.ttl, serial: lease.serial })
        });
        let keys = self.at_revision(KeyRange::ALL, self.compacted - 1);
        let keys = keys.into_iter().map(|entry| Content::Key(entry.clone()));
        let history = self.history_from(0).map(|(number, changes)| {
            let events = changes.iter().map(|change| change.event(number)).collect();
            Content::Revision(Revision { number, events })
        });
        let records = once(counters).chain(leases).chain(keys).chain(history);
        let records = records.map(|content| Record { content: Some(content) });
        once(FORMAT.to_vec()).chain(records.map(|record| record.encode_length_delimited_to_vec()))
    }

    pub(crate) fn decode(bytes: &[u8]) -> anyhow::Result<Self> {
        let mut bytes = bytes.strip_prefix(FORMAT).context("it is not from this version of kv")?;
        let mut store = Self::new();
        while !bytes.is_empty() {
            // A zero byte is an empty record. Backups use those as padding.
            if let Some(content) = Record::decode_length_delimited(&mut bytes)?.content {
                store.replay(content)?;
            }
        }
        Ok(store)
    }

    fn replay(&mut self, content: Content) -> anyhow::Result<()> {
        match content {
            Content::Counters(counters) => {
                self.compacted = counters.compacted;
                self.leases_granted = counters.leases_granted;
                self.highest_retired_member = counters.highest_retired_member;
            }
            Content::Lease(internal::Lease { id, ttl, serial }) => {
                self.leases.insert(id, Lease { ttl, serial, keys: OrdSet::new() });
            }
            Content::Key(entry) => {
                self.write(entry.key.clone(), Some(entry));
            }
            Content::Revision(Revision { number, events }) => {
                let mut changes = Vec::new();
                for event in events {
                    let is_put = event.r#type() == EventType::Put;
                    let entry = event.kv.context("an event has no key")?;
                    let change = self.write(entry.key.clone(), is_put.then_some(entry));
                    changes.push(change);
                }
                // `commit` gives the changes the revision after the current one.
                self.revision = number - 1;
                self.commit(changes);
            }
        }
        Ok(())
    }
}

impl Change {
    /// Describes the change as etcd does, without the previous value.
    pub(crate) fn event(&self, revision: i64) -> Event {
        let tombstone =
            || KeyValue { key: self.key.clone(), mod_revision: revision, ..KeyValue::default() };
        let kind = if self.after.is_some() { EventType::Put } else { EventType::Delete };
        let entry = self.after.as_deref().cloned().unwrap_or_else(tombstone);
        Event { r#type: kind.into(), kv: Some(entry), prev_kv: None }
    }
}
