//! Reads a range of keys, at the current revision or at an earlier one.

use std::cmp::Ordering;

use bytes::Bytes;

use super::Store;
use crate::error::Error;
use crate::proto::etcd::range_request::{SortOrder, SortTarget};
use crate::proto::etcd::{KeyValue, RangeRequest, RangeResponse};

/// The keys from `start` up to, but not including, `end`. As in etcd, an empty `end` means only the
/// key `start`, and a single zero byte means that there is no end.
#[derive(Clone, Copy)]
pub(crate) struct KeyRange<'a> {
    pub(crate) start: &'a [u8],
    pub(crate) end: &'a [u8],
}

impl<'a> KeyRange<'a> {
    pub(crate) const ALL: Self = Self { start: &[], end: &[0] };

    pub(crate) fn new(start: &'a [u8], end: &'a [u8]) -> Self {
        Self { start, end }
    }

    pub(crate) fn contains(self, key: &[u8]) -> bool {
        match self.end {
            [] => key == self.start,
            [0] => key >= self.start,
            end => key >= self.start && key < end,
        }
    }
}

impl Store {
    /// Finds the keys of a range, and then filters, sorts and limits them.
    pub(crate) fn range(&self, request: &RangeRequest) -> Result<RangeResponse, Error> {
        self.check_revision(request.revision)?;
        // Kubernetes reads long lists in pages, and each page counts all the keys that follow it.
        // So this collects references, and clones only the keys that are returned.
        let range = KeyRange::new(&request.key, &request.range_end);
        let mut found = match request.revision {
            ..=0 => self.current(range).collect(),
            revision => self.at_revision(range, revision),
        };
        let count = i64::try_from(found.len()).unwrap_or(i64::MAX);
        if request.count_only {
            return Ok(RangeResponse { count, ..RangeResponse::default() });
        }

        // A limit of zero or less means that there is none.
        let limit = match usize::try_from(request.limit) {
            Ok(0) | Err(_) => usize::MAX,
            Ok(limit) => limit,
        };
        filter_and_sort(&mut found, request, limit);

        let more = found.len() > limit;
        let page = found.into_iter().take(limit).map(|entry| {
            let value = if request.keys_only { Bytes::new() } else { entry.value.clone() };
            KeyValue { value, ..entry.clone() }
        });
        Ok(RangeResponse { header: None, kvs: page.collect(), more, count })
    }

    /// Checks that a revision can be read. Zero and less mean the current one.
    pub(super) fn check_revision(&self, revision: i64) -> Result<(), Error> {
        if revision > self.revision {
            return Err(Error::FutureRevision);
        }
        if revision > 0 && revision < self.compacted {
            return Err(Error::Compacted);
        }
        Ok(())
    }

    /// Returns the entries that are in `range` now, sorted by key.
    pub(super) fn current(&self, range: KeyRange<'_>) -> impl Iterator<Item = &KeyValue> {
        let from_start = self.keys.range(Bytes::copy_from_slice(range.start)..);
        from_start.map(|(_, entry)| &**entry).take_while(move |entry| range.contains(&entry.key))
    }

    /// Returns the entries that were in `range` at `revision`, sorted by key.
    ///
    /// A value that existed at `revision` either still exists, or a later change replaced it and
    /// holds it as `before`.
    pub(super) fn at_revision(&self, range: KeyRange<'_>, revision: i64) -> Vec<&KeyValue> {
        let replaced = self
            .history_from(revision + 1)
            .flat_map(|(_, changes)| changes)
            .filter_map(|change| change.before.as_deref())
            .filter(|entry| range.contains(&entry.key));
        let mut found: Vec<_> = self.current(range).chain(replaced).collect();
        found.retain(|entry| entry.mod_revision <= revision);
        found.sort_by_key(|entry| &entry.key);
        found
    }
}

fn filter_and_sort(entries: &mut Vec<&KeyValue>, request: &RangeRequest, limit: usize) {
    if has_filters(request) {
        entries.retain(|entry| passes_filters(request, entry));
    } else if request.sort_order() == SortOrder::None {
        // Without an explicit order, etcd applies the limit before it sorts. The extra entry tells
        // the caller that there are more.
        entries.truncate(limit.saturating_add(1));
    }
    // The sort is stable, so ties stay in the order of their keys.
    entries.sort_by(|a, b| match request.sort_order() {
        SortOrder::None | SortOrder::Ascend => compare(request.sort_target(), a, b),
        SortOrder::Descend => compare(request.sort_target(), b, a),
    });
}

/// Returns whether the request filters by revision. A bound of zero means that it is not set.
fn has_filters(request: &RangeRequest) -> bool {
    request.min_mod_revision != 0
        || request.max_mod_revision != 0
        || request.min_create_revision != 0
        || request.max_create_revision != 0
}

fn passes_filters(request: &RangeRequest, entry: &KeyValue) -> bool {
    let within = |value, min, max| value >= min && (max == 0 || value <= max);
    within(entry.mod_revision, request.min_mod_revision, request.max_mod_revision)
        && within(entry.create_revision, request.min_create_revision, request.max_create_revision)
}

fn compare(target: SortTarget, a: &KeyValue, b: &KeyValue) -> Ordering {
    match target {
        SortTarget::Key => a.key.cmp(&b.key),
        SortTarget::Version => a.version.cmp(&b.version),
        SortTarget::Create => a.create_revision.cmp(&b.create_revision),
        SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
        SortTarget::Value => a.value.cmp(&b.value),
    }
}
