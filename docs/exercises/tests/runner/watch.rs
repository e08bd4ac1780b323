//! The commands, the interactive mode and the page.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;

use crate::{Answer, Sandbox, read};

const FIRST: &str = "01-counter";
const SECOND: &str = "02-seat-booking";

const TIMEOUT: Duration = Duration::from_mins(2);

/// Returns the first exercise with a statement added at the start of `add`.
fn first_with(statement: &str) -> String {
    read(FIRST, "original.rs").replace("let before", &format!("{statement} let before"))
}

struct Runner {
    child: Child,
    lines: Receiver<String>,
}

impl Runner {
    fn start(sandbox: &Sandbox) -> Self {
        let mut command = sandbox.command(&[]);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = mpsc::sync_channel(1000);
        thread::spawn(move || {
            stdout.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Self { child, lines }
    }

    /// Skips output up to the next line that contains `text`, and returns that line.
    #[track_caller]
    fn expect(&self, text: &str) -> String {
        let mut skipped = String::new();
        while let Ok(line) = self.lines.recv_timeout(TIMEOUT) {
            if line.contains(text) {
                return line;
            }
            skipped += &format!("{line}\n");
        }
        panic!("`{text}` did not appear in:\n{skipped}");
    }

    fn enter(&mut self, command: &str) {
        writeln!(self.child.stdin.as_mut().unwrap(), "{command}").unwrap();
    }
}

impl Drop for Runner {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}

#[test]
fn a_reader_solves_an_exercise_and_continues_with_the_next_after_a_restart() {
    let sandbox = Sandbox::new(&[FIRST, SECOND]);
    let mut runner = Runner::start(&sandbox);
    runner.expect("counter.rs:18  worker-1  let before = self.bytes.load(Ordering::SeqCst);");
    runner.expect("worker-1  ---- preempted ----");
    runner.expect("=> the total should be 25");
    for (command, reply) in [("h", "Hint 1 of 2"), ("h", "Hint 2 of 2"), ("s", "fetch_add")] {
        runner.enter(command);
        runner.expect(reply);
    }
    sandbox.save(FIRST, &read(FIRST, "solution.rs"));
    runner.expect("passes under all");
    runner.enter("n");
    runner.expect("Exercise 2");
    runner.enter("q");
    assert!(runner.child.wait().unwrap().success());

    assert!(Runner::start(&sandbox).expect("Exercise ").contains("seat-booking"));
}

#[test]
fn only_the_content_of_a_file_says_whether_it_is_solved() {
    let sandbox = Sandbox::new(&[FIRST, SECOND]);
    let unique = format!("// {}\n", sandbox.path(FIRST).display()); // No verdict is cached for it.
    sandbox.save(FIRST, &(read(FIRST, "solution.rs") + &unique));
    sandbox.save(SECOND, &(read(SECOND, "original.rs") + &unique));
    assert!(sandbox.run(&["list"]).text.contains("1 of 2 are solved"));

    assert!(sandbox.run(&["reset", "counter"]).text.contains("Your version is in"));
    assert_eq!(fs::read_to_string(sandbox.path(FIRST)).unwrap(), read(FIRST, "original.rs"));
    assert!(sandbox.run(&["list"]).text.contains("0 of 2 are solved"));
}

#[test]
fn a_save_replaces_a_check_that_never_ends() {
    let sandbox = Sandbox::new(&[FIRST]);
    let runner = Runner::start(&sandbox);
    runner.expect("=> ");
    // The judge's timeout is longer than that of this test.
    sandbox.save(FIRST, &first_with("loop {}"));
    runner.expect("Checking");
    sandbox.save(FIRST, &read(FIRST, "solution.rs"));
    runner.expect("passes under all");
}

#[test]
fn an_endless_loop_is_stopped_even_if_it_prints() {
    let sandbox = Sandbox::new(&[FIRST]);
    sandbox.save(FIRST, &first_with(r#"loop { println!("again"); }"#));
    let answer = Answer::of(sandbox.command(&["check", "1"]).env("EXERCISES_TIMEOUT", "1"));
    assert!(answer.status == Some(1) && answer.text.contains("stopped after 1 s"), "{answer:?}");
}

#[test]
fn exiting_early_does_not_count_as_passing() {
    let sandbox = Sandbox::new(&[FIRST]);
    sandbox.save(FIRST, &first_with("std::process::exit(0);"));
    let answer = sandbox.run(&["check", "1"]);
    assert!(answer.status == Some(1) && answer.text.contains("ended early"), "{answer:?}");
}

#[test]
fn only_the_output_of_the_failing_schedule_is_shown() {
    let sandbox = Sandbox::new(&[FIRST]);
    sandbox.save(FIRST, &first_with(r#"println!("adds {bytes}");"#));
    let answer = sandbox.run(&["check", "1"]);
    assert!(answer.text.contains("It printed:\nadds 20\nadds 5\n\n"), "{answer:?}");
}

#[test]
fn the_page_shows_errors_at_their_lines_and_refuses_other_sites() {
    let sandbox = Sandbox::new(&[FIRST, SECOND]);
    sandbox.save(FIRST, &first_with(r#"let wrong: u8 = "<script>";"#));
    let runner = Runner::start(&sandbox);
    runner.expect("01-counter/counter.rs:18:");
    let line = runner.expect("http://");
    let address = line.split("http://").nth(1).unwrap();
    let request = |head: &str| {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.write_all(format!("{head}\r\n\r\n").as_bytes()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        response
    };

    let view = request("GET /view HTTP/1.1\r\nHost: localhost");
    let after_line = view.split(r#"id="line-18""#).nth(1).unwrap();
    assert!(after_line.split("line-19").next().unwrap().contains("mismatched types"), "{view}");
    assert!(view.contains("&lt;script&gt;") && !view.contains("<script>"), "{view}");

    for (head, status) in [
        ("GET / HTTP/1.1\r\nHost: localhost.example.com", "403"),
        ("GET / HTTP/1.1", "403"),
        ("GET /open/next HTTP/1.1\r\nHost: localhost\r\nSec-Fetch-Site: cross-site", "403"),
        ("POST /view HTTP/1.1\r\nHost: localhost", "405"),
        ("GET /../Cargo.toml HTTP/1.1\r\nHost: localhost", "404"),
        ("GET /open/reset HTTP/1.1\r\nHost: localhost", "303"),
        ("GET /open/next HTTP/1.1\r\nHost: localhost\r\nSec-Fetch-Site: same-origin", "303"),
    ] {
        assert!(request(head).starts_with(&format!("HTTP/1.1 {status}")), "{head}");
    }
    runner.expect("there is no exercise `reset`");
    runner.expect("Exercise 2");
}
