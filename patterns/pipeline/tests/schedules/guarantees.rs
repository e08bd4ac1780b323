//! Checks a pipeline stage for race conditions. With `Ok` as its work, it passes every item through.
//!
//! `holds(n, scenario)` runs a scenario under every schedule with up to `n` preemptions, and fails
//! on a panic or a deadlock. It returns the number of schedules, which the tests check to be sure
//! that it explored something. `calm` runs a step without preemptions, which keeps that number
//! small. `until_others_wait` returns once all other threads are blocked or have exited.
//!
//! `main.rs` compiles this file for the plain and the scoped functions of each variant.

use std::cell::OnceCell;
use std::iter;
use std::panic::resume_unwind;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, Scope};

use interleave::{assert_explored, calm, until_others_wait};

use super::stage;
use super::variant::Limits;

/// An item or a result. The error is the number that failed.
type Number = Result<usize, usize>;

/// Runs the scenario in a scope, for the stages that need one.
#[track_caller]
fn holds(
    preemptions: usize,
    scenario: impl for<'scope> Fn(&'scope Scope<'scope, '_>) + Send + Sync + 'static,
) -> usize {
    interleave::holds(preemptions, move || thread::scope(|scope| scenario(scope)))
}

#[test]
fn the_results_are_those_of_a_plain_loop() {
    for (workers, preemptions) in [(1, 1), (2, 0)] {
        let schedules = holds(preemptions, move |scope| {
            let limits = Limits { workers, capacity: 1 };
            let results = calm(|| stage(scope, (0..3).map(Number::Ok), limits, Ok));
            assert!(results.eq((0..3).map(Ok)));
        });
        assert_explored(schedules, 2..);
    }
}

#[test]
fn an_error_does_not_cancel_earlier_items() {
    let schedules = holds(1, |scope| {
        let fail_at_1 = |number| if number == 1 { Err(number) } else { Ok(number) };
        let limits = Limits { workers: 2, capacity: 1 };
        let mut results = calm(|| stage(scope, (0..2).map(Number::Ok), limits, fail_at_1));
        until_others_wait();
        assert_eq!(results.next(), Some(Ok(0)));
        assert_eq!(results.next(), Some(Err(1)));
    });
    assert_explored(schedules, 11..);
}

#[test]
fn no_item_starts_after_an_error_even_before_the_consumer_sees_it() {
    no_item_starts_after(Err, 1);
}

#[test]
fn no_item_starts_after_a_panic_even_before_the_consumer_sees_it() {
    no_item_starts_after(|number| resume_unwind(Box::new(number)), 0);
}

fn no_item_starts_after(fail: fn(usize) -> Number, preemptions: usize) {
    let schedules = holds(preemptions, move |scope| {
        let (release, released) = sync_channel::<()>(1);
        let released = Mutex::new(released);
        let started = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&started);
        let limits = Limits { workers: 2, capacity: 2 };
        let _results = stage(scope, (0..3).map(Number::Ok), limits, move |number| {
            counter.fetch_add(1, SeqCst);
            if number == 0 {
                let _ = released.lock().unwrap().recv();
            }
            if number == 1 { fail(number) } else { Ok(number) }
        });

        // One worker is blocked on item 0 while the other fails on item 1.
        until_others_wait();
        drop(release);
        until_others_wait();
        assert_eq!(started.load(SeqCst), 2);
    });
    assert_explored(schedules, 2..);
}

#[test]
fn the_earliest_error_is_delivered_in_whatever_order_the_items_finish() {
    for order in [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]] {
        holds(0, move |scope| {
            let (releases, input): (Vec<_>, Vec<_>) = (0..3).map(|_| sync_channel(1)).unzip();
            let limits = Limits { workers: 3, capacity: 3 };
            let results = calm(|| {
                let results = stage(scope, input.into_iter().map(Ok), limits, |result| {
                    result.recv().unwrap()
                });
                until_others_wait();

                // All three items are running, and each waits to be told its result.
                for number in order {
                    let result = if number == 0 { Ok(number) } else { Err(number) };
                    releases[number].send(result).unwrap();
                    until_others_wait();
                }
                results
            });
            assert!(results.eq([Ok(0), Err(1)]));
        });
    }
}

#[test]
fn an_item_that_finishes_after_an_error_was_delivered_has_no_result() {
    for late in [Ok(1), Err(1)] {
        holds(0, move |scope| {
            let (releases, input): (Vec<_>, Vec<_>) = (0..2).map(|_| sync_channel(1)).unzip();
            let input = input.into_iter().map(Ok);
            let limits = Limits { workers: 2, capacity: 2 };
            let mut results = calm(|| stage(scope, input, limits, |result| result.recv().unwrap()));
            until_others_wait();

            // Both items are running, and each waits to be told its result.
            releases[0].send(Number::Err(0)).unwrap();
            assert_eq!(results.next(), Some(Err(0)));
            releases[1].send(late).unwrap();
            until_others_wait();
            assert_eq!(results.next(), None);
        });
    }
}

#[test]
fn an_error_is_delivered_while_the_input_is_blocked() {
    let schedules = holds(1, |scope| {
        let (_requests, blocked) = sync_channel(1);
        let input = iter::once(Number::Ok(0)).chain(blocked);
        let mut results =
            calm(|| stage(scope, input, Limits { workers: 2, capacity: 1 }, Number::Err));
        assert_eq!(results.next(), Some(Err(0)));
    });
    assert_explored(schedules, 11..);
}

#[test]
fn an_item_that_arrives_after_the_stage_was_dropped_is_the_last_and_is_not_processed() {
    let schedules = holds(1, |scope| {
        let (release, released) = sync_channel::<()>(1);
        let reads = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&reads);
        let input = iter::repeat_with(move || {
            let _ = released.recv();
            Number::Ok(counter.fetch_add(1, SeqCst))
        });
        let processed = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&processed);
        let limits = Limits { workers: 2, capacity: 1 };
        let results = stage(scope, input, limits, move |_| Ok(counter.fetch_add(1, SeqCst)));

        // The stage is dropped while one of its threads is blocked in the input.
        until_others_wait();
        drop(results);
        drop(release);
        until_others_wait();
        assert_eq!(reads.load(SeqCst), 1);
        assert_eq!(processed.load(SeqCst), 0);
    });
    assert_explored(schedules, 2..);
}

#[test]
fn dropping_the_stage_stops_threads_that_wait_for_capacity() {
    for result in [Ok(0), Err(0)] {
        let schedules = holds(2, move |scope| {
            let alive = Arc::new(());
            let held = Arc::clone(&alive);
            // Two items fill the stage. A thread that reads a third one stays blocked.
            let (_requests, blocked) = sync_channel(1);
            let input = (0..2).map(Number::Ok).chain(blocked);
            let results =
                stage(scope, input, Limits { workers: 1, capacity: 1 }, move |_| -> Number {
                    let _ = &held; // This moves the clone into the closure.
                    result
                });

            drop(results);
            until_others_wait();
            let has_stopped = Arc::strong_count(&alive) == 1;
            assert!(has_stopped, "a thread was not woken, or reads beyond `workers + capacity`");
        });
        assert_explored(schedules, 11..);
    }
}

#[test]
fn a_full_stage_that_is_dropped_reads_no_further_item() {
    let schedules = holds(1, |scope| {
        let reads = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&reads);
        let input = iter::repeat_with(move || Number::Ok(counter.fetch_add(1, SeqCst)));
        let results = calm(|| {
            let results = stage(scope, input, Limits { workers: 1, capacity: 1 }, Ok);
            until_others_wait();
            results
        });
        let before = reads.load(SeqCst);

        // Discarding the results frees capacity, for which a thread is waiting.
        drop(results);
        until_others_wait();
        assert_eq!(reads.load(SeqCst), before);
    });
    assert_explored(schedules, 2..);
}

#[test]
fn dropping_the_stage_drops_the_results_on_both_sides_of_a_running_item() {
    for input_has_ended in [false, true] {
        holds(0, move |scope| {
            let (releases, input): (Vec<_>, Vec<_>) = (0..3).map(|_| sync_channel(1)).unzip();
            let (requests, rest) = sync_channel(1);
            if input_has_ended {
                drop(requests);
            }
            let input = input.into_iter().map(Ok).chain(rest);
            let result = Arc::new(());
            releases[0].send(Arc::clone(&result)).unwrap();
            releases[2].send(Arc::clone(&result)).unwrap();
            let limits = Limits { workers: 2, capacity: 4 };
            let results = calm(|| stage(scope, input, limits, |result| result.recv()));

            // Item 1 still waits to be told its result, and the input is blocked or has ended.
            until_others_wait();
            drop(results);
            assert_eq!(Arc::strong_count(&result), 1);
        });
    }
}

#[test]
fn every_worker_that_waits_for_capacity_continues_once_there_is_some() {
    holds(0, |scope| {
        let (release, released) = sync_channel::<()>(1);
        let released = Mutex::new(released);
        let started = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&started);
        let limits = Limits { workers: 2, capacity: 2 };
        let mut results = calm(|| {
            let results = stage(scope, (0..).map(Number::Ok), limits, move |number| {
                if number >= 4 {
                    counter.fetch_add(1, SeqCst);
                    let _ = released.lock().unwrap().recv();
                }
                Ok(number)
            });
            until_others_wait();
            results
        });

        // The stage is full and both workers wait. It is emptied before either of them runs again.
        assert!(results.by_ref().take(4).eq((0..4).map(Ok)));
        until_others_wait();
        assert_eq!(started.load(SeqCst), 2);
        drop(results);
        drop(release);
    });
}

#[test]
fn no_thread_is_left_when_the_results_end() {
    let schedules = holds(1, |scope| {
        let alive = Arc::new(());
        let held = Arc::clone(&alive);
        let results =
            stage(scope, [Number::Ok(0)], Limits { workers: 1, capacity: 1 }, move |number| {
                let _ = &held; // This moves the clone into the closure.
                Ok(number)
            });

        assert_eq!(results.count(), 1);
        assert_eq!(Arc::strong_count(&alive), 1);
    });
    assert_explored(schedules, 2..);
}

/// A buffer on loan from a pool, to which it returns when it is dropped.
struct Buffer(SyncSender<()>);

impl Drop for Buffer {
    fn drop(&mut self) {
        let _ = self.0.send(());
    }
}

/// A thread drops its thread-local values when it exits, which is after it has dropped the input.
#[test]
fn the_thread_that_read_the_input_has_exited_when_the_results_end() {
    std::thread_local!(static BUFFER: OnceCell<Buffer> = const { OnceCell::new() });

    let schedules = holds(1, |scope| {
        let (release, available) = sync_channel(1);
        let input = iter::once_with(move || {
            BUFFER.with(|buffer| _ = buffer.set(Buffer(release)));
            Number::Ok(0)
        });
        let results = stage(scope, input, Limits { workers: 1, capacity: 1 }, Ok);

        assert_eq!(results.count(), 1);
        assert_eq!(available.try_recv(), Ok(()));
    });
    assert_explored(schedules, 2..);
}

/// The buffer is in a value or in an error. A worker that reports an error just as the stage is
/// dropped must not undo the drop.
#[test]
fn dropping_the_stage_unblocks_an_input_that_waits_for_a_buffer_in_a_result() {
    for does_work_fail in [false, true] {
        let schedules = holds(1, move |scope| {
            let alive = Arc::new(());
            let held = Arc::clone(&alive);
            let (release, available) = sync_channel(1);
            release.send(()).unwrap();
            let input = iter::repeat_with(move || {
                let _ = &held; // This moves the clone into the closure.
                available.recv().unwrap();
                Ok(Buffer(release.clone()))
            });
            let (start, started) = sync_channel(1);
            let results = stage(scope, input, Limits { workers: 2, capacity: 1 }, move |buffer| {
                start.send(()).unwrap();
                if does_work_fail { Err(buffer) } else { Ok(buffer) }
            });

            // The stage is dropped at any point after the work on the only buffer has started.
            started.recv().unwrap();
            drop(results);
            until_others_wait();
            assert_eq!(Arc::strong_count(&alive), 1);
        });
        assert_explored(schedules, 11..);
    }
}
