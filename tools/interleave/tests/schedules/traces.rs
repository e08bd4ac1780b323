//! Tests of the trace that the checker prints for a failing schedule.
//!
//! Each scenario has a deliberate bug, for which `fails` returns a schedule. `matches` compares its
//! trace with a stored file if `INTERLEAVE_COMPARE=1` is set, and rewrites the file if
//! `INTERLEAVE_ACCEPT=1` is. Traces quote source lines, so editing a scenario changes them.
//! `main.rs` makes `std` the simulated version.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, RwLock};
use std::thread;

use interleave::trace::{Event, Wait};
use interleave::{block_on, fails, until_others_wait};
use tokio::{sync, task};

/// A helper that only locks says nothing about the bug, so the trace shows its caller.
#[test]
fn a_locking_helper_is_shown_as_its_caller() {
    struct Stock(Mutex<usize>);
    impl Stock {
        fn lock(&self) -> MutexGuard<'_, usize> {
            self.0.lock().unwrap()
        }

        fn take(&self) {
            let left = *self.lock();
            if left > 0 {
                let mut stock = self.lock();
                *stock = stock.checked_sub(1).expect("sold what is not there");
            }
        }
    }
    let schedule = fails(|| {
        let stock = Arc::new(Stock(Mutex::new(1)));
        let theirs = Arc::clone(&stock);
        let other = thread::spawn(move || theirs.take());
        stock.take();
        other.join().unwrap();
    });

    schedule.matches("tests/schedules/a_helper.txt");
}

#[test]
fn a_task_is_shown_at_its_await() {
    async fn add(total: &sync::Mutex<u32>) {
        let seen = *total.lock().await;
        *total.lock().await = seen + 1;
    }
    let schedule = fails(|| {
        block_on(async {
            let total = Arc::new(sync::Mutex::new(0));
            let theirs = Arc::clone(&total);
            let other = task::spawn(async move { add(&theirs).await });
            add(&total).await;
            other.await.unwrap();
            assert_eq!(*total.lock().await, 2);
        });
    });

    schedule.matches("tests/schedules/a_task.txt");
}

/// The scenario deadlocks because `jobs` is never dropped, so neither loop ends.
#[test]
#[cfg_attr(target_env = "msvc", ignore = "the debug information of MSVC has no columns")]
fn a_one_line_closure_is_shown_as_its_body() {
    let schedule = fails(|| {
        let (jobs, queue) = sync_channel(1);
        let (reply, results) = sync_channel::<u32>(1);
        thread::spawn(move || queue.iter().for_each(|job| reply.send(job).unwrap()));
        jobs.send(1).unwrap();
        assert_eq!(results.iter().count(), 1);
    });

    let trace = schedule.to_string();
    let lines = [
        "T1   reply.send(job).unwrap()",
        "T1   queue.iter().for_each(|job| reply.send(job).unwrap())  // waits forever for a message\n",
        "main assert_eq!(results.iter().count(), 1);  // waits forever for a message\n",
    ];
    for line in lines {
        assert!(trace.contains(line), "{trace}");
    }
}

#[test]
fn a_long_trace_is_shortened() {
    let schedule = fails(|| {
        let count = Arc::new(AtomicUsize::new(0));
        let theirs = Arc::clone(&count);
        let other = thread::spawn(move || {
            for _ in 0..50 {
                let seen = theirs.load(SeqCst);
                theirs.store(seen + 1, SeqCst);
            }
        });
        for _ in 0..50 {
            count.fetch_add(1, SeqCst);
        }
        other.join().unwrap();
        assert_eq!(count.load(SeqCst), 100);
    });

    assert!(schedule.to_string().lines().count() < 45, "{schedule}");
    schedule.matches("tests/schedules/a_long_run.txt");
}

#[test]
fn the_scenario_on_the_checkers_page_has_the_trace_on_that_page() {
    fn sell(free: &Mutex<Vec<u32>>) -> Option<u32> {
        let seat = *free.lock().unwrap().last()?;
        free.lock().unwrap().pop();
        Some(seat)
    }
    let schedule = fails(|| {
        let free = Arc::new(Mutex::new(vec![1]));
        let shared = Arc::clone(&free);
        let other = thread::spawn(move || sell(&shared));
        assert_ne!(sell(&free), other.join().unwrap(), "a seat is sold twice");
    });

    let page = include_str!("../../README.md");
    let (_, rest) =
        last_code_block(page, "rust,test_harness,no_run").split_once("holds(2, || {").unwrap();
    let (scenario, _) = rest.split_once("});").unwrap();
    assert!(include_str!("traces.rs").contains(scenario), "the page has another scenario");

    let shown = without_own_locations(last_code_block(page, "text"), "schedules.rs");
    let found = without_own_locations(&schedule.trace(), "traces.rs");
    assert_eq!(shown.last(), found.last(), "{schedule}");
    if std::env::var("INTERLEAVE_COMPARE").is_ok_and(|value| value == "1") {
        assert_eq!(shown, found, "{schedule}");
    }
}

/// Returns the words in each line of a trace, except for the locations in `file`.
fn without_own_locations(trace: &str, file: &str) -> Vec<String> {
    let strip = |line: &str| {
        let words = line.split_whitespace().filter(|word| !word.starts_with(file));
        words.collect::<Vec<_>>().join(" ")
    };
    trace.lines().map(strip).collect()
}

fn last_code_block<'a>(markdown: &'a str, language: &str) -> &'a str {
    let opening_fence = format!("```{language}\n");
    let (_, rest) = markdown.rsplit_once(opening_fence.as_str()).unwrap();
    let (code, _) = rest.split_once("```").unwrap();
    code
}

/// In the next two tests, a customer is woken although the shelf is still empty.
struct Shelf {
    loaves: Mutex<u32>,
    restocked: Condvar,
}

#[test]
fn a_condvar_blocks_and_wakes_in_two_steps_of_a_named_thread() {
    let schedule = fails(|| {
        let shelf = Arc::new(Shelf { loaves: Mutex::new(0), restocked: Condvar::new() });
        let shared = Arc::clone(&shelf);
        let customer = thread::Builder::new().name("customer".to_owned()).spawn(move || {
            let loaves = shared.loaves.lock().unwrap();
            let loaves = shared.restocked.wait(loaves).unwrap();
            assert!(*loaves > 0, "the shelf is empty");
        });
        until_others_wait();
        shelf.restocked.notify_one();
        customer.unwrap().join().unwrap();
    });

    schedule.matches("tests/schedules/a_condvar.txt");
}

#[test]
fn a_condvar_wakes_a_thread_once_even_if_the_mutex_is_still_locked() {
    let schedule = fails(|| {
        let shelf = Arc::new(Shelf { loaves: Mutex::new(0), restocked: Condvar::new() });
        let shared = Arc::clone(&shelf);
        let customer = thread::spawn(move || {
            let loaves = shared.loaves.lock().unwrap();
            let loaves = shared.restocked.wait(loaves).unwrap();
            assert!(*loaves > 0, "the shelf is empty");
        });
        until_others_wait();
        let loaves = shelf.loaves.lock().unwrap();
        shelf.restocked.notify_one();
        until_others_wait();
        drop(loaves);
        customer.join().unwrap();
    });

    let trace = schedule.trace();
    assert!(trace.contains("// waits for the lock"), "{schedule}");
    assert_eq!(trace.matches("// wakes up").count(), 1, "{trace}");
}

#[test]
fn threads_with_the_same_name_are_numbered() {
    let schedule = fails(|| {
        for _ in 0..2 {
            let worker = thread::Builder::new().name("pool worker".to_owned()).spawn(|| ());
            worker.unwrap().join().unwrap();
        }
        panic!("on purpose");
    });

    assert_eq!(schedule.threads(), ["main", "pool-worker#1", "pool-worker#2"]);
}

#[test]
fn a_line_that_is_preempted_in_the_middle_is_marked() {
    let schedule = fails(|| {
        let count = Arc::new(AtomicUsize::new(0));
        let shared = Arc::clone(&count);
        let other = thread::spawn(move || shared.fetch_add(1, SeqCst));
        count.store(count.load(SeqCst) + 1, SeqCst);
        other.join().unwrap();
        assert_eq!(count.load(SeqCst), 2);
    });

    schedule.matches("tests/schedules/half_a_line.txt");
}

/// A writer that arrives between the two reads waits for the first, and blocks the second.
#[test]
fn threads_that_wait_for_an_rwlock_are_shown() {
    let schedule = fails(|| {
        let lock = Arc::new(RwLock::new(0));
        let shared = Arc::clone(&lock);
        let writer = thread::spawn(move || *shared.write().unwrap() += 1);
        let first = lock.read().unwrap();
        let second = lock.read().unwrap();
        drop((first, second));
        writer.join().unwrap();
    });

    schedule.matches("tests/schedules/a_nested_read.txt");
}

#[test]
fn locking_a_mutex_twice_has_its_own_message() {
    let schedule = fails(|| {
        let mutex = Mutex::new(0);
        let _first = mutex.lock().unwrap();
        let _second = mutex.lock().unwrap();
    });

    assert_eq!(schedule.message(), "deadlock: main locks a mutex that it already holds");
    let last = schedule.steps().pop().unwrap();
    assert_eq!(last.event, Event::WaitsForever(Wait::OwnLock), "{schedule}");
    assert_eq!(last.location.unwrap().code, "let _second = mutex.lock().unwrap();");
}

/// The main task holds the lock while it awaits a task that needs it.
#[test]
fn an_async_deadlock_names_the_holder_of_the_lock() {
    let schedule = fails(|| {
        block_on(async {
            let diary = Arc::new(sync::Mutex::new(0));
            let shared = Arc::clone(&diary);
            let nurse = task::spawn(async move { *shared.lock().await += 1 });
            let mut entry = diary.lock().await;
            nurse.await.unwrap();
            *entry += 1;
        });
    });

    schedule.matches("tests/schedules/an_async_lock.txt");
}
