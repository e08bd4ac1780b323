//! Tests of how a whole process reacts to real SIGINT (Ctrl-C) and SIGTERM signals.
//!
//! Each test starts this test binary again as a child process, in which only that test runs. There,
//! `Program::start` never returns: it spawns the test's tasks, waits for a signal, shuts down and
//! exits. The parent sends the signals and checks the child's output and exit code.

#![cfg(unix)]

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Command, Stdio, exit};
use std::time::Duration;
use std::{env, thread};

use cancel_anywhere::{cancel_anywhere, holds};
use shutdown::{Shutdown, signal};
use tokio::runtime::Builder;
use tokio::task::spawn_blocking;
use tokio_test::{assert_pending, task};

const EXIT_SUCCESS: i32 = 0;
const EXIT_UNFINISHED_TASKS: i32 = 1;
const EXIT_BY_WATCHDOG: i32 = 2;
const EXIT_HUNG: i32 = 99;
/// The exit code that shells report for a process that was ended by Ctrl-C.
const EXIT_INTERRUPTED: i32 = 130;

#[test]
fn work_finishes_after_sigterm() {
    let mut program = Program::start(Duration::MAX, |shutdown| {
        let stopped = shutdown.stopped();
        shutdown.spawn("order", async {
            stopped.await;
            println!("saved");
        });
    });

    program.send("-TERM");
    program.wait_for_line("saved");
    assert_eq!(program.exit_code(), Some(EXIT_SUCCESS));
}

#[test]
fn a_blocked_thread_does_not_keep_the_process_alive() {
    let mut program = Program::start(Duration::ZERO, |shutdown| {
        shutdown.spawn("blocked", spawn_blocking(block_forever));
    });

    program.send("-INT");
    assert_eq!(program.exit_code(), Some(EXIT_UNFINISHED_TASKS));
}

#[test]
fn a_second_ctrl_c_ends_a_blocked_process() {
    let mut program = Program::start(Duration::MAX, block_the_runtime_on_stop);

    program.send("-INT");
    program.wait_for_line("blocked");
    program.send("-INT");
    assert_eq!(program.exit_code(), Some(EXIT_INTERRUPTED));
}

#[test]
fn a_watchdog_thread_ends_a_blocked_process() {
    let mut program = Program::start(Duration::MAX, |shutdown| {
        block_the_runtime_on_stop(shutdown);
        thread::spawn(|| {
            let runtime = Builder::new_current_thread().build().unwrap();
            runtime.block_on(signal());

            // This is the grace period. A real program would allow some seconds.
            thread::sleep(Duration::from_millis(10));
            exit(EXIT_BY_WATCHDOG)
        });
    });

    program.send("-TERM");
    assert_eq!(program.exit_code(), Some(EXIT_BY_WATCHDOG));
}

#[test]
fn a_cancelled_wait_does_not_consume_the_signal() {
    let mut program = Program::start(Duration::MAX, |shutdown| {
        // A process gets its first signal only once, so the checker cannot repeat this part.
        assert_pending!(task::spawn(signal()).poll());

        let stopped = shutdown.stopped();
        shutdown.spawn("check", async {
            stopped.await;
            holds(async || while cancel_anywhere(signal()).await.is_none() {});
            println!("remembered");
        });
    });

    program.send("-TERM");
    program.wait_for_line("remembered");
}

/// Spawns a task that blocks the runtime's only thread once the shutdown begins.
fn block_the_runtime_on_stop(shutdown: &Shutdown) {
    let stopped = shutdown.stopped();
    shutdown.spawn("blocked", async {
        stopped.await;
        println!("blocked");
        block_forever();
    });
}

fn block_forever() {
    loop {
        thread::park();
    }
}

/// The child process, which is killed when this is dropped.
struct Program {
    child: Child,
    stdout: Lines<BufReader<ChildStdout>>,
}

impl Program {
    /// Starts the child process and waits until it listens for signals. `timeout` is how long its
    /// shutdown waits for the tasks.
    ///
    /// In the child itself, this runs the program and never returns.
    fn start(timeout: Duration, spawn_tasks: fn(&Shutdown)) -> Self {
        if env::var_os("IS_CHILD").is_some() {
            run_program(timeout, spawn_tasks);
        }

        // The test harness names each thread after its test.
        let test = thread::current();
        let mut child = Command::new(env::current_exe().unwrap())
            .args([test.name().unwrap(), "--exact", "--nocapture"])
            .env("IS_CHILD", "1")
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap()).lines();

        let mut program = Self { child, stdout };
        program.wait_for_line("ready");
        program
    }

    fn wait_for_line(&mut self, text: &str) {
        for line in &mut self.stdout {
            if line.unwrap().ends_with(text) {
                return;
            }
        }
        panic!("the program exited without printing {text:?}");
    }

    fn send(&self, signal: &str) {
        // Every shell has `kill` built in, but small container images lack the program.
        let kill = format!("kill {signal} {}", self.child.id());
        let status = Command::new("sh").args(["-c", &kill]).status();
        assert!(status.unwrap().success());
    }

    fn exit_code(&mut self) -> Option<i32> {
        self.child.wait().unwrap().code()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
    }
}

/// Acts as the `main` function of the child process.
fn run_program(timeout: Duration, spawn_tasks: fn(&Shutdown)) -> ! {
    // If the program hangs, this makes the test fail instead.
    thread::spawn(|| {
        thread::sleep(Duration::from_mins(1));
        exit(EXIT_HUNG)
    });

    let runtime = Builder::new_current_thread().enable_time().build().unwrap();
    let unfinished = runtime.block_on(async {
        let shutdown = Shutdown::new();
        spawn_tasks(&shutdown);

        shutdown.stop_on(signal());
        println!("ready");

        shutdown.stopped().await;
        shutdown.finish(timeout).await
    });
    exit(if unfinished.is_empty() { EXIT_SUCCESS } else { EXIT_UNFINISHED_TASKS })
}
