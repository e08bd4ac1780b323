//! Well-known mistakes in a metrics registry that show even on a single thread. Each test builds a
//! small wrong version, and its last assertion shows the damage.

use std::collections::HashMap;
use std::mem::offset_of;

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
