//! What the explorer promises, and that the models do as what they stand for.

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
#[cfg(rustfmt)]
mod steps;

fn two_stores_each() {
    let cell = Arc::new(AtomicU32::new(0));
    let store = |cell: &AtomicU32| (0..2).for_each(|it| cell.store(it, SeqCst));
    let theirs = Arc::clone(&cell);
    let other = thread::spawn(move || store(&theirs));
    store(&cell);
    other.join().unwrap();
}

/// M, the main thread, runs; T was just spawned. A segment ends before each store and at the end, so
/// T has three; M's first has begun, which leaves two, and then it waits for T. A change of letter is a
/// preemption unless the thread before it is through, and as M runs at first, so is a T in front.
///
/// | preemptions | words                      | how many | in all |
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

/// A gate opens and closes, and then its lock is flooded. A boat has to see it open and to enter later.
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
    let waits = |turn: fn()| {
        move || {
            let ready = Arc::new(AtomicBool::new(false));
            let theirs = Arc::clone(&ready);
            let other = thread::spawn(move || theirs.store(true, SeqCst));
            while !ready.load(SeqCst) {
                turn();
            }
            other.join().unwrap();
        }
    };
    holds(2, waits(thread::yield_now));
    assert!(fails(waits(|| ())).message().starts_with("no end after"));
}

#[test]
fn whoever_parks_may_wake_for_no_reason() {
    let parks = || {
        let woken = Arc::new(AtomicBool::new(false));
        let theirs = Arc::clone(&woken);
        let parked = thread::spawn(move || {
            thread::park();
            assert!(theirs.load(SeqCst), "awake for no reason");
        });
        woken.store(true, SeqCst);
        parked.thread().unpark();
        parked.join().unwrap();
    };
    assert!(holds(0, parks) > 0);
    assert_eq!(fails(parks).message(), "awake for no reason");
}

#[test]
fn only_the_first_panic_that_nobody_catches_is_a_failure() {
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
fn a_scenario_that_does_not_repeat_itself_is_refused() {
    let runs = AtomicUsize::new(0);
    let refused = complaint(|| {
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
    assert!(refused.contains("is not deterministic"), "{refused}");
}

#[test]
fn what_is_calm_is_not_explored() {
    assert_eq!(holds(2, || calm(two_stores_each)), 1);
    let panics = || calm(|| panic!("on purpose"));
    let schedules = holds(2, move || {
        calm(two_stores_each);
        assert!(panic::catch_unwind(panics).is_err());
        two_stores_each();
    });
    assert_eq!(schedules, holds(2, two_stores_each), "calm ends where it ends, also by a panic");
}

#[test]
fn explorations_side_by_side_do_not_disturb_each_other() {
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                for number in 0..20 {
                    let schedule = fails(move || {
                        note!("is number {number}");
                        panic!("and ends");
                    });
                    let said = schedule.to_string();
                    assert!(said.contains(&format!("// is number {number}\n")), "{said}");
                    assert_eq!(holds(2, two_stores_each), 7);
                }
            });
        }
    });
}

#[test]
fn both_say_why_they_fail() {
    let said = complaint(|| {
        holds(2, || {
            note!("was here");
            panic!("and ends");
        });
    });
    assert!(said.contains("schedule 1") && said.contains("// was here"), "{said}");
    assert!(said.contains("main panicked: and ends"), "{said}");
    let said = complaint(|| drop(fails(two_stores_each)));
    assert!(said.contains("no failing schedule found: 10 tried"), "{said}");
}

/// What it panics with.
fn complaint(body: impl FnOnce()) -> String {
    let panic = panic::catch_unwind(AssertUnwindSafe(body)).expect_err("it should have panicked");
    *panic.downcast().expect("the explorer complains in words")
}

#[test]
fn a_panic_elsewhere_is_as_loud_as_ever() {
    if is_alone() {
        drop(fails(|| panic!("a quiet panic")));
        panic!("a loud panic");
    }
    let said = run_alone("a_panic_elsewhere_is_as_loud_as_ever", ALONE, "1").unwrap_err();
    assert!(said.contains("a loud panic") && !said.contains("a quiet panic"), "{said}");
}

/// As in a real program, but there it says so.
#[test]
fn a_panic_in_a_drop_ends_the_program_with_a_word() {
    struct Panics;
    impl Drop for Panics {
        fn drop(&mut self) {
            panic!("the second");
        }
    }
    if is_alone() {
        drop(fails(|| {
            let _panics = Panics;
            panic!("the first");
        }));
    }
    let said = run_alone("a_panic_in_a_drop_ends_the_program_with_a_word", ALONE, "1").unwrap_err();
    assert!(said.contains("The panics were: `the first`, then `the second`"), "{said}");
}

#[test]
fn a_stored_schedule_is_compared_and_rewritten_if_asked() {
    let file = concat!(env!("CARGO_TARGET_TMPDIR"), "/schedule.txt");
    if is_alone() {
        return fails(|| panic!("new")).matches(file);
    }
    let run = |accept| {
        run_alone(
            "a_stored_schedule_is_compared_and_rewritten_if_asked",
            "INTERLEAVE_ACCEPT",
            accept,
        )
    };
    fs::write(file, "main panicked: old\n").unwrap();
    let said = run("0").unwrap_err();
    let parts = [
        "main panicked: old",
        "main panicked: new",
        "INTERLEAVE_ACCEPT=1 cargo test -p interleave-checker",
    ];
    assert!(parts.iter().all(|part| said.contains(part)), "{said}");
    run("1").unwrap();
    assert!(fs::read_to_string(file).unwrap().ends_with("main panicked: new\n"));
}

#[test]
fn the_failing_schedule_can_be_run_alone() {
    let test = "the_failing_schedule_can_be_run_alone";
    if is_alone() {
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
    let said = run_alone(test, ALONE, "1").unwrap_err();
    let command = said.lines().find_map(|line| line.strip_prefix("INTERLEAVE_SCHEDULE="));
    let schedule = command.and_then(|line| line.split(' ').next()).expect("it says how");
    assert!(!said.contains("\n1 runs"), "{said}");
    let again = run_alone(test, "INTERLEAVE_SCHEDULE", schedule).unwrap_err();
    assert!(again.contains("\n1 runs") && again.contains("left: 1"), "{again}");
}

#[test]
fn a_deep_run_raises_the_bound() {
    if is_alone() {
        return assert_eq!(bound(2), 3);
    }
    run_alone("a_deep_run_raises_the_bound", "COOKBOOK_DEEP", "1").unwrap();
    run_alone("a_deep_run_raises_the_bound", "COOKBOOK_DEEP", "0").unwrap_err();
}

#[test]
fn a_long_search_says_how_far_it_is() {
    if is_alone() {
        let schedules = holds(2, two_stores_each);
        panic!("{schedules} hold");
    }
    let run = |patience| {
        run_alone("a_long_search_says_how_far_it_is", "INTERLEAVE_PROGRESS_SECONDS", patience)
            .unwrap_err()
    };
    let [patient, impatient] = ["1000", "0"].map(run);
    assert!(patient.contains("7 hold") && !patient.contains("interleave: "), "{patient}");
    let said = impatient.lines().filter(|line| line.starts_with("interleave: "));
    assert!(said.clone().count() > 3, "{impatient}");
    assert!(
        said.clone().any(|line| line.starts_with("interleave: 2 schedules passed")),
        "{impatient}"
    );
}

#[test]
fn a_large_scenario_ends_with_a_hint() {
    if is_alone() {
        holds(2, two_stores_each);
        return;
    }
    let run = |limit| run_alone("a_large_scenario_ends_with_a_hint", "INTERLEAVE_SCHEDULES", limit);
    run("8").unwrap(); // it has 7
    let said = run("5").unwrap_err();
    assert!(said.contains("5 schedules passed, and there are more"), "{said}");
    assert!(said.contains(" steps are at main.rs:") && said.contains("cell.store(it"), "{said}");
}

/// What a thread sleeps for may come while others are still at work.
#[test]
fn a_time_out_that_comes_early_is_marked() {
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

const ALONE: &str = "INTERLEAVE_TEST_ALONE";

fn is_alone() -> bool {
    env::var_os(ALONE).is_some()
}

/// Runs one test of this file in a process of its own, and returns what it printed when it failed.
fn run_alone(test: &str, variable: &str, value: &str) -> Result<(), String> {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args([test, "--exact", "--nocapture"]).env(ALONE, "1").env(variable, value);
    let output = command.output().unwrap();
    let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    if output.status.success() { Ok(()) } else { Err(printed) }
}
