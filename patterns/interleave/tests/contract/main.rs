//! The guarantees of the checker, and a comparison of its models with the real primitives.

use std::panic::{self, AssertUnwindSafe};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Duration;
use std::{env, fs};

use interleave::{bound, calm, fails, holds, note};
use shuttle::sync::atomic::{AtomicBool, AtomicU32};
use shuttle::thread;

mod calls;
mod models;
mod standard;
#[cfg(rustfmt)]
mod steps;

fn two_stores_each() {
    let cell = Arc::new(AtomicU32::new(0));
    let store = |cell: &AtomicU32| (0..2).for_each(|value| cell.store(value, SeqCst));
    let theirs = Arc::clone(&cell);
    let other = thread::spawn(move || store(&theirs));
    store(&cell);
    other.join().unwrap();
}

/// The schedules can be counted by hand. Each letter below is the code between two switch points. The
/// new thread T has three such segments, and the main thread M has two left before it joins T. Every
/// change of letter is a preemption unless the previous thread has finished. So is a leading T,
/// because M is running at the start.
///
/// | preemptions | schedules                  | number   | total  |
/// |-------------|----------------------------|----------|--------|
/// | 0           | MMTTT                      | 1        | 1      |
/// | 1           | MTTTM  TTTMM               | 2        | 3      |
/// | 2           | MTMTT  MTTMT  TMMTT  TTMMT | 4        | 7      |
/// | 3           | TMTTM  TTMTM               | 2        | 9      |
/// | 4           | TMTMT                      | 1        | 10     |
#[test]
fn each_schedule_within_the_bound_is_tried_once() {
    for (bound, by_hand) in [1, 3, 7, 9, 10, 10].into_iter().enumerate() {
        assert_eq!(holds(bound, two_stores_each), by_hand, "with {bound} preemptions");
    }
}

/// A canal gate opens and closes, and then the lock is flooded. For the failure, the boat has to see
/// the open gate and enter only after the flooding.
#[test]
fn the_first_failure_has_the_fewest_preemptions() {
    let boat = || {
        let gate = Arc::new((AtomicBool::new(false), AtomicBool::new(false)));
        let theirs = Arc::clone(&gate);
        let keeper = thread::spawn(move || {
            theirs.0.store(true, SeqCst);
            theirs.0.store(false, SeqCst);
            theirs.1.store(true, SeqCst);
        });
        let boat = thread::spawn(move || {
            let is_open = gate.0.load(SeqCst);
            assert!(!is_open || !gate.1.load(SeqCst), "it enters a flooded lock");
        });
        keeper.join().unwrap();
        boat.join().unwrap();
    };
    assert_eq!(fails(boat).preemptions(), 2);
}

#[test]
fn a_loop_ends_if_it_yields_and_is_reported_if_not() {
    let spin = |in_loop: fn()| {
        move || {
            let ready = Arc::new(AtomicBool::new(false));
            let theirs = Arc::clone(&ready);
            let other = thread::spawn(move || theirs.store(true, SeqCst));
            while !ready.load(SeqCst) {
                in_loop();
            }
            other.join().unwrap();
        }
    };
    holds(2, spin(thread::yield_now));
    assert!(fails(spin(|| ())).message().starts_with("no end after"));
}

#[test]
fn a_parked_thread_may_wake_spuriously() {
    let parks = || {
        let woken = Arc::new(AtomicBool::new(false));
        let theirs = Arc::clone(&woken);
        let parked = thread::spawn(move || {
            thread::park();
            assert!(theirs.load(SeqCst), "it woke spuriously");
        });
        woken.store(true, SeqCst);
        parked.thread().unpark();
        parked.join().unwrap();
    };
    assert!(holds(0, parks) > 0);
    assert_eq!(fails(parks).message(), "it woke spuriously");
}

#[test]
fn the_first_uncaught_panic_is_the_failure() {
    struct Loud;
    impl Drop for Loud {
        fn drop(&mut self) {
            note!("unwinds");
        }
    }
    holds(1, || assert!(panic::catch_unwind(|| panic!("caught")).is_err()));
    let schedule = fails(|| {
        let total = Arc::new(shuttle::sync::Mutex::new(0));
        let threads = [1, 2].map(|_| {
            let total = Arc::clone(&total);
            thread::spawn(move || {
                let total = total.lock().expect("poisoned by the first");
                let _loud = Loud;
                note!("has the lock");
                assert!(*total > 0, "the first");
            })
        });
        for thread in threads {
            thread.join().unwrap();
        }
    });
    assert_eq!(schedule.message(), "the first");
    assert!(!schedule.to_string().contains("unwinds"), "{schedule}");
    assert_eq!(fails(|| panic::panic_any(7)).message(), "a panic whose payload is not text");
}

#[test]
fn a_nondeterministic_scenario_is_rejected() {
    let runs = AtomicUsize::new(0);
    let message = panic_message(|| {
        holds(2, move || {
            let threads = 2 + runs.fetch_add(1, SeqCst) % 2;
            let yields = || {
                thread::yield_now();
            };
            let threads: Vec<_> = (0..threads).map(|_| thread::spawn(yields)).collect();
            for thread in threads {
                thread.join().unwrap();
            }
        });
    });
    assert!(message.contains("is not deterministic"), "{message}");
    assert!(message.contains("at main.rs:"), "it should say where the runs differ: {message}");
}

#[test]
fn code_inside_calm_is_not_explored() {
    assert_eq!(holds(2, || calm(two_stores_each)), 1);
    let panics = || calm(|| panic!("on purpose"));
    let schedules = holds(2, move || {
        calm(two_stores_each);
        assert!(panic::catch_unwind(panics).is_err());
        two_stores_each();
    });
    assert_eq!(schedules, holds(2, two_stores_each), "a panic should end `calm` too");
}

#[test]
fn parallel_searches_do_not_disturb_each_other() {
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for number in 0..20 {
                    let schedule = fails(move || {
                        note!("is number {number}");
                        panic!("and ends");
                    });
                    let output = schedule.to_string();
                    assert!(output.contains(&format!("// is number {number}\n")), "{output}");
                    assert_eq!(holds(2, two_stores_each), 7);
                }
            });
        }
    });
}

#[test]
fn holds_and_fails_explain_why_they_panic() {
    let output = panic_message(|| {
        holds(2, || {
            note!("was here");
            panic!("and ends");
        });
    });
    assert!(output.contains("schedule 1") && output.contains("// was here"), "{output}");
    assert!(output.contains("main panicked: and ends"), "{output}");
    let output = panic_message(|| drop(fails(two_stores_each)));
    assert!(output.contains("no failing schedule found: 10 tried"), "{output}");
}

/// Returns the message with which `body` panics.
fn panic_message(body: impl FnOnce()) -> String {
    let panic = panic::catch_unwind(AssertUnwindSafe(body)).expect_err("it should have panicked");
    *panic.downcast().expect("the payload is a message")
}

#[test]
fn a_panic_outside_a_scenario_is_still_printed() {
    if is_child() {
        drop(fails(|| panic!("a quiet panic")));
        panic!("a loud panic");
    }
    let output =
        run_in_child("a_panic_outside_a_scenario_is_still_printed", CHILD, "1").unwrap_err();
    assert!(output.contains("a loud panic") && !output.contains("a quiet panic"), "{output}");
}

#[test]
fn a_deadlock_does_not_mention_shuttle() {
    if is_child() {
        holds(0, thread::park);
    }
    let output =
        run_in_child("a_deadlock_does_not_mention_shuttle", "RUST_BACKTRACE", "0").unwrap_err();
    assert!(output.contains("deadlock: main blocked forever"), "{output}");
    let output = output.replace("a_deadlock_does_not_mention_shuttle", "");
    assert!(!output.to_lowercase().contains("shuttle"), "{output}");
}

#[test]
fn an_abort_prints_the_panics_that_caused_it() {
    struct Panics;
    impl Drop for Panics {
        fn drop(&mut self) {
            panic!("the second");
        }
    }
    if is_child() {
        drop(fails(|| {
            let _panics = Panics;
            panic!("the first");
        }));
    }
    let output = run_in_child("an_abort_prints_the_panics_that_caused_it", CHILD, "1").unwrap_err();
    assert!(output.contains("The panics were: `the first`, then `the second`"), "{output}");
}

#[test]
fn a_stored_trace_is_compared_and_rewritten_on_request() {
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/schedule.txt");
    if is_child() {
        return fails(|| panic!("new")).matches(file);
    }
    let run = |accept| {
        run_in_child(
            "a_stored_trace_is_compared_and_rewritten_on_request",
            "INTERLEAVE_ACCEPT",
            accept,
        )
    };
    fs::write(file, "main panicked: old\n").unwrap();
    let output = run("0").unwrap_err();
    let parts = [
        "main panicked: old",
        "main panicked: new",
        "INTERLEAVE_ACCEPT=1 cargo test -p interleave-checker",
    ];
    assert!(parts.iter().all(|part| output.contains(part)), "{output}");
    run("1").unwrap();
    assert!(fs::read_to_string(file).unwrap().ends_with("main panicked: new\n"));
}

#[test]
fn the_printed_command_replays_the_failing_schedule() {
    let test = "the_printed_command_replays_the_failing_schedule";
    if is_child() {
        let runs = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&runs);
        let schedule = fails(move || {
            count.fetch_add(1, SeqCst);
            let number = Arc::new(AtomicU32::new(0));
            let theirs = Arc::clone(&number);
            let other = thread::spawn(move || theirs.store(theirs.load(SeqCst) + 1, SeqCst));
            number.store(number.load(SeqCst) + 1, SeqCst);
            other.join().unwrap();
            assert_eq!(number.load(SeqCst), 2);
        });
        panic!("{} runs\n{schedule}", runs.load(SeqCst));
    }
    let output = run_in_child(test, CHILD, "1").unwrap_err();
    let command = output.lines().find_map(|line| line.strip_prefix("INTERLEAVE_SCHEDULE="));
    let schedule = command.and_then(|line| line.split(' ').next()).expect("the command is printed");
    assert!(!output.contains("\n1 runs"), "{output}");
    let again = run_in_child(test, "INTERLEAVE_SCHEDULE", schedule).unwrap_err();
    assert!(again.contains("\n1 runs") && again.contains("left: 1"), "{again}");
}

#[test]
fn a_deep_run_raises_the_bound() {
    if is_child() {
        return assert_eq!(bound(2), 3);
    }
    run_in_child("a_deep_run_raises_the_bound", "COOKBOOK_DEEP", "1").unwrap();
    run_in_child("a_deep_run_raises_the_bound", "COOKBOOK_DEEP", "0").unwrap_err();
}

#[test]
fn a_long_search_prints_its_progress() {
    if is_child() {
        let schedules = holds(2, two_stores_each);
        panic!("{schedules} in total");
    }
    let run = |seconds| {
        run_in_child("a_long_search_prints_its_progress", "INTERLEAVE_PROGRESS_SECONDS", seconds)
            .unwrap_err()
    };
    let [quiet, verbose] = ["1000", "0"].map(run);
    assert!(quiet.contains("7 in total") && !quiet.contains("interleave: "), "{quiet}");
    let progress = verbose.lines().filter(|line| line.starts_with("interleave: "));
    assert!(progress.clone().count() > 3, "{verbose}");
    assert!(
        progress.clone().any(|line| line.starts_with("interleave: 2 schedules passed")),
        "{verbose}"
    );
}

#[test]
fn a_large_scenario_ends_with_a_hint() {
    if is_child() {
        holds(2, two_stores_each);
        return;
    }
    let run =
        |limit| run_in_child("a_large_scenario_ends_with_a_hint", "INTERLEAVE_SCHEDULES", limit);
    run("8").unwrap(); // The scenario has seven schedules.
    let output = run("5").unwrap_err();
    assert!(output.contains("5 schedules passed, and there are more"), "{output}");
    assert!(
        output.contains(" steps are at main.rs:") && output.contains("cell.store(value"),
        "{output}"
    );
}

#[test]
fn a_timeout_that_expires_while_others_can_run_is_marked() {
    let schedule = fails(|| {
        let is_done = Arc::new(AtomicBool::new(false));
        let theirs = Arc::clone(&is_done);
        let other = interleave::thread::spawn(move || {
            interleave::thread::sleep(Duration::from_secs(1));
            assert!(theirs.load(SeqCst), "too early");
        });
        is_done.store(true, SeqCst);
        other.join().unwrap();
    });
    assert_eq!(schedule.message(), "too early");
    assert!(schedule.to_string().contains("T1   ---- timeout expires ----\n"), "{schedule}");
}

const CHILD: &str = "INTERLEAVE_TEST_CHILD";

fn is_child() -> bool {
    env::var_os(CHILD).is_some()
}

/// Runs one test of this file in a new process. If it fails, the error is what it printed.
fn run_in_child(test: &str, variable: &str, value: &str) -> Result<(), String> {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args([test, "--exact", "--nocapture"]).env(CHILD, "1").env(variable, value);
    let output = command.output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(()) } else { Err(printed) }
}
