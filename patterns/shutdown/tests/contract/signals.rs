//! Tests with real signals. Each test starts this test binary again as a child process, in which
//! only that test runs and plays the part of the program.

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
    assert_eq!(program.exit_code(), Some(0));
}

#[test]
fn a_blocked_thread_does_not_keep_the_process_alive() {
    let mut program = Program::start(Duration::ZERO, |shutdown| {
        shutdown.spawn("blocked", spawn_blocking(block_forever));
    });

    program.send("-INT");
    assert_eq!(program.exit_code(), Some(1), "one task is unfinished");
}

#[test]
fn a_second_ctrl_c_ends_a_blocked_process() {
    let mut program = Program::start(Duration::MAX, block_the_runtime_on_stop);

    program.send("-INT");
    program.wait_for_line("blocked");
    program.send("-INT");
    assert_eq!(program.exit_code(), Some(130));
}

#[test]
fn a_watchdog_thread_ends_a_blocked_process() {
    let mut program = Program::start(Duration::MAX, |shutdown| {
        block_the_runtime_on_stop(shutdown);
        thread::spawn(|| {
            Builder::new_current_thread().build().unwrap().block_on(signal());
            // This is the grace period. A real program would allow some seconds.
            thread::sleep(Duration::from_millis(10));
            exit(2)
        });
    });

    program.send("-TERM");
    assert_eq!(program.exit_code(), Some(2));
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

struct Program {
    child: Child,
    stdout: Lines<BufReader<ChildStdout>>,
}

impl Program {
    /// Starts the child process. In the child itself, this runs the program and never returns.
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
        let status = Command::new("kill").args([signal, &self.child.id().to_string()]).status();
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

fn run_program(timeout: Duration, spawn_tasks: fn(&Shutdown)) -> ! {
    // If the program hangs, this makes the test fail instead.
    thread::spawn(|| {
        thread::sleep(Duration::from_mins(1));
        exit(99)
    });

    let runtime = Builder::new_current_thread().enable_time().build().unwrap();
    let unfinished = runtime.block_on(async {
        let shutdown = Shutdown::new();
        spawn_tasks(&shutdown);

        // The first poll installs the signal handlers.
        let mut signal = task::spawn(signal());
        assert_pending!(signal.poll());
        println!("ready");

        signal.await;
        shutdown.finish(timeout).await
    });
    exit(i32::from(!unfinished.is_empty()))
}
