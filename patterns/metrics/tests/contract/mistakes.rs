//! Well-known mistakes in a metrics registry that show even on a single thread. Each test builds a
//! small wrong version, and its last assertion shows the damage.

use std::cell::Cell;
use std::collections::HashMap;
use std::mem::offset_of;
use std::rc::Rc;

use crossbeam_utils::CachePadded;

/// A registry looks metrics up by name and stores the labels inside the metric.
///
/// Two label sets then share one entry, and each overwrites the other. Make the labels part of the
/// key.
#[test]
fn keying_by_name_alone_merges_series() {
    #[derive(Debug, PartialEq)]
    struct Gauge {
        disk: &'static str,
        value: u64,
    }

    let mut registry = HashMap::new();
    registry.insert("free_bytes", Gauge { disk: "a", value: 0 });
    registry.insert("free_bytes", Gauge { disk: "b", value: 99 });

    let exported: Vec<_> = registry.into_values().collect();
    assert_eq!(exported, [Gauge { disk: "b", value: 99 }], "the full disk `a` is not reported");
}

/// A registry removes a series that has not been looked up for a while, although a handle exists.
///
/// Updates through that handle are never exported again. Keep a series while it has handles.
#[test]
fn expiring_a_series_that_has_a_handle_loses_updates() {
    let mut registry: HashMap<&str, Rc<Cell<u64>>> = HashMap::new();
    let handle = Rc::clone(registry.entry("hits_total").or_default());

    // An hour passes without a lookup, so the series expires.
    registry.remove("hits_total");
    handle.set(5);

    let exported = registry.entry("hits_total").or_default().get();
    assert_eq!(exported, 0, "five hits are lost");
}

/// A struct surrounds its data with empty arrays to give it a cache line of its own.
///
/// An empty array of `i64` only aligns to 8 bytes, so the data shares a line with its neighbor. Use
/// `#[repr(align(128))]` or `CachePadded`.
#[test]
fn padding_without_alignment_shares_a_cache_line() {
    const CACHE_LINE: usize = 64;

    #[repr(C)]
    struct Padded {
        _before: [i64; 0],
        data: [i64; 8],
        _after: [i64; 0],
    }

    #[repr(C)]
    struct Neighbors<T> {
        first: i64,
        second: T,
    }

    assert!(offset_of!(Neighbors<CachePadded<[i64; 8]>>, second) >= CACHE_LINE);
    assert!(offset_of!(Neighbors<Padded>, second) < CACHE_LINE, "both are on the same line");
}
