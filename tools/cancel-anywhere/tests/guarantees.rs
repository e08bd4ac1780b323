//! Tests what the checker guarantees, and the limits that its README lists.
//!
//! The checker runs an async test many times, and each time drops the future inside
//! `cancel_anywhere` at another point. The tests here observe that in two ways: `outcomes` collects
//! what the runs returned, and `failure_of` returns the report of a check that must fail. The clock
//! is paused unless a test asks for the real one, so sleeping takes no time.

#![expect(clippy::disallowed_methods, reason = "sleeping is what these futures do")]

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::future::{pending, poll_fn};
use std::pin::pin;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Barrier, Mutex, mpsc};
use std::task::{Poll, Waker};
use std::time::Duration;
use std::{env, mem, panic, thread};

use cancel_anywhere::{ByteByByte, Checker, cancel_anywhere, holds, stall_anywhere};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::coop::{consume_budget, unconstrained};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// Checks a test that must fail, and returns the report with its trace.
#[track_caller]
fn failure_of(test: impl AsyncFn() + Send + Sync + 'static) -> String {
    Checker::new().run(test).unwrap_err().to_string()
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is missing from:\n{text}");
}

/// Returns every value that the test returned in some run, sorted and without duplicates.
///
/// Each run cancels at most `bound` futures.
fn outcomes<T: Ord + Send + 'static>(
    bound: usize,
    test: impl AsyncFn() -> T + Send + Sync + 'static,
) -> Vec<T> {
    let seen = Arc::new(Mutex::new(BTreeSet::new()));
    let shared = Arc::clone(&seen);
    Checker::new().bound(bound).holds(async move || {
        let outcome = test().await;
        shared.lock().unwrap().insert(outcome);
    });

    let outcomes = mem::take(&mut *seen.lock().unwrap());
    outcomes.into_iter().collect()
}

/// Cancels a future that calls `step` three times, and returns how many steps each run completed.
///
/// `[0, 1, 2, 3]` means that the checker can stop it at every step, and `[0, 3]` at none of them.
fn progress(step: impl AsyncFn() + Send + Sync + 'static) -> Vec<u32> {
    outcomes(1, async move || {
        let completed = Cell::new(0);
        let work = async {
            for _ in 0..3 {
                step().await;
                completed.set(completed.get() + 1);
            }
        };
        cancel_anywhere(work).await;
        completed.get()
    })
}

/// Calls its closure when it is dropped.
struct OnDrop<F: FnMut()>(F);

impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}

#[test]
fn a_future_is_dropped_before_its_first_poll() {
    let trace = failure_of(async || cancel_anywhere(async {}).await.unwrap());
    assert_contains(&trace, "---- cancelled before its first poll ----");
}

#[test]
fn a_future_is_dropped_at_every_await_that_waits() {
    assert_eq!(progress(async || yield_now().await), [0, 1, 2, 3]);
}

#[test]
fn a_future_is_dropped_at_every_ready_await_of_tokio() {
    let lock_a_free_mutex = async || drop(tokio::sync::Mutex::new(()).lock().await);
    assert_eq!(progress(lock_a_free_mutex), [0, 1, 2, 3]);
}

/// The checker stops a ready await by using up tokio's cooperative budget, which these two ignore.
#[test]
fn ready_awaits_outside_of_the_budget_are_missed() {
    assert_eq!(progress(async || std::future::ready(()).await), [0, 3]);
    assert_eq!(progress(async || unconstrained(consume_budget()).await), [0, 3]);
}

/// A second task wakes the future, and `stage` records how far things had got when it was dropped.
#[test]
fn a_future_is_dropped_while_pending_when_woken_and_after_other_tasks_ran() {
    let stages = outcomes(1, async || {
        let stage = Arc::new(Mutex::new("not polled"));
        let (wake, woken) = oneshot::channel();
        let shared = Arc::clone(&stage);
        tokio::spawn(async move {
            sleep(SECOND).await;
            let _ = wake.send(());
            *shared.lock().unwrap() = "woken";
            for _ in 0..3 {
                yield_now().await;
            }
            *shared.lock().unwrap() = "others ran";
        });

        let wait = async {
            *stage.lock().unwrap() = "pending";
            unconstrained(woken).await
        };
        let result = cancel_anywhere(wait).await;
        if result.is_some() { "finished" } else { *stage.lock().unwrap() }
    });
    assert_eq!(stages, ["finished", "not polled", "others ran", "pending", "woken"]);
}

/// The end of a wait is one timer tick, a millisecond, before the future is woken.
#[test]
fn a_future_is_dropped_at_the_start_and_at_the_end_of_a_wait() {
    let elapsed = outcomes(1, async || {
        let start = Instant::now();
        cancel_anywhere(sleep(SECOND)).await;
        start.elapsed()
    });
    assert_eq!(elapsed, [Duration::ZERO, Duration::from_millis(999), SECOND]);
}

/// Many bugs in a queue of waiters need a cancellation before the waiter's turn has come. The
/// spawned task plays the queue, in which another waiter arrives at once or after a second.
#[test]
fn a_waiter_is_dropped_after_another_has_queued_behind_it() {
    for arrival in [Duration::ZERO, SECOND] {
        let stages = outcomes(1, async move || {
            let stage = Arc::new(Mutex::new("alone"));
            let (wake, woken) = oneshot::channel();
            let shared = Arc::clone(&stage);
            tokio::spawn(async move {
                sleep(arrival).await;
                *shared.lock().unwrap() = "another has queued";
                if arrival.is_zero() {
                    yield_now().await;
                    yield_now().await;
                } else {
                    sleep(SECOND).await;
                }
                *shared.lock().unwrap() = "its turn";
                let _ = wake.send(());
            });
            cancel_anywhere(unconstrained(woken)).await;
            *stage.lock().unwrap()
        });
        assert_eq!(stages, ["alone", "another has queued", "its turn"]);
    }
}

#[test]
fn the_bound_limits_the_cancellations_in_one_run() {
    let count_retries = async || {
        let mut retries = 0;
        while cancel_anywhere(consume_budget()).await.is_none() {
            retries += 1;
        }
        retries
    };
    assert_eq!(outcomes(1, count_retries), [0, 1]);
    assert_eq!(outcomes(3, count_retries), [0, 1, 2, 3]);
}

/// Cancelling both futures fails too, but cancelling the second one is enough.
#[test]
fn a_trace_has_as_few_cancellations_as_possible() {
    let result = Checker::new().bound(3).run(async || {
        cancel_anywhere(yield_now()).await;
        cancel_anywhere(yield_now()).await.unwrap();
    });

    let trace = result.unwrap_err().to_string();
    assert_eq!(trace.matches("---- cancelled").count(), 1);
}

#[test]
fn futures_can_be_marked_in_several_tasks() {
    let finished = outcomes(2, async || {
        let first = tokio::spawn(cancel_anywhere(sleep(SECOND)));
        let second = tokio::spawn(cancel_anywhere(sleep(SECOND)));
        [first.await.unwrap().is_some(), second.await.unwrap().is_some()]
    });
    assert_eq!(finished, [[false, false], [false, true], [true, false], [true, true]]);
}

#[test]
fn marks_can_be_nested() {
    let results = outcomes(2, async || cancel_anywhere(cancel_anywhere(sleep(SECOND))).await);
    assert_eq!(results, [None, Some(None), Some(Some(()))]);
}

#[test]
fn a_stalled_future_stays_alive_and_can_be_resumed() {
    holds(async || {
        let is_dropped = Cell::new(false);
        let guard = OnDrop(|| is_dropped.set(true));
        let mut work = pin!(async move {
            sleep(SECOND).await;
            drop(guard);
        });
        while stall_anywhere(&mut work).await.is_none() {
            assert!(!is_dropped.get());
        }
        assert!(is_dropped.get());
    });
}

#[test]
fn a_stall_is_not_reported_as_a_cancellation() {
    let trace = failure_of(async || stall_anywhere(&mut pin!(yield_now())).await.unwrap());
    assert_contains(&trace, "---- stalled before its first poll ----");
    assert!(!trace.contains("cancelled"), "{trace}");
}

#[test]
fn a_panic_in_a_detached_task_fails_the_check() {
    let trace = failure_of(async || {
        tokio::spawn(async { cancel_anywhere(yield_now()).await.expect("in a task") });
        sleep(SECOND).await;
    });
    assert_contains(&trace, "panicked: in a task");
}

#[test]
fn a_panic_in_the_destructor_of_a_cancelled_future_fails_the_check() {
    let trace = failure_of(async || {
        let work = async {
            let guard = OnDrop(|| panic!("in a destructor"));
            yield_now().await;
            mem::forget(guard);
        };
        cancel_anywhere(work).await;
    });
    assert_contains(&trace, "---- cancelled here ----");
    assert_contains(&trace, "panicked: in a destructor");
}

#[test]
fn a_panic_that_bypasses_the_hook_fails_the_check() {
    let trace = failure_of(async || panic::resume_unwind(Box::new("resumed")));
    assert_contains(&trace, "panicked: resumed");
}

#[test]
fn a_failure_without_a_cancellation_says_so() {
    let trace = failure_of(async || cancel_anywhere(pending()).await.unwrap());
    assert_contains(&trace, "Run 1 failed, before any future was stopped");
    assert_contains(&trace, "---- hangs here ----");
}

/// The future returns `Pending` once without arranging a wakeup, and would be ready after that.
#[test]
fn a_lost_wakeup_is_a_hang_even_if_another_poll_would_finish() {
    let trace = failure_of(async || {
        let mut poll = Poll::Pending;
        cancel_anywhere(poll_fn(|_| mem::replace(&mut poll, Poll::Ready(())))).await;
    });
    assert_contains(&trace, "hangs");
}

/// hyper's client does this while it waits for its connection.
#[test]
fn a_future_that_wakes_the_waker_that_it_replaces_is_not_a_hang() {
    holds(async || {
        let mut stored = Waker::noop().clone();
        let never = poll_fn(|cx| {
            if !stored.will_wake(cx.waker()) {
                mem::replace(&mut stored, cx.waker().clone()).wake();
            }
            Poll::<()>::Pending
        });
        cancel_anywhere(timeout(SECOND, never)).await;
    });
}

#[test]
fn a_long_sleep_is_not_a_hang() {
    holds(async || {
        cancel_anywhere(sleep(Duration::from_hours(30 * 24))).await;
    });
}

#[test]
fn a_busy_loop_times_out() {
    let result = Checker::new().timeout(SECOND / 2).run(async || {
        loop {
            yield_now().await;
        }
    });
    assert_contains(&result.unwrap_err().to_string(), "hangs here (timed out after 500ms)");
}

#[test]
fn a_blocked_thread_times_out() {
    let release = Arc::new(Barrier::new(2));
    let shared = Arc::clone(&release);
    let result = Checker::new().timeout(SECOND / 10).run(async move || {
        shared.wait(); // Blocks until the check has ended.
    });
    release.wait();
    assert_contains(&result.unwrap_err().to_string(), "blocks its thread");
}

#[test]
fn a_check_fails_if_no_marked_future_ran() {
    let trace = failure_of(async || drop(cancel_anywhere(yield_now())));
    assert_contains(&trace, "no marked future ran");
}

#[tokio::test]
#[should_panic = "must run inside `holds`"]
async fn a_mark_outside_of_a_check_panics() {
    cancel_anywhere(yield_now()).await;
}

#[tokio::test]
async fn a_check_can_be_started_from_async_code() {
    assert_eq!(progress(async || yield_now().await), [0, 1, 2, 3]);
}

#[test]
fn coverage_names_each_await_once() {
    let first_line = line!() + 2; // The line of the `sleep` below.
    let work = async || {
        sleep(SECOND).await;
        consume_budget().await;
    };
    let result = Checker::new().bound(1).run(async move || {
        cancel_anywhere(work()).await;
        cancel_anywhere(work()).await;
    });

    let expected = [first_line, first_line + 1].map(|line| format!("guarantees.rs:{line}"));
    let coverage = result.unwrap();
    assert_eq!(coverage.await_points, Some(expected.into()), "{coverage}");
    assert_contains(&coverage.to_string(), "runs passed, covering 2 await points");
}

#[test]
fn a_trace_names_the_await_inside_a_timeout() {
    let trace = failure_of(async || {
        let log = RefCell::new(Vec::new());
        let inner = async {
            log.borrow_mut().push("begin");
            sleep(SECOND).await;
            log.borrow_mut().push("end");
        };
        cancel_anywhere(timeout(2 * SECOND, inner)).await;
        assert_ne!(*log.borrow(), ["begin"]);
    });
    assert_contains(&trace, "sleep(SECOND).await;");
}

#[test]
fn a_trace_shows_the_start_of_an_expression_that_spans_lines() {
    let trace = failure_of(async || {
        let mut is_halfway = false;
        cancel_anywhere(async {
            is_halfway = true;
            yield_now().await;
            is_halfway = false;
        })
        .await;
        assert!(!is_halfway);
    });
    assert_contains(&trace, "  cancel_anywhere(async {..}).await;\n");
}

/// The check fails only with two particular cancellations. The test then runs the printed command,
/// which starts this same test in a child process, and expects the same trace from its first run.
#[test]
fn the_printed_command_replays_only_the_failing_run() {
    let result = Checker::new().bound(2).run(async || {
        let mut is_halfway = false;
        let work = async {
            is_halfway = true;
            consume_budget().await;
            is_halfway = false;
        };
        cancel_anywhere(work).await;
        let start = Instant::now();
        cancel_anywhere(sleep(SECOND)).await;
        let was_cancelled_mid_sleep = start.elapsed().subsec_millis() != 0;
        assert!(!(is_halfway && was_cancelled_mid_sleep));
    });
    let failure = result.unwrap_err().to_string();

    let is_child = env::var("CANCEL_ANYWHERE_REPLAY").is_ok();
    if is_child {
        println!("{failure}");
        return;
    }

    // The last line is `NAME=VALUE cargo test -p cancel-anywhere -- ARGUMENTS`.
    let (setting, command) = failure.lines().last().unwrap().split_once(' ').unwrap();
    let (name, value) = setting.split_once('=').unwrap();
    assert_eq!(value, "2-pending-0,5-999ms");
    let arguments = command.strip_prefix("cargo test -p cancel-anywhere -- ").unwrap();

    let mut child = Command::new(env::current_exe().unwrap());
    child.env(name, value).args(arguments.split(' ')).arg("--nocapture");
    let output = child.output().unwrap();

    let (_heading, trace) = failure.split_once('\n').unwrap();
    let replayed = String::from_utf8(output.stdout).unwrap();
    assert_contains(&replayed, &format!("Run 1 failed:\n{trace}"));
}

#[test]
fn a_partial_write_is_missed_without_byte_by_byte() {
    let lengths = outcomes(1, async || {
        let (mut writer, mut reader) = tokio::io::duplex(64);
        cancel_anywhere(writer.write_all(b"abc")).await;
        drop(writer);
        reader.read_to_end(&mut Vec::new()).await.unwrap()
    });
    assert_eq!(lengths, [0, 3]);
}

#[test]
fn byte_by_byte_stops_between_any_two_bytes() {
    let written = outcomes(1, async || {
        let mut writer = ByteByByte(Vec::new());
        cancel_anywhere(writer.write_all(b"abc")).await;
        let ByteByByte(bytes) = writer;
        String::from_utf8(bytes).unwrap()
    });
    assert_eq!(written, ["", "a", "ab", "abc"]);

    let read = outcomes(1, async || {
        let mut bytes = Vec::new();
        cancel_anywhere(ByteByByte(&b"abc"[..]).read_to_end(&mut bytes)).await;
        String::from_utf8(bytes).unwrap()
    });
    assert_eq!(read, ["", "a", "ab", "abc"]);
}

/// A `read_exact` that is cancelled after the first byte loses it, so the retry runs out of input.
#[test]
fn a_bug_is_found_on_a_real_socket() {
    let result = Checker::new().real_clock().run(async || {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (server, _) = listener.accept().await.unwrap();
        client.write_all(b"ab").await.unwrap();
        drop(client);
        server.readable().await.unwrap();

        let mut server = ByteByByte(server);
        let mut bytes = [0; 2];
        loop {
            let Some(result) = cancel_anywhere(server.read_exact(&mut bytes)).await else {
                continue;
            };
            result.unwrap();
            break;
        }
    });
    assert_contains(&result.unwrap_err().to_string(), "UnexpectedEof");
}

/// On the real clock the checker makes up to five attempts at a run, and only every fifth waits here.
#[test]
fn on_the_real_clock_an_await_that_only_sometimes_waits_is_found() {
    let runs = AtomicUsize::new(0);
    let result = Checker::new().real_clock().run(async move || {
        let run = runs.fetch_add(1, Relaxed) + 1;
        let waits = run.is_multiple_of(5);
        let mut is_halfway = false;
        let work = async {
            is_halfway = true;
            if waits {
                yield_now().await;
            }
            is_halfway = false;
        };
        cancel_anywhere(work).await;
        assert!(!is_halfway);
    });
    assert_contains(&result.unwrap_err().to_string(), "---- cancelled here ----");
}

#[test]
fn waiting_for_a_thread_is_not_a_hang_on_the_real_clock() {
    Checker::new().real_clock().holds(async || {
        let (reply, replied) = oneshot::channel();
        thread::spawn(move || {
            thread::sleep(SECOND / 100); // The runtime has to become idle first.
            reply.send(())
        });
        cancel_anywhere(replied).await;
    });
}

/// Looking up source lines for a report holds the lock of the `backtrace` crate, and can take
/// seconds. A run of another test that waited for this lock would exceed its own timeouts.
#[cfg(unix)]
#[test]
fn a_run_does_not_wait_while_another_test_writes_its_report() {
    Checker::new().real_clock().timeout(60 * SECOND).holds(async || {
        let (lock_taken, wait_for_lock) = mpsc::channel();
        let (finished, wait_for_finish) = mpsc::channel();
        let other_test = thread::spawn(move || {
            // `trace` holds the lock while it calls the closure.
            backtrace::trace(|_| {
                lock_taken.send(()).unwrap();
                wait_for_finish.recv_timeout(10 * SECOND).expect("the run is blocked");
                false // Stops after the first frame.
            });
        });
        wait_for_lock.recv().unwrap();

        cancel_anywhere(sleep(SECOND / 1000)).await;
        finished.send(()).unwrap();
        other_test.join().unwrap();
    });
}
