//! Common uses of atomics, each tested with the weakest correct ordering and with weaker ones that fail.
//! loom explores the reorderings that the CPU and the compiler may make.

use std::sync::atomic::AtomicBool;

use loom::sync::Arc;
use loom::sync::atomic::Ordering::{self, AcqRel, Acquire, Relaxed, Release, SeqCst};
use loom::sync::atomic::{AtomicUsize, fence};
use loom::thread;

/// The memory of a scenario: two words of data, and the atomic that is meant to protect them.
#[derive(Default)]
struct Shared {
    data: [AtomicUsize; 2],
    flag: AtomicUsize,
}

/// Runs `body` on threads 0 and 1, and returns whether `is_correct` holds in every execution.
fn holds<T: 'static>(
    body: impl Fn(&Shared, usize) -> T + Copy + Send + Sync + 'static,
    is_correct: fn(&Shared, [T; 2]) -> bool,
) -> bool {
    let is_broken: &AtomicBool = Box::leak(Box::default());
    loom::model(move || {
        let shared = Arc::new(Shared::default());
        let threads = [0, 1].map(|index| {
            let shared = Arc::clone(&shared);
            thread::spawn(move || body(&shared, index))
        });
        let results = threads.map(|thread| thread.join().unwrap());
        is_broken.fetch_or(!is_correct(&shared, results), SeqCst);
    });
    !is_broken.load(SeqCst)
}

#[test]
fn counter() {
    let add = |shared: &Shared, _| shared.flag.fetch_add(1, Relaxed);
    assert!(holds(add, |shared, _| shared.flag.load(Relaxed) == 2));
    assert!(holds(add, |_, previous| previous[0] != previous[1]));
}

#[test]
fn stop_flag() {
    let body = |shared: &Shared, index| {
        if index == 0 {
            shared.flag.store(1, Relaxed);
        }
        while shared.flag.load(Relaxed) == 0 {
            thread::yield_now();
        }
    };
    assert!(holds(body, |_, _| true)); // Both threads finish.
}

#[test]
fn choose_one_thread() {
    let body = |shared: &Shared, _| shared.flag.swap(1, Relaxed) == 0;
    assert!(holds(body, |_, is_first| is_first[0] != is_first[1]));
}

#[test]
fn maximum() {
    let body = |shared: &Shared, index| shared.flag.fetch_max(index + 1, Relaxed);
    assert!(holds(body, |shared, _| shared.flag.load(Relaxed) == 2));
}

#[test]
fn publish_data() {
    let holds_with = |store, load| {
        let body = move |shared: &Shared, index| {
            if index == 0 {
                shared.data[0].store(7, Relaxed);
                shared.flag.store(1, store);
                return true;
            }
            shared.flag.load(load) == 0 || shared.data[0].load(Relaxed) == 7
        };
        holds(body, |_, is_correct| is_correct[1])
    };
    assert!(holds_with(Release, Acquire));
    assert!(!holds_with(Relaxed, Acquire));
    assert!(!holds_with(Release, Relaxed));
}

#[test]
fn lock() {
    let holds_with = |lock, unlock| {
        let add = move |shared: &Shared, _| {
            let is_locked = shared.flag.swap(1, lock) == 0;
            if is_locked {
                shared.data[0].store(shared.data[0].load(Relaxed) + 1, Relaxed);
                shared.flag.store(0, unlock);
            }
            usize::from(is_locked)
        };
        holds(add, |shared, locked| shared.data[0].load(Relaxed) == locked[0] + locked[1])
    };
    assert!(holds_with(Acquire, Release));
    assert!(!holds_with(Relaxed, Release));
    assert!(!holds_with(Acquire, Relaxed));
}

#[test]
fn ticket_lock() {
    let holds_with = |wait, unlock| {
        let add = move |shared: &Shared, _| {
            let ticket = shared.data[1].fetch_add(1, Relaxed);
            while shared.flag.load(wait) != ticket {
                thread::yield_now();
            }
            shared.data[0].store(shared.data[0].load(Relaxed) + 1, Relaxed);
            shared.flag.store(ticket + 1, unlock);
        };
        holds(add, |shared, _| shared.data[0].load(Relaxed) == 2)
    };
    assert!(holds_with(Acquire, Release));
    assert!(!holds_with(Relaxed, Release));
    assert!(!holds_with(Acquire, Relaxed));
}

#[test]
fn barrier() {
    let holds_with = |arrive, wait| {
        let body = move |shared: &Shared, index: usize| {
            shared.data[index].store(7, Relaxed);
            shared.flag.fetch_add(1, arrive);
            while shared.flag.load(wait) != 2 {
                thread::yield_now();
            }
            shared.data.iter().all(|data| data.load(Relaxed) == 7)
        };
        holds(body, |_, is_correct| is_correct == [true, true])
    };
    assert!(holds_with(Release, Acquire));
    assert!(!holds_with(Relaxed, Acquire));
    assert!(!holds_with(Release, Relaxed));
}

#[test]
fn reference_count() {
    let holds_with = |leave| {
        let body = move |shared: &Shared, index: usize| {
            shared.data[index].store(7, Relaxed);
            let is_last = shared.flag.fetch_add(1, leave) == 1;
            !is_last || shared.data.iter().all(|data| data.load(Relaxed) == 7)
        };
        holds(body, |_, is_correct| is_correct == [true, true])
    };
    assert!(holds_with(AcqRel));
    assert!(!holds_with(Release));
    assert!(!holds_with(Acquire));
}

#[test]
fn lazy_initialization() {
    let holds_with = |success, failure| {
        let body = move |shared: &Shared, index: usize| {
            shared.data[index].store(7, Relaxed);
            let result = shared.flag.compare_exchange(0, index + 1, success, failure);
            let winner = result.map_or_else(|flag| flag - 1, |_| index);
            shared.data[winner].load(Relaxed) == 7
        };
        holds(body, |_, is_correct| is_correct == [true, true])
    };
    assert!(holds_with(Release, Acquire));
    assert!(!holds_with(Relaxed, Acquire));
    assert!(!holds_with(Release, Relaxed));
}

#[test]
fn store_then_load() {
    let holds_with = |between: Ordering| {
        let body = move |shared: &Shared, index: usize| {
            shared.data[index].store(1, Relaxed);
            fence(between);
            shared.data[1 - index].load(Relaxed)
        };
        holds(body, |_, seen| seen != [0, 0])
    };
    assert!(holds_with(SeqCst));
    assert!(!holds_with(AcqRel));
}

#[test]
fn seqlock() {
    let holds_with = |has_fence: bool| {
        let body = move |shared: &Shared, index| {
            if index == 0 {
                shared.flag.store(1, Relaxed); // An odd version means that a write is in progress.
                fence(Release);
                for word in &shared.data {
                    word.store(7, Relaxed);
                }
                shared.flag.store(2, Release);
                return true;
            }
            let before = shared.flag.load(Acquire);
            let seen = [0, 1].map(|word| shared.data[word].load(Relaxed));
            if has_fence {
                fence(Acquire);
            }
            let would_retry = before == 1 || shared.flag.load(Relaxed) != before;
            would_retry || seen[0] == seen[1]
        };
        holds(body, |_, is_correct| is_correct[1])
    };
    assert!(holds_with(true));
    assert!(!holds_with(false));
}
