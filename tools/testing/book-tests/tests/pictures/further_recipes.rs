//! Says how the output on each further recipe's page is drawn.
//!
//! Some of these programs use files, sockets or rayon, so they cannot run on the paused clock.
//! Instead, `.ci/pasted` runs them all on the real one, and compares their output with the page.

use std::fs;
use std::path::Path;

use super::from_output::{Rule, picture};
use super::timeline::Shape::{
    Bar, BlueArrow, Cross, Dot, DottedLine, GrayArrow, OrangeArrow, RedBar, RedDot,
};
use super::timeline::{ROOT, compare_or_store, title};

fn read(file: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(file)).unwrap()
}

fn between<'a>(page: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = page.split_once(start).unwrap_or_else(|| panic!("the page lacks {start}"));
    rest.split_once(end).unwrap().0
}

/// Compares a page's first program with the example that the page links to.
fn check_program(folder: &str) {
    let file = format!("{folder}/README.md");
    let page = read(&file);
    let example = read(&format!("{folder}/{}", between(&page, "[this program](", ")")));
    let (_comment, code) = example.split_once("\n\n").unwrap();
    let shown = format!("```rust\n{}", between(&page, "```rust\n", "```"));
    compare_or_store(&file, &page.replacen(&shown, &format!("```rust\n{code}"), 1));
}

/// Also compares the page's picture with the output that the page shows.
fn check_program_and_picture(folder: &str, rules: &[Rule]) {
    check_program(folder);
    let (_group, recipe) = folder.rsplit_once('/').unwrap();
    let page = read(&format!("{folder}/README.md"));
    let output = between(&page, "<!-- output -->\n```text\n", "```");
    for rule in rules {
        assert!(output.contains(rule.text), "the program never prints `{}`", rule.text);
    }
    let svg = picture(&title(recipe), rules, output, None);
    compare_or_store(&format!("docs/pictures/{recipe}.svg"), &svg);
}

#[test]
fn circuit_breaker() {
    let rules = [
        Rule::new("answers", Dot, "succeeds"),
        Rule::new("is down", RedDot, "fails"),
        Rule::new("breaker:", Cross, "rejected without a call"),
    ];
    check_program_and_picture("patterns/more/circuit-breaker", &rules);
}

#[test]
fn actor() {
    let rules = [
        Rule::new("actor:", Bar, "handles a message"),
        Rule::new("asks", DottedLine, "waits"),
        Rule::new("gets", Dot, "gets the reply"),
        Rule::new("times out", Cross, "times out"),
    ];
    check_program_and_picture("patterns/more/actor", &rules);
}

#[test]
fn batcher() {
    let rules = [Rule::new("adds", Dot, "adds a row"), Rule::new("inserts", Bar, "writes a batch")];
    check_program_and_picture("patterns/more/batcher", &rules);
}

#[test]
fn byte_queue() {
    let rules = [
        Rule::new("fills", Dot, "sends a frame"),
        Rule::new("asks", DottedLine, "waits for space"),
        Rule::new("reader:", Bar, "uses a frame"),
    ];
    check_program_and_picture("patterns/more/byte-queue", &rules);
}

#[test]
fn fork_join() {
    let rules = [
        Rule::new("heartbeat:", Dot, "runs on time"),
        Rule::new("splits", DottedLine, "awaits the sum"),
        Rule::new("computes", Bar, "computes"),
    ];
    check_program_and_picture("patterns/more/fork-join", &rules);
}

#[test]
fn keyed_queue() {
    let rules = [Rule::new("receives", Bar, "a worker delivers one event")];
    check_program_and_picture("patterns/more/keyed-queue", &rules);
}

#[test]
fn request_reply() {
    let rules = [Rule::new("sends", DottedLine, "waits"), Rule::new("gets", Dot, "gets its reply")];
    check_program_and_picture("patterns/more/request-reply", &rules);
}

#[test]
fn pool() {
    let rules = [
        Rule::new("opens", Dot, "opens"),
        Rule::new("asks", DottedLine, "waits"),
        Rule::new("uses", Bar, "uses a connection"),
        Rule::new("fails", Cross, "it breaks"),
    ];
    check_program_and_picture("patterns/more/pool", &rules);
}

#[test]
fn load_balancer() {
    let rules = [
        Rule::new("handles", Bar, "call"),
        Rule::new("refuses", Cross, "refused"),
        Rule::new("is up", Dot, "fast server is up"),
        Rule::new("is down", RedDot, "is down"),
    ];
    check_program_and_picture("patterns/more/load-balancer", &rules);
}

#[test]
fn pub_sub() {
    let rules =
        [Rule::new("publishes", RedDot, "publishes"), Rule::new("receives", Dot, "receives")];
    check_program_and_picture("patterns/more/pub-sub", &rules);
}

#[test]
fn replication() {
    let rules = [
        Rule::new("becomes", Dot, "becomes the primary"),
        Rule::new("heartbeat", GrayArrow, "heartbeat"),
        Rule::new(": price", OrangeArrow, "write"),
        Rule::new("acknowledged", BlueArrow, "reply"),
        Rule::new("crashes", Cross, "crashes"),
    ];
    check_program_and_picture("consensus/replication", &rules);
}

#[test]
fn failure_detector() {
    let rules =
        [Rule::new("heartbeat", Dot, "heartbeat"), Rule::new("suspects", RedBar, "suspects db-2")];
    check_program_and_picture("election/failure-detector", &rules);
}

#[test]
fn job_queue() {
    let rules = [
        Rule::new("is queued", DottedLine, "queued"),
        Rule::new("starts", Bar, "running"),
        Rule::new("fails", RedDot, "fails"),
    ];
    check_program_and_picture("patterns/more/job-queue", &rules);
}

#[test]
fn event_log() {
    let rules = [Rule::new("event", Dot, "appends or reads an event")];
    check_program_and_picture("patterns/more/event-log", &rules);
}

#[test]
fn scheduler() {
    let rules = [
        Rule::new("starts", Bar, "long run"),
        Rule::new("runs", Dot, "short run"),
        Rule::new("stops", DottedLine, "stopping the scheduler"),
    ];
    check_program_and_picture("patterns/more/scheduler", &rules);
}

#[test]
fn shutdown() {
    let rules = [
        Rule::new("starts", Bar, "job"),
        Rule::new("waits", DottedLine, "shutdown"),
        Rule::new("stops", Dot, "stops"),
        Rule::new("abandoned", Cross, "abandoned"),
    ];
    check_program_and_picture("patterns/more/shutdown", &rules);
}

#[test]
fn retry() {
    let rules = [
        Rule::new("unavailable", RedDot, "temporary error"),
        Rule::new("not found", Cross, "permanent error"),
        Rule::new("Ok", Dot, "success"),
    ];
    check_program_and_picture("patterns/more/retry", &rules);
}

#[test]
fn deadline() {
    let rules = [Rule::new("starts", Bar, "loading"), Rule::new("passed", Cross, "out of time")];
    check_program_and_picture("patterns/more/deadline", &rules);
}

#[test]
fn supervisor() {
    let rules = [
        Rule::new("starts", Bar, "running"),
        Rule::new("reads", Dot, "reads a price"),
        Rule::new("Err", Cross, "fails"),
    ];
    check_program_and_picture("patterns/more/supervisor", &rules);
}

#[test]
fn single_flight() {
    let rules = [
        Rule::new("queries", Bar, "querying"),
        Rule::new("asks", DottedLine, "waiting"),
        Rule::new("gets", Dot, "gets the price"),
    ];
    check_program_and_picture("patterns/more/single-flight", &rules);
}

/// These print no times, which would depend on the disk or the CPU.
#[test]
fn pages_without_a_picture() {
    check_program("consensus/wal");
    check_program("election/lease");
    check_program("patterns/more/metrics");
}
