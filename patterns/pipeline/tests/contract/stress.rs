//! A stress test of pipeline stages, on real threads.
//!
//! Each round builds a random pipeline in which one item may fail or panic. The results must arrive
//! in order, the stages must not read too far ahead, and every item must be dropped in the end.
//! `STRESS_SECONDS=180` makes the run longer.
//!
//! `main.rs` compiles this file for the plain and the scoped functions of each variant.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread::Scope;
use std::time::{Duration, Instant};
use std::{env, iter, thread};

use super::stage;
use super::variant::Limits;
use crate::{wait_until_unique, with_timeout};

struct Item {
    number: usize,
    /// Shows whether the item has been dropped.
    _alive: Arc<()>,
}

type Items<'a> = Box<dyn Iterator<Item = Result<Item, usize>> + Send + 'a>;

/// Makes one step of the pipeline fail for one item. Step 0 is the input.
#[derive(Clone, Copy)]
struct Fault {
    step: usize,
    number: usize,
    panics: bool,
}

impl Fault {
    /// Does the work of `step`: passes the item on, unless it is the one that must fail here.
    fn apply(self, step: usize, item: Item) -> Result<Item, usize> {
        if fastrand::u8(0..8) == 0 {
            thread::yield_now();
        }
        if step != self.step || item.number != self.number {
            return Ok(item);
        }
        if self.panics { resume_unwind(Box::new(item.number)) } else { Err(item.number) }
    }
}

#[test]
fn random_operations_keep_the_order_and_the_bound_and_leave_nothing_behind() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);
    while Instant::now() < end {
        with_timeout(run_round);
    }
}

/// Builds a random pipeline, and reads it until it ends, fails or is dropped early.
fn run_round<'scope>(scope: &'scope Scope<'scope, '_>) {
    let length = fastrand::usize(0..60);
    let stages = fastrand::usize(1..=3);
    let fault = Fault {
        step: fastrand::usize(0..=stages),
        number: fastrand::usize(0..100),
        panics: fastrand::bool(),
    };

    let alive = Arc::new(());
    let taken = Arc::new(AtomicUsize::new(0));
    let mut results = input(length, fault, Arc::clone(&alive), Arc::clone(&taken));

    // The number of items that all stages together may hold.
    let mut limit = 0;
    for step in 1..=stages {
        let workers = fastrand::usize(1..=3);
        let capacity = fastrand::usize(1..=4);
        limit += workers + capacity;
        let limits = Limits { workers, capacity };
        results = Box::new(stage(scope, results, limits, move |item| fault.apply(step, item)));
    }

    let max_reads = fastrand::usize(0..100);
    for position in 0..max_reads {
        assert!(taken.load(SeqCst) <= position + limit);
        let next = catch_unwind(AssertUnwindSafe(|| results.next()));
        if position == length {
            assert!(matches!(next, Ok(None)));
            break;
        }
        if position == fault.number {
            assert_eq!(next.is_err(), fault.panics);
            match next {
                Ok(result) => assert_eq!(result.unwrap().err(), Some(position)),
                Err(payload) => assert_eq!(payload.downcast_ref(), Some(&position)),
            }
            assert!(results.next().is_none());
            break;
        }

        let Ok(Some(Ok(item))) = next else { panic!("item {position} is missing or has failed") };
        assert_eq!(item.number, position);
    }

    drop(results);
    wait_until_unique(&alive);
}

/// Returns `length` numbered items, and counts in `taken` how many have been read.
fn input(length: usize, fault: Fault, alive: Arc<()>, taken: Arc<AtomicUsize>) -> Items<'static> {
    let next_item = move || {
        let number = taken.fetch_add(1, SeqCst);
        fault.apply(0, Item { number, _alive: Arc::clone(&alive) })
    };
    Box::new(iter::repeat_with(next_item).take(length))
}
