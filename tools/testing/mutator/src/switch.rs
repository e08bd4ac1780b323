//! The crate that a mutated recipe is linked with. It selects the mutant that runs.
//!
//! It has to be a crate of its own, because in the schedule tests `std` is the checker.

use std::env;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

const MAX_MUTANTS: usize = 10_000;

static SELECTED: LazyLock<Option<usize>> = LazyLock::new(|| env::var("MUTANT").ok()?.parse().ok());
static REPORTED: [AtomicBool; MAX_MUTANTS] = [const { AtomicBool::new(false) }; MAX_MUTANTS];

/// Returns the selected mutant. If there is none, it reports once that `mutants` can be reached.
pub fn select(mutants: &[usize]) -> Option<usize> {
    if SELECTED.is_none() && !REPORTED[mutants[0]].swap(true, Relaxed) {
        // One write keeps the line whole, whatever other threads print.
        let line = format!("\nreached mutants {mutants:?}\n");
        eprint!("{line}");
    }
    *SELECTED
}
