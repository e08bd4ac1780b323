//! Tests of `explore`, the search with a time budget, and of the random schedules that `holds`
//! tries beyond its bound.
//!
//! `main.rs` makes `std` the checker's simulated version. The actual standard library is `real`.

use std::panic::catch_unwind;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;

use interleave::holds;
use interleave::search::{Config, Outcome, Scenario, explore, replay};

/// A budget that is never used up, so that the results do not depend on the machine.
fn generous() -> Config {
    let hour = Duration::from_hours(1);
    Config { budget: hour, run_timeout: hour, ..Config::default() }
}

/// Threads that each increment a shared counter several times.
struct Counting {
    threads: u32,
    increments: u32,
}

impl Counting {
    /// Returns a scenario that increments with `add_one`, and fails if an update is lost.
    fn scenario(self, add_one: fn(&AtomicU32)) -> Scenario {
        let Self { threads, increments } = self;
        Arc::new(move || {
            let counter = AtomicU32::new(0);
            thread::scope(|scope| {
                for _ in 0..threads {
                    scope.spawn(|| {
                        for _ in 0..increments {
                            add_one(&counter);
                        }
                    });
                }
            });
            assert!(counter.load(SeqCst) == threads * increments, "an update is lost");
        })
    }
}

fn atomically(counter: &AtomicU32) {
    counter.fetch_add(1, SeqCst);
}

fn in_two_steps(counter: &AtomicU32) {
    counter.store(counter.load(SeqCst) + 1, SeqCst);
}

#[test]
fn a_small_scenario_is_explored_exhaustively() {
    let scenario = Counting { threads: 2, increments: 2 }.scenario(atomically);
    let outcome = explore(&generous(), &scenario);
    let Outcome::Exhaustive { schedules, preemptions: 3 } = outcome else { panic!("{outcome:?}") };
    // It also preempts after atomic operations, which must not double the search.
    let without = holds(3, move || scenario());
    assert!((without + 1..2 * without).contains(&schedules), "{schedules} and {without}");
}

#[test]
fn a_large_scenario_is_reported_as_random() {
    let config = Config { budget: Duration::from_millis(50), ..generous() };
    let scenario = Counting { threads: 8, increments: 10 }.scenario(atomically);

    let outcome = explore(&config, &scenario);

    assert!(matches!(outcome, Outcome::Random { schedules: 1.. }), "{outcome:?}");
}

#[test]
fn a_scenario_without_threads_is_reported_as_such() {
    let scenario = Counting { threads: 0, increments: 0 }.scenario(atomically);

    let outcome = explore(&generous(), &scenario);
    assert!(matches!(outcome, Outcome::SingleThreaded), "{outcome:?}");
}

#[test]
fn a_random_failure_is_shrunk_and_can_be_replayed() {
    let scenario = Counting { threads: 5, increments: 5 }.scenario(in_two_steps);

    let Outcome::Failed(schedule) = explore(&generous(), &scenario) else { panic!("it passed") };
    assert_eq!(schedule.preemptions(), 1, "{schedule}");
    let steps = schedule.steps();
    let preempted = steps.iter().find(|step| step.event.is_preemption()).unwrap();
    let location = preempted.location.as_ref();
    assert!(location.is_some_and(|location| location.file.ends_with("search.rs")), "{schedule}");

    let replayed = replay(&generous(), &schedule.id(), &scenario).unwrap().unwrap();
    assert_eq!(replayed.steps(), steps);

    // The default schedule passes, and "1.2" is not a valid ID.
    assert!(replay(&generous(), "default", &scenario).unwrap().is_none());
    assert!(replay(&generous(), "1.2", &scenario).is_err());
}

/// The flag is a real atomic outside the scenario, so the first run is shorter than the others.
#[test]
fn state_that_survives_a_run_is_reported() {
    let has_run = real::sync::atomic::AtomicBool::new(false);
    let scenario: Scenario = Arc::new(move || {
        let has_run_before = has_run.swap(true, SeqCst);
        thread::spawn(|| ()).join().unwrap();
        if has_run_before {
            thread::spawn(|| ()).join().unwrap();
        }
    });

    let outcome = explore(&generous(), &scenario);
    assert!(matches!(outcome, Outcome::Nondeterministic(_)), "{outcome:?}");
}

/// Only one run fails, so it can neither be shrunk nor recorded.
#[test]
fn a_failure_that_does_not_repeat_is_reported_all_the_same() {
    let runs = real::sync::atomic::AtomicU32::new(0);
    let scenario: Scenario = Arc::new(move || {
        Counting { threads: 2, increments: 2 }.scenario(atomically)();
        assert!(runs.fetch_add(1, SeqCst) != 5, "the sixth run");
    });

    let outcome = explore(&generous(), &scenario);
    assert!(matches!(outcome, Outcome::Failed(schedule) if schedule.message() == "the sixth run"));
}

#[test]
fn an_endless_run_without_threads_times_out() {
    let config = Config { run_timeout: Duration::from_millis(10), ..generous() };
    let scenario: Scenario = Arc::new(|| while !AtomicBool::new(false).load(SeqCst) {});
    let outcome = explore(&config, &scenario);
    assert!(matches!(outcome, Outcome::TooSlow), "{outcome:?}");
}

#[test]
fn only_holds_lets_a_long_timeout_expire_early() {
    let scenario: Scenario = Arc::new(|| {
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || sender.send(()));
        receiver.recv_timeout(Duration::from_secs(1)).unwrap();
    });

    let outcome = explore(&generous(), &scenario);
    assert!(matches!(outcome, Outcome::Exhaustive { .. }), "{outcome:?}");

    assert!(interleave::try_holds(1, move || scenario()).is_err());
}

/// The sender takes many steps without blocking. That must not make the timeout expire.
#[test]
fn a_long_timeout_outlasts_a_busy_thread() {
    let scenario: Scenario = Arc::new(|| {
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || {
            let counter = AtomicU32::new(0);
            for _ in 0..150_000 {
                atomically(&counter);
            }
            sender.send(())
        });
        receiver.recv_timeout(Duration::from_secs(30)).unwrap();
    });

    let outcome = explore(&Config { budget: Duration::ZERO, ..generous() }, &scenario);
    assert!(matches!(outcome, Outcome::Random { .. }), "{outcome:?}");
}

/// The `Drop` contains a switch point, so the main thread can end while another is inside it.
#[test]
fn a_test_may_end_while_threads_are_unwinding() {
    struct CountsOnDrop(Arc<AtomicU32>);
    impl Drop for CountsOnDrop {
        fn drop(&mut self) {
            atomically(&self.0);
        }
    }
    let scenario: Scenario = Arc::new(|| {
        interleave::threads_may_panic();
        let counter = Arc::new(AtomicU32::new(0));
        for _ in 0..2 {
            let counts = CountsOnDrop(Arc::clone(&counter));
            thread::spawn(move || {
                let _counts = counts;
                panic!("on purpose");
            });
        }
        atomically(&counter);
    });

    let outcome = explore(&generous(), &scenario);
    assert!(matches!(outcome, Outcome::Exhaustive { .. }), "{outcome:?}");
}

/// Neither thread ever yields, and no preemption is allowed. The run must still end.
#[test]
fn a_thread_that_spins_without_yielding_is_descheduled_and_left_behind() {
    let scenario: Scenario = Arc::new(|| {
        let has_started = Arc::new(AtomicBool::new(false));
        let shared = Arc::clone(&has_started);
        thread::spawn(move || {
            loop {
                shared.store(true, SeqCst);
            }
        });
        while !has_started.load(SeqCst) {}
    });

    let outcome = explore(&Config { preemptions: 0, ..generous() }, &scenario);
    assert!(matches!(outcome, Outcome::Exhaustive { .. }), "{outcome:?}");
}

/// The other thread sets the flag only if it runs second, as it does in the default schedule.
#[test]
fn a_schedule_that_never_ends_is_reported_as_a_livelock() {
    let scenario: Scenario = Arc::new(|| {
        let is_requested = AtomicBool::new(false);
        let is_done = AtomicBool::new(false);
        thread::scope(|scope| {
            scope.spawn(|| is_done.store(is_requested.load(SeqCst), SeqCst));
            is_requested.store(true, SeqCst);
            while !is_done.load(SeqCst) {
                thread::yield_now();
            }
        });
    });

    let Outcome::Failed(schedule) = explore(&generous(), &scenario) else { panic!("it passed") };
    assert!(schedule.message().starts_with("livelock"), "{}", schedule.message());
}

/// To see 1 and then 2, the reader has to run twice between two steps of the writer.
#[test]
fn holds_finds_a_bug_beyond_its_bound() {
    let scenario = || {
        let stage = Arc::new(AtomicU32::new(0));
        let shared = Arc::clone(&stage);
        let reader = thread::spawn(move || [shared.load(SeqCst), shared.load(SeqCst)]);
        for value in 1..=3 {
            stage.store(value, SeqCst);
        }
        assert!(reader.join().unwrap() != [1, 2], "it saw both stages");
    };

    assert_eq!(interleave::fails(scenario).preemptions(), 3);

    let payload = catch_unwind(|| holds(2, scenario)).unwrap_err();
    let message = payload.downcast::<String>().unwrap();
    assert!(message.contains("fails, with 3 preemptions"), "{message}");
}
