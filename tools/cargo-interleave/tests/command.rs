//! End-to-end tests that run `cargo interleave` as a user would, and check its exit code and
//! output.
//!
//! It runs on two small crates, `tests/fixture` and `tests/tokio-fixture`, whose tests are written
//! to pass, fail or be skipped. The filters in the commands below are names of those tests.
//! Building both crates with the checker takes minutes, so most of these tests need `--ignored`.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

#[path = "tokio-fixture/src/sockets.rs"]
mod real_sockets;
#[path = "../src/watchdog.rs"]
mod watchdog;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixture");

/// The exit codes of the command, which are those of `cargo test`.
const PASSED: i32 = 0;
const ERROR: i32 = 1;
const FAILED: i32 = 101;

/// The outcome of one run of the command.
struct Run {
    code: Option<i32>,
    /// Stdout and stderr, with each run of whitespace reduced to one space.
    text: String,
    stdout: String,
}

impl Run {
    /// Checks the exit code, and that the output contains each of `parts`.
    #[track_caller]
    fn assert(&self, code: i32, parts: &[&str]) {
        for part in parts {
            assert!(self.text.contains(part), "`{part}` is missing from: {}", self.text);
        }
        assert_eq!(self.code, Some(code), "{}", self.text);
    }

    /// Runs the `replay` command that this run suggested.
    fn replay(&self) -> Run {
        let (_, rest) = self.stdout.split_once("cargo interleave replay").expect("it is suggested");
        interleave(&format!("replay{}", rest.lines().next().unwrap()))
    }
}

/// Waits until no other test runs the command. Runs share a target directory and use all cores.
fn take_turn() -> MutexGuard<'static, ()> {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs `cargo interleave` with these arguments in `tests/fixture`, once it is this test's turn.
fn interleave(args: &str) -> Run {
    let _turn = take_turn();
    interleave_now(args)
}

/// Runs the command without waiting, for a caller that has already taken its turn.
fn interleave_now(args: &str) -> Run {
    run(&mut command(args))
}

fn target_dir() -> PathBuf {
    Path::new(env!("CARGO_TARGET_TMPDIR")).join("fixture")
}

fn command(args: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_cargo-interleave"));
    command.args(["interleave", "--budget=0.2"]); // A budget in `args` replaces this one.
    command.args(args.split(' ')).current_dir(FIXTURE);
    command.env("CARGO_TARGET_DIR", target_dir());
    command.env("CARGO_PROFILE_CHECKER_OPT_LEVEL", "0"); // Builds in half the time.
    command
}

fn run(command: &mut Command) -> Run {
    let output = command.output().unwrap();
    let stdout = String::from_utf8(output.stdout).unwrap();
    let stderr = String::from_utf8(output.stderr).unwrap();
    let words: Vec<&str> = stdout.split_whitespace().chain(stderr.split_whitespace()).collect();
    Run { code: output.status.code(), text: words.join(" "), stdout }
}

#[test]
fn correct_tests_pass_and_say_what_was_checked() {
    let run = interleave("test --test cases passes --budget 1");
    run.assert(PASSED, &["exploring 10 tests of cases, 1 s each", "10 ok, 0 failed, 1 ignored"]);
    run.assert(PASSED, &["passes::two_threads ok all "]);
    let many_threads = run.stdout.lines().find(|line| line.contains("many_threads")).unwrap();
    assert!(many_threads.contains(" random schedules"), "{many_threads}");
}

// The search ends at the failure, so the large budgets below cost time only on a slow machine.

#[test]
fn a_race_is_found_and_replayed() {
    let run = interleave("test --test cases a_seat_is_sold_once --budget 60");
    let marker = "---- preempted ---- // before `lock` in lib.rs:25";
    run.assert(FAILED, &["FAILED with 1 preemption", "lib.rs:24", marker, "sold twice"]);
    assert!(!run.text.contains("sold Some"), "the output of thousands of runs is hidden");

    let replay = run.replay();
    replay.assert(FAILED, &["sold Some(2) and Some(2)", "panicked at tests/cases.rs", marker]);
    for noise in ["panicked in task", "to rerun"] {
        assert!(!replay.text.contains(noise), "{}", replay.text);
    }
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_race_on_a_static_is_found_and_replayed() {
    let run = interleave("test fails::with_a_static --budget 60");
    run.assert(FAILED, &["FAILED with 1 preemption", "left: 1"]);
    run.replay().assert(FAILED, &["left: 1"]);
}

/// The second script closes its stderr, so the end of the output does not mean that it has exited.
#[test]
fn the_watchdog_kills_a_process_that_hangs() {
    for script in ["exec sleep 600", "exec sleep 600 2>&-"] {
        let mut command = Command::new("sh");
        command.args(["-c", script]).stderr(Stdio::piped());

        let finished = watchdog::run(&mut command, Duration::from_millis(200)).unwrap();

        assert!(finished.is_none());
    }
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_deadlock_in_parking_lot_is_found() {
    interleave("test with_a_deadlock --budget 60")
        .assert(FAILED, &["FAILED with 1 preemption", "deadlock"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_trace_shows_the_lines_that_run_during_a_panic() {
    interleave("test while_unwinding --budget 60")
        .assert(FAILED, &["T1 self.0.fetch_add(1, SeqCst);"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn memory_errors_and_crashes_fail_with_a_trace() {
    let run = interleave("test --test hard memory:: --budget 60");
    run.assert(FAILED, &["---- preempted ---- // after `load` in hard.rs", "it read garbage"]);
    run.assert(FAILED, &["Box::from_raw(pointer) }); main crashed: double free"]);
    run.assert(FAILED, &["std::process::abort(); T1 crashed: abort (two at once)", "3 failed"]);

    let run = interleave("test --test hard freed_twice --budget 60");
    run.replay().assert(FAILED, &["---- preempted ----", "crashed: double free"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn the_beginning_of_a_long_test_is_explored() {
    let run = interleave("test --test hard --budget 0.05 -- long::correct in_the_loop");
    run.assert(FAILED, &["of its beginning passed", "0 ok, 1 failed, 2 unclear"]);
    run.assert(FAILED, &["two are inside"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_long_failure_is_shrunk_to_two_screens() {
    let run = interleave("test --test hard at_the_end --budget 3");
    run.assert(FAILED, &["FAILED with 1 preemption", "---- preempted ----", "All steps: /"]);
    assert!(run.stdout.lines().count() < 80, "{}", run.stdout);
    run.replay().assert(FAILED, &["an update is lost"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn threads_that_poll_do_not_starve_others_but_a_livelock_fails() {
    let run = interleave("test --test hard --budget 1 -- polls_a_mutex measures_time");
    run.assert(PASSED, &["2 ok, 0 failed"]);
    assert!(!run.text.contains("of its beginning"), "{}", run.text);

    interleave("test --test hard spins_after --budget 60").assert(FAILED, &["livelock"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_timeout_expires_early_only_within_the_allowed_delay() {
    interleave("test --test hard of_10_ms").assert(PASSED, &["1 ok, 0 failed"]);

    let run = interleave("test --test hard of_10_ms --max-delay 0.02 --budget 60");
    run.assert(FAILED, &["---- timeout expires ----", "the sender is faster"]);
    run.replay().assert(FAILED, &["the sender is faster"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn errors_and_unexpected_panics_fail_a_test() {
    let run = interleave("test -- with_an_error with_another_panic");
    run.assert(FAILED, &[r#"returned Err("no luck")"#, r#""that" does not contain "this""#]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn tests_with_outside_effects_are_skipped() {
    let run = interleave("test skipped");
    run.assert(ERROR, &["no test was explored"]);
    run.assert(ERROR, &["network skipped: it connects to 192.0.2.1:80, which is not a loopback"]);
    run.assert(ERROR, &["datagrams skipped: it uses UDP", "files skipped: it writes to /"]);
    run.assert(ERROR, &["system_call skipped: it blocks in a system call"]);
    run.assert(ERROR, &["its_allocator skipped: its global allocator uses"]);
    assert!(!Path::new(FIXTURE).join("never-written").exists());
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_skip_is_no_error_if_a_test_in_any_binary_was_explored() {
    interleave("test -- its_allocator two_threads")
        .assert(PASSED, &["1 skipped", "Races inside `Arc`"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn selecting_no_test_is_an_error() {
    for filter in ["a_misspelled_name", "by_being_ignored"] {
        interleave(&format!("test {filter}")).assert(ERROR, &["no test was selected"]);
    }
    interleave("test --no-run").assert(PASSED, &[]);
}

/// Runs `cargo interleave test` on the tests for which it once gave a wrong verdict.
fn verdicts(args: &str) -> Run {
    interleave(&format!("test --test verdicts {args}"))
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_race_that_an_earlier_run_would_hide_in_a_static_is_found() {
    verdicts("--budget 20 on_a_static").assert(FAILED, &["FAILED with 1 preemption"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_test_with_one_schedule_does_not_count_as_explored() {
    let parts = ["1 schedule: no switch point offered a choice", "no test was explored"];
    verdicts("last_owner").assert(ERROR, &parts);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn the_number_of_cpus_does_not_depend_on_the_machine() {
    verdicts("counts_the_cpus").assert(ERROR, &["0 failed, 1 single-threaded"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_schedule_that_has_to_be_stopped_fails_if_the_first_one_passed() {
    let run = verdicts("--budget 1 after_a_race::");
    run.assert(FAILED, &["0 ok, 3 failed", "crashed: endless loop", "see the report"]);
    run.assert(FAILED, &["had to stop this schedule, because it writes to /"]);
    verdicts("--budget 20 writes_elsewhere").replay().assert(FAILED, &["had to stop this"]);
    assert!(!Path::new(FIXTURE).join("never-written").exists());
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn the_checkers_timer_may_fire_just_after_a_run() {
    verdicts("late_timer_signal").assert(ERROR, &["0 failed, 1 single-threaded"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn an_unclear_result_is_an_error() {
    let cases = [
        ("blocks_only", "unclear: its first schedule passed, but under another one it blocks"),
        ("used_process", "unclear: it failed only in a process that had run it before"),
        ("is_long_and", "unclear: its beginning passed once, but in another run it writes to"),
        ("sleeps_in_a_loop", "unclear: no run reached its end in time"),
        ("needs_a_database", "unclear: it failed, perhaps because it needs a server outside"),
        ("is_killed", "unclear: its process ended without a result (signal: 9"),
    ];
    for (test, verdict) in cases {
        verdicts(test).assert(ERROR, &[verdict]);
    }
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn the_users_own_crates_are_instrumented_or_else_an_error() {
    verdicts("--budget 20 in_other_crates").assert(FAILED, &["FAILED with 1 preemption"]);
    verdicts("--features tracing-ids/unknown in_other_crates")
        .assert(FAILED, &["cannot explore `tracing_ids`, because it does not compile"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn the_code_that_another_attribute_adds_is_part_of_each_run() {
    with_tokio("another_attribute").assert(PASSED, &["1 ok, 0 failed"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn each_run_may_write_only_to_an_empty_folder_which_is_removed() {
    let _turn = take_turn();
    let kept = target_dir().join("kept");
    fs::create_dir_all(kept.join("inner")).unwrap();
    let folders = target_dir().join("interleave/tmp");
    _ = fs::remove_dir_all(&folders); // An interrupted run of these tests leaves its folder behind.

    let run = run(command("test --test verdicts files::").env("KEPT", &kept));

    run.assert(PASSED, &["in_the_temporary_folder ok", "1 ok, 0 failed, 5 skipped"]);
    run.assert(PASSED, &["but races on its files were not explored"]);
    assert_eq!(fs::read_dir(folders).unwrap().count(), 0);
    assert!(kept.join("inner").exists());
    assert!(!Path::new(FIXTURE).join("never-written").exists());
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn the_seed_selects_the_random_schedules() {
    let order = |seed: u32| {
        let run = verdicts(&format!("--budget 20 --seed {seed} in_a_random_order"));
        let (_, rest) = run.text.split_once("panicked: the order is").expect("it fails");
        rest.split_once(']').unwrap().0.to_owned()
    };
    assert_eq!(order(1), order(1));
    assert_ne!(order(1), order(2));
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn tests_are_selected_as_in_cargo() {
    interleave("test --lib").assert(ERROR, &["0 ok, 0 failed, 1 single-threaded"]);
    interleave("test --test cases -- --ignored").assert(FAILED, &["it was run", "0 ok, 1 failed"]);
    interleave("test -p fixture --lib --features extra").assert(ERROR, &["2 single-threaded"]);
}

/// Without the first argument the checker cannot be linked, and without the second it is not used.
#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_toolchain_that_does_not_fit_is_an_error_and_not_a_skip() {
    let _turn = take_turn();
    interleave_now("test --lib").assert(ERROR, &["1 single-threaded"]);
    // The command checks the toolchain when it builds the checker, so make it do that again.
    for entry in fs::read_dir(target_dir().join("interleave/checker")).unwrap() {
        let file = entry.unwrap().path();
        if file.extension() == Some("stamp".as_ref()) {
            fs::remove_file(file).unwrap();
        }
    }

    let cases =
        [("-Ldependency=", "does not compile"), ("--extern=std=", "ran without the checker")];
    for (ignored, reason) in cases {
        let mut command = command("test --lib");
        command.env("RUSTC", Path::new(FIXTURE).with_file_name("ignore-argument.sh"));
        command.env("IGNORED_ARGUMENT", ignored);

        run(&mut command).assert(ERROR, &["the checker does not work with rustc", reason]);
    }
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn the_methods_of_newer_versions_of_std_are_available() {
    interleave("test --test newer_std").assert(ERROR, &["0 failed, 1 single-threaded"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn tests_that_do_not_compile_with_the_checker_are_an_error_and_not_a_skip() {
    let run = interleave("test --test newer_std --features extra");
    run.assert(ERROR, &["cannot explore `newer_std`", "`from_the_future`"]);
}

#[test]
fn help_and_version_are_printed() {
    interleave("--help").assert(PASSED, &["Usage: cargo interleave test"]);
    interleave("--version")
        .assert(PASSED, &[concat!("cargo-interleave ", env!("CARGO_PKG_VERSION"))]);
}

/// The library is tested with the workspace's lock file, but the command builds it from its own
/// manifest.
#[test]
fn the_command_pins_the_version_of_shuttle_that_the_library_is_tested_with() {
    let manifest = include_str!("../checker/manifest.toml");
    let lock_file = include_str!("../../../Cargo.lock");
    for name in ["shuttle", "shuttle-engine"] {
        let entry = format!("name = \"{name}\"\nversion = \"");
        let (_, rest) = lock_file.split_once(&entry).unwrap();
        let (version, _) = rest.split_once('"').unwrap();
        let pin = format!("{name} = \"={version}\"");
        assert!(manifest.lines().any(|line| line == pin), "checker/manifest.toml needs `{pin}`");
    }
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn replaying_an_unknown_test_is_an_error() {
    interleave("replay cases::missing default")
        .assert(ERROR, &["there is no test `cases::missing`"]);
}

/// Runs `cargo interleave test` on `tests/tokio-fixture`.
fn with_tokio(args: &str) -> Run {
    interleave(&format!("test --manifest-path ../tokio-fixture/Cargo.toml --locked {args}"))
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_test_that_never_reaches_its_end_does_not_pass() {
    let run = with_tokio("--budget 0.05 next_to_a_heartbeat");
    run.assert(ERROR, &["unclear: no run reached its end", "0 ok, 0 failed, 2 unclear"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn correct_tokio_tests_pass() {
    let run = with_tokio("--budget 0.5 passes");
    run.assert(PASSED, &["7 ok, 0 failed, 4 single-threaded"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_race_between_tasks_is_found_and_replayed() {
    let run = with_tokio("--budget 20 between_two_locks");
    run.assert(
        FAILED,
        &["FAILED with 1 preemption", "*balance.lock().await = 0;", "paid out twice"],
    );
    assert!(!run.text.contains("withdraw_twice("), "the macro's `block_on` is left out");

    run.replay().assert(FAILED, &["---- preempted ----", "paid out twice"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_race_across_an_await_is_found_and_replayed_on_one_thread() {
    let run = with_tokio("--budget 20 across_an_await");
    let marker = "task 1 ---- yields ---- // before ";
    run.assert(FAILED, &["FAILED with 1 preemption", marker, "task 2 // spawned in lib.rs:"]);

    run.replay().assert(FAILED, &[marker, "paid out twice"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_deadlock_between_tasks_is_found() {
    let run = with_tokio("--budget 20 opposite_orders");
    run.assert(FAILED, &["FAILED with 1 preemption", "second.lock().await; // waits forever"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_futurelock_is_named_with_the_place_where_its_task_waits() {
    let cases = [
        ("first_in_line", "main", "*total.lock().await += 1;"),
        ("holds_the_lock", "task 1", "*total += amounts.recv().await.unwrap();"),
        ("ends_in_a_timeout", "main", "time::sleep(SECOND * 2).await;"),
    ];
    for (test, task, stalled) in cases {
        let run = with_tokio(&format!("hangs::futurelock::{test}"));
        run.assert(FAILED, &[&format!("This may be a futurelock in {task}.")]);

        let (_, hint) = run.text.split_once("is never polled again:").unwrap();
        let (future, task) = hint.split_once("Its task waits here instead:").unwrap();
        assert!(future.contains(stalled) && future.contains("&mut first"), "{hint}");
        assert!(task.contains("increment(&total)"), "{hint}");
    }
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn other_failures_are_not_called_a_futurelock() {
    let run = with_tokio("hangs::other::");
    run.assert(FAILED, &["0 ok, 3 failed"]);
    assert!(!run.text.contains("may be a futurelock"), "{}", run.text);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_task_can_be_preempted_just_before_it_ends() {
    with_tokio("--budget 20 assumed_to_have_finished")
        .assert(FAILED, &["failed: task.is_finished()"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_worker_that_has_caught_a_panic_is_no_longer_panicking() {
    with_tokio("a_panic_in_a_task").assert(FAILED, &["main panicked: called `Result::unwrap()`"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn every_branch_of_select_is_polled_first() {
    let run = with_tokio("--budget 20 select_order");
    run.assert(
        FAILED,
        &["polls branch 1 of 2 first", "polls branch 2 of 2 first", "0 ok, 2 failed"],
    );
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_pass_says_what_to_try_if_the_test_could_hide_a_race() {
    // Each text runs up to the summary, so that there can be no further caveat.
    let cases = [
        ("needs_threads", "but tokio ran on one thread (try --multi-thread) 1 ok"),
        ("on_one_worker", "but tokio ran on one thread (try --multi-thread) 1 ok"),
        ("--multi-thread lets_a_task", "(try --multi-thread, without pausing time) 1 ok"),
        ("one_after_the_other", "(spawn each call, then await them) 1 ok"),
        ("in_one_join", "but the futures in a join! never run in parallel (spawn each call) 1 ok"),
        ("tasks_that_panic", "(if it should, unwrap the result of each JoinHandle) 1 ok"),
    ];
    for (args, caveat) in cases {
        with_tokio(args).assert(PASSED, &[caveat]);
    }

    let run = with_tokio("--multi-thread on_one_worker");
    run.assert(PASSED, &["1 ok"]);
    assert!(!run.text.contains(", but"), "{}", run.text);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn current_thread_tests_get_workers_only_on_request() {
    let run = with_tokio("--budget 20 --multi-thread needs_threads");
    run.assert(FAILED, &["paid out twice"]);
    run.replay().assert(FAILED, &["paid out twice"]);

    with_tokio("--multi-thread with_paused_time").assert(ERROR, &["skipped: it pauses time"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_tokio_test_with_a_unix_socket_is_skipped() {
    with_tokio("for_a_socket")
        .assert(ERROR, &["skipped: it waits for a pipe, a pair of Unix sockets"]);
}

/// The module `real_sockets` runs the same tests on the real kernel.
#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn simulated_sockets_behave_like_real_ones() {
    let run = with_tokio("sockets::");
    run.assert(PASSED, &["exploring 10 tests", "0 failed"]);
    assert!(!run.text.contains("skipped"), "{}", run.text);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_short_write_is_found() {
    let run = with_tokio("--budget 20 short_write");
    run.assert(FAILED, &["FAILED with 1 preemption", "the socket accepts only 1 of 5 bytes"]);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_timer_in_the_middle_of_a_message_is_found_and_replayed() {
    let run = with_tokio("--budget 20 slow_read");
    let events = ["only 1 of 4 bytes have arrived", "a timer fires before the other bytes arrive"];
    run.assert(FAILED, &events);
    run.replay().assert(FAILED, &events);
}

#[test]
#[ignore = "run by .ci/nightly tokio-services"]
fn a_failure_is_reported_even_if_the_test_itself_takes_one_read_for_a_message() {
    with_tokio("--budget 20 own_read").assert(FAILED, &["of 5 bytes have arrived"]);
}
