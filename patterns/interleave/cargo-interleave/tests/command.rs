//! Runs the command in `tests/fixture` and `tests/tokio-fixture`, as a user would.

#[path = "../src/watchdog.rs"]
mod watchdog;

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixture");

struct Run {
    code: Option<i32>,
    /// Stdout and stderr, with each run of whitespace reduced to one space.
    text: String,
    stdout: String,
}

impl Run {
    #[track_caller]
    fn assert(&self, code: i32, parts: &[&str]) {
        for part in parts {
            assert!(self.text.contains(part), "`{part}` is missing from: {}", self.text);
        }
        assert_eq!(self.code, Some(code), "{}", self.text);
    }

    /// Returns the arguments of the command that this run suggested after a failure.
    fn suggestion(&self, action: &str) -> String {
        let start = format!("cargo interleave {action}");
        let (_, rest) = self.stdout.split_once(&start).expect("the command is suggested");
        format!("{action}{}", rest.lines().next().unwrap())
    }

    fn follow(&self, action: &str) -> Run {
        interleave(&self.suggestion(action))
    }
}

/// The runs share a target directory, and each of them uses all cores.
fn take_turn() -> MutexGuard<'static, ()> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner)
}

fn interleave(args: &str) -> Run {
    let _turn = take_turn();
    interleave_now(args)
}

fn interleave_now(args: &str) -> Run {
    let output = Command::new(env!("CARGO_BIN_EXE_cargo-interleave"))
        .arg("interleave")
        .args(args.split(' '))
        .current_dir(FIXTURE)
        .env("CARGO_TARGET_DIR", Path::new(env!("CARGO_TARGET_TMPDIR")).join("fixture"))
        .env("CARGO_PROFILE_CHECKER_OPT_LEVEL", "0") // Builds in half the time.
        .output()
        .unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    let words: Vec<&str> = stdout.split_whitespace().chain(stderr.split_whitespace()).collect();
    Run { code: output.status.code(), text: words.join(" "), stdout }
}

#[test]
fn correct_tests_pass_and_say_what_was_checked() {
    let run = interleave("test passes --budget 1");
    run.assert(0, &["exploring 11 tests of cases, 1 s each", "11 ok, 0 failed, 1 ignored"]);
    run.assert(0, &["passes::two_threads ok all "]);
    run.assert(0, &["compiled with cfg(miri)"]);
    let many_threads = run.stdout.lines().find(|line| line.contains("many_threads")).unwrap();
    assert!(many_threads.contains(" random schedules"), "{many_threads}");
}

// The search ends at the failure, so the large budgets below cost time only on a slow machine.

#[test]
fn a_race_is_found_and_replayed() {
    let run = interleave("test a_seat_is_sold_once --budget 60");
    let marker = "---- preempted ---- // before `lock` in lib.rs:18";
    run.assert(101, &["FAILED with 1 preemption", "lib.rs:17", marker, "sold twice"]);
    assert!(!run.text.contains("sold Some"), "the output of thousands of runs is hidden");

    let replay = run.follow("replay");
    replay.assert(101, &["sold Some(2) and Some(2)", "panicked at tests/cases.rs", marker]);
    for noise in ["panicked in task", "to rerun"] {
        assert!(!replay.text.contains(noise), "{}", replay.text);
    }
}

#[test]
fn a_race_on_a_static_is_found_and_replayed() {
    let run = interleave("test fails::with_a_static --budget 60");
    run.assert(101, &["FAILED with 1 preemption", "left: 1"]);
    run.follow("replay").assert(101, &["left: 1"]);
}

/// One race needs sleeps in the test and the other in the library, whose files have the same names
/// in both builds because it is a cdylib.
#[test]
fn each_confirm_runs_with_its_own_sleeps() {
    let in_test = interleave("test fails::with_a_static --budget 60").suggestion("confirm");
    let in_library = interleave("test a_seat_is_sold_once --budget 60").suggestion("confirm");
    let confirmed = "confirmed: on real threads, the test failed";
    let confirm_test = || interleave_now(&in_test).assert(101, &["left: 1", confirmed]);
    let confirm_library = || interleave_now(&in_library).assert(101, &["sold twice", confirmed]);

    let _turn = take_turn();
    confirm_test();
    thread::scope(|scope| {
        scope.spawn(confirm_library);
        confirm_test();
    });
}

#[test]
fn the_watchdog_kills_a_process_that_hangs() {
    for script in ["exec sleep 600", "exec sleep 600 2>&-"] {
        let mut command = Command::new("sh");
        command.args(["-c", script]).stderr(Stdio::piped());
        assert!(watchdog::run(&mut command, Duration::from_millis(200)).unwrap().is_none());
    }
}

#[test]
fn a_deadlock_in_parking_lot_is_found() {
    interleave("test with_a_deadlock --budget 60")
        .assert(101, &["FAILED with 1 preemption", "deadlock"]);
}

#[test]
fn a_trace_shows_the_lines_that_run_during_a_panic() {
    interleave("test while_unwinding --budget 60")
        .assert(101, &["T1 self.0.fetch_add(1, SeqCst);"]);
}

#[test]
fn errors_and_unexpected_panics_fail_a_test() {
    let run = interleave("test -- with_an_error with_another_panic");
    run.assert(101, &[r#"returned Err("no luck")"#, r#""that" does not contain "this""#]);
}

#[test]
#[cfg(target_os = "linux")]
fn tests_with_outside_effects_are_skipped() {
    let run = interleave("test skipped");
    run.assert(0, &["network skipped: it uses the network", "files skipped: it writes files"]);
    run.assert(0, &["system_call skipped: it blocks in a system call"]);
    run.assert(0, &["its_allocator skipped: its global allocator uses"]);
    assert!(!Path::new(FIXTURE).join("never-written").exists());
}

#[test]
fn tests_are_selected_as_in_cargo() {
    interleave("test --lib").assert(0, &["0 ok, 0 failed, 1 single-threaded"]);
    interleave("test --test cases -- --ignored").assert(101, &["it was run", "0 ok, 1 failed"]);
    interleave("test -p fixture --lib --features extra").assert(0, &["2 single-threaded"]);
}

#[test]
fn help_and_version_are_printed() {
    interleave("--help").assert(0, &["Usage: cargo interleave test"]);
    interleave("--version").assert(0, &[concat!("cargo-interleave ", env!("CARGO_PKG_VERSION"))]);
}

#[test]
fn replaying_an_unknown_test_is_an_error() {
    interleave("replay cases::missing default").assert(1, &["there is no test `cases::missing`"]);
}

fn with_tokio(args: &str) -> Run {
    interleave(&format!("test --manifest-path ../tokio-fixture/Cargo.toml --locked {args}"))
}

#[test]
fn correct_tokio_tests_pass() {
    let run = with_tokio("--budget 0.5 passes");
    run.assert(0, &["5 ok, 0 failed, 1 single-threaded, 1 single-threaded on tokio (try"]);
}

#[test]
fn a_race_between_tasks_is_found_replayed_and_confirmed() {
    let run = with_tokio("--budget 20 between_two_locks");
    run.assert(101, &["FAILED with 1 preemption", "*balance.lock().await = 0;", "paid out twice"]);
    assert!(!run.text.contains("withdraw_twice("), "the macro's `block_on` is left out");
    run.follow("replay").assert(101, &["---- preempted ----", "paid out twice"]);
    run.follow("confirm").assert(101, &["paid out twice", "confirmed: on real threads"]);
}

#[test]
fn a_deadlock_between_tasks_is_found() {
    let run = with_tokio("--budget 20 opposite_orders");
    run.assert(101, &["FAILED with 1 preemption", "second.lock().await; // waits forever"]);
}

#[test]
fn a_task_can_be_preempted_just_before_it_ends() {
    with_tokio("--budget 20 assumed_to_have_finished").assert(101, &["failed: task.is_finished()"]);
}

#[test]
fn a_worker_that_has_caught_a_panic_is_no_longer_panicking() {
    with_tokio("a_panic_in_a_task").assert(101, &["main panicked: called `Result::unwrap()`"]);
}

#[test]
fn every_branch_of_select_is_polled_first() {
    let run = with_tokio("--budget 20 select_order");
    run.assert(101, &["polls branch 1 of 2 first", "polls branch 2 of 2 first", "0 ok, 2 failed"]);
}

#[test]
fn current_thread_tests_get_workers_only_on_request() {
    with_tokio("needs_threads").assert(0, &["1 single-threaded on tokio (try --multi-thread)"]);
    let run = with_tokio("--budget 20 --multi-thread needs_threads");
    run.assert(101, &["paid out twice"]);
    run.follow("replay").assert(101, &["paid out twice"]);
    with_tokio("--multi-thread with_paused_time").assert(0, &["skipped: it pauses time"]);
}

#[test]
fn a_tokio_test_with_a_socket_is_skipped() {
    with_tokio("for_a_socket").assert(0, &["skipped: it waits for sockets"]);
}
