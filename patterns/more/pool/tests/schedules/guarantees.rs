//! Tests of races between two callers of a pool that has a single resource.
//!
//! `holds(2, scenario)` runs a scenario under every schedule with up to two preemptions, and fails
//! if one panics or deadlocks. It returns the number of schedules, which each test checks to be
//! sure that it explored something.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;

use interleave::{assert_explored, block_on, holds};

use crate::lock::Pool;

/// A resource that fails the test if another one exists at the same time.
struct Exclusive {
    live: Arc<AtomicUsize>,
}

impl Exclusive {
    fn new(live: &Arc<AtomicUsize>) -> Self {
        let others = live.fetch_add(1, SeqCst);
        assert_eq!(others, 0, "the pool has exceeded its size");
        Self { live: Arc::clone(live) }
    }
}

impl Drop for Exclusive {
    fn drop(&mut self) {
        self.live.fetch_sub(1, SeqCst);
    }
}

#[test]
fn a_resource_is_returned_or_dropped_before_the_next_caller_starts() {
    // The other caller's resource is returned after `Ok`, and dropped after `Err`, which is fatal.
    for result in [Ok(()), Err(())] {
        let schedules = holds(2, move || {
            let live = Arc::new(AtomicUsize::new(0));
            let create = move || ready(Ok(Exclusive::new(&live)));
            let pool = Pool::new(1, create, async |resource| Some(resource), |()| true);

            let shared = pool.clone();
            let other = thread::spawn(move || block_on(shared.run(async |_| result)));
            assert_eq!(block_on(pool.run(async |_| Ok(()))), Ok(()));

            assert_eq!(other.join().unwrap(), result);
            assert_eq!(pool.in_use(), 0);
        });
        assert_explored(schedules, 11..);
    }
}

#[test]
fn two_callers_take_turns_with_the_same_resource() {
    let schedules = holds(2, || {
        // The resource counts its uses.
        let pool = Pool::new(1, async || Ok::<_, ()>(0), async |uses| Some(uses), |()| true);
        let use_once = move || {
            block_on(pool.run(async |uses| {
                *uses += 1;
                Ok(*uses)
            }))
        };

        let other = thread::spawn(use_once.clone());
        let mut uses = [use_once(), other.join().unwrap()];

        uses.sort_unstable();
        assert_eq!(uses, [Ok(1), Ok(2)]);
    });
    assert_explored(schedules, 11..);
}
