//! The search with a time budget, and the random schedules that follow `holds`.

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

/// Returns a scenario in which `threads` threads call `add_one` `times` times each.
fn count(threads: u32, times: u32, add_one: fn(&AtomicU32)) -> Scenario {
    Arc::new(move || {
        let counter = AtomicU32::new(0);
        thread::scope(|scope| {
            for _ in 0..threads {
                scope.spawn(|| (0..times).for_each(|_| add_one(&counter)));
            }
        });
        assert!(counter.load(SeqCst) == threads * times, "an update is lost");
    })
}

fn atomically(counter: &AtomicU32) {
    counter.fetch_add(1, SeqCst);
}

fn in_two_steps(counter: &AtomicU32) {
    counter.store(counter.load(SeqCst) + 1, SeqCst);
}

#[test]
fn a_small_scenario_is_explored_exhaustively() {
    let scenario = count(2, 2, atomically);
    let outcome = explore(&generous(), &scenario);
    let Outcome::Exhaustive { schedules, preemptions: 3 } = outcome else { panic!("{outcome:?}") };
    assert_eq!(schedules, holds(3, move || scenario()));
}

#[test]
fn a_large_scenario_is_reported_as_random() {
    let config = Config { budget: Duration::from_millis(50), ..generous() };
    let outcome = explore(&config, &count(8, 10, atomically));
    assert!(matches!(outcome, Outcome::Random { schedules: 1.. }), "{outcome:?}");
}

#[test]
fn a_scenario_without_threads_is_reported_as_such() {
    assert!(matches!(explore(&generous(), &count(0, 0, atomically)), Outcome::SingleThreaded));
}

#[test]
fn a_random_failure_is_shrunk_and_can_be_replayed() {
    let scenario = count(5, 5, in_two_steps);
    let Outcome::Failed(schedule) = explore(&generous(), &scenario) else { panic!("it passed") };
    assert_eq!(schedule.preemptions(), 1, "{schedule}");
    let points = schedule.preemption_points();
    assert!(points.len() == 1 && points[0].file.ends_with("search.rs"), "{points:?}");

    let replayed = replay(&generous(), &schedule.id(), &scenario).unwrap().unwrap();
    assert_eq!(replayed.steps(), schedule.steps());
    assert!(replay(&generous(), "default", &scenario).unwrap().is_none());
    assert!(replay(&generous(), "1.2", &scenario).is_err());
}

#[test]
fn isolated_runs_give_the_same_results() {
    let isolated = Config { isolate: Some(|run| Ok(run())), ..generous() };
    let traces = [generous(), isolated].map(|config| {
        let outcome = explore(&config, &count(2, 1, in_two_steps));
        let Outcome::Failed(schedule) = outcome else { panic!("{outcome:?}") };
        schedule.trace()
    });
    assert_eq!(traces[0], traces[1]);

    let dying = Config { isolate: Some(|_| Err("it was killed".to_owned())), ..generous() };
    let outcome = explore(&dying, &count(2, 1, atomically));
    assert!(matches!(outcome, Outcome::Failed(schedule) if schedule.message() == "it was killed"));
}

#[test]
fn state_that_survives_a_run_is_reported() {
    let has_run = real::sync::atomic::AtomicBool::new(false);
    let scenario: Scenario = Arc::new(move || {
        thread::spawn(|| ()).join().unwrap();
        assert!(!has_run.swap(true, SeqCst));
    });
    assert!(matches!(explore(&generous(), &scenario), Outcome::Nondeterministic(_)));
}

#[test]
fn an_endless_run_times_out() {
    let config = Config { run_timeout: Duration::from_millis(10), ..generous() };
    let scenario: Scenario = Arc::new(|| while !AtomicBool::new(false).load(SeqCst) {});
    assert!(matches!(explore(&config, &scenario), Outcome::TooSlow));
}

#[test]
fn only_adversarial_rules_let_a_timeout_expire_early() {
    let scenario: Scenario = Arc::new(|| {
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || sender.send(()));
        receiver.recv_timeout(Duration::from_secs(1)).unwrap();
    });
    assert!(matches!(explore(&generous(), &scenario), Outcome::Exhaustive { .. }));
    let adversarial = Config { adversarial: true, ..generous() };
    assert!(matches!(explore(&adversarial, &scenario), Outcome::Failed(_)));
}

#[test]
fn a_long_timeout_outlasts_a_busy_thread() {
    let scenario: Scenario = Arc::new(|| {
        let (sender, receiver) = mpsc::channel();
        thread::spawn(move || {
            let counter = AtomicU32::new(0);
            (0..150_000).for_each(|_| atomically(&counter));
            sender.send(())
        });
        receiver.recv_timeout(Duration::from_secs(30)).unwrap();
    });
    let outcome = explore(&Config { budget: Duration::ZERO, ..generous() }, &scenario);
    assert!(matches!(outcome, Outcome::Random { .. }), "{outcome:?}");
}

#[test]
fn a_test_may_end_while_threads_are_unwinding() {
    struct Counts(Arc<AtomicU32>);
    impl Drop for Counts {
        fn drop(&mut self) {
            atomically(&self.0);
        }
    }
    let scenario: Scenario = Arc::new(|| {
        interleave::threads_may_panic();
        let counter = Arc::new(AtomicU32::new(0));
        for _ in 0..2 {
            let counts = Counts(Arc::clone(&counter));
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
