//! Common uses of atomics, each tested with the weakest correct ordering and with weaker ones that fail.
//! loom explores the reorderings that the CPU and the compiler may make.
#![cfg(test)]

mod channels;

use std::sync::atomic::AtomicBool;

use loom::sync::Arc;
use loom::sync::atomic::Ordering::{self, AcqRel, Acquire, Relaxed, Release, SeqCst};
use loom::sync::atomic::{AtomicUsize, fence};
use loom::thread;

#[derive(Default)]
struct Shared {
    data: [AtomicUsize; 2],
    flag: AtomicUsize,
}

/// Runs `act` on threads 0 and 1, and returns whether `is_correct` holds in every execution.
fn holds<T: 'static>(
    act: impl Fn(&Shared, usize) -> T + Copy + Send + Sync + 'static,
    is_correct: fn(&Shared, [T; 2]) -> bool,
) -> bool {
    let is_broken: &AtomicBool = Box::leak(Box::default());
    loom::model(move || {
        let shared = Arc::new(Shared::default());
        let threads = [0, 1].map(|number| {
            let shared = Arc::clone(&shared);
            thread::spawn(move || act(&shared, number))
        });
        let results = threads.map(|thread| thread.join().unwrap());
        is_broken.fetch_or(!is_correct(&shared, results), SeqCst);
    });
    !is_broken.load(SeqCst)
}

#[test]
fn counter() {
    let add = |shared: &Shared, _| shared.flag.fetch_add(1, Relaxed);
    assert!(
        holds(add, |shared, numbers| shared.flag.load(Relaxed) == 2 && numbers[0] != numbers[1])
    );
}

#[test]
fn stop_flag() {
    let act = |shared: &Shared, number| {
        if number == 0 {
            shared.flag.store(1, Relaxed);
        }
        while shared.flag.load(Relaxed) == 0 {
            thread::yield_now();
        }
    };
    assert!(holds(act, |_, _| true)); // Both threads finish.
}

#[test]
fn choose_one_thread() {
    let act = |shared: &Shared, _| shared.flag.swap(1, Relaxed) == 0;
    assert!(holds(act, |_, is_first| is_first[0] != is_first[1]));
}

#[test]
fn maximum() {
    let act = |shared: &Shared, number| shared.flag.fetch_max(number + 1, Relaxed);
    assert!(holds(act, |shared, _| shared.flag.load(Relaxed) == 2));
}

#[test]
fn publish_data() {
    let holds = |store, load| {
        let act = move |shared: &Shared, number| {
            if number == 0 {
                shared.data[0].store(7, Relaxed);
                shared.flag.store(1, store);
                return true;
            }
            shared.flag.load(load) == 0 || shared.data[0].load(Relaxed) == 7
        };
        holds(act, |_, is_correct| is_correct[1])
    };
    assert!(holds(Release, Acquire));
    assert!(!holds(Relaxed, Acquire) && !holds(Release, Relaxed));
}

#[test]
fn lock() {
    let holds = |take, unlock| {
        let add = move |shared: &Shared, _| {
            let is_mine = shared.flag.swap(1, take) == 0;
            if is_mine {
                shared.data[0].store(shared.data[0].load(Relaxed) + 1, Relaxed);
                shared.flag.store(0, unlock);
            }
            usize::from(is_mine)
        };
        holds(add, |shared, locked| shared.data[0].load(Relaxed) == locked[0] + locked[1])
    };
    assert!(holds(Acquire, Release));
    assert!(!holds(Relaxed, Release) && !holds(Acquire, Relaxed));
}

#[test]
fn ticket_lock() {
    let holds = |wait, unlock| {
        let add = move |shared: &Shared, _| {
            let mine = shared.data[1].fetch_add(1, Relaxed);
            while shared.flag.load(wait) != mine {
                thread::yield_now();
            }
            shared.data[0].store(shared.data[0].load(Relaxed) + 1, Relaxed);
            shared.flag.store(mine + 1, unlock);
        };
        holds(add, |shared, _| shared.data[0].load(Relaxed) == 2)
    };
    assert!(holds(Acquire, Release));
    assert!(!holds(Relaxed, Release) && !holds(Acquire, Relaxed));
}

#[test]
fn barrier() {
    let holds = |done, wait| {
        let act = move |shared: &Shared, number: usize| {
            shared.data[number].store(7, Relaxed);
            shared.flag.fetch_add(1, done);
            while shared.flag.load(wait) != 2 {
                thread::yield_now();
            }
            shared.data.iter().all(|data| data.load(Relaxed) == 7)
        };
        holds(act, |_, is_correct| is_correct == [true, true])
    };
    assert!(holds(Release, Acquire));
    assert!(!holds(Relaxed, Acquire) && !holds(Release, Relaxed));
}

#[test]
fn reference_count() {
    let holds = |leave| {
        let act = move |shared: &Shared, number: usize| {
            shared.data[number].store(7, Relaxed);
            let is_last = shared.flag.fetch_add(1, leave) == 1;
            !is_last || shared.data.iter().all(|data| data.load(Relaxed) == 7)
        };
        holds(act, |_, is_correct| is_correct == [true, true])
    };
    assert!(holds(AcqRel));
    assert!(!holds(Release) && !holds(Acquire));
}

#[test]
fn lazy_initialization() {
    let holds = |made, found| {
        let act = move |shared: &Shared, number: usize| {
            shared.data[number].store(7, Relaxed);
            let made = shared.flag.compare_exchange(0, number + 1, made, found);
            let maker = made.map_or_else(|maker| maker - 1, |_| number);
            shared.data[maker].load(Relaxed) == 7
        };
        holds(act, |_, is_correct| is_correct == [true, true])
    };
    assert!(holds(Release, Acquire));
    assert!(!holds(Relaxed, Acquire) && !holds(Release, Relaxed));
}

#[test]
fn store_then_load() {
    let holds = |between: Ordering| {
        let act = move |shared: &Shared, number: usize| {
            shared.data[number].store(1, Relaxed);
            fence(between);
            shared.data[1 - number].load(Relaxed)
        };
        holds(act, |_, seen| seen != [0, 0])
    };
    assert!(holds(SeqCst));
    assert!(!holds(AcqRel));
}

#[test]
fn seqlock() {
    let holds = |has_fence: bool| {
        let act = move |shared: &Shared, number| {
            if number == 0 {
                shared.flag.store(1, Relaxed); // An odd version means that a write is in progress.
                fence(Release);
                shared.data.iter().for_each(|data| data.store(7, Relaxed));
                shared.flag.store(2, Release);
                return true;
            }
            let before = shared.flag.load(Acquire);
            let seen = [0, 1].map(|at| shared.data[at].load(Relaxed));
            if has_fence {
                fence(Acquire);
            }
            before == 1 || shared.flag.load(Relaxed) != before || seen[0] == seen[1]
        };
        holds(act, |_, is_correct| is_correct[1])
    };
    assert!(holds(true));
    assert!(!holds(false));
}
