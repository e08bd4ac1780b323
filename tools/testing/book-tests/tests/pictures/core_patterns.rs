//! Says how the output of each core pattern's program is drawn. `recording.rs` does the rest.
//!
//! The assertions check what the text below each picture says about the positions of its slider.

use super::from_output::Rule;
use super::outputs as programs;
use super::recording::{Run, record_page};
use super::timeline::Shape::{
    Bar, BlueArrow, Cross, Dot, DottedLine, GrayArrow, OrangeArrow, RedBar, RedDot,
};

/// Returns for each run the time, in milliseconds, of the last line that contains `text`.
fn times(runs: &[Run], text: &str) -> Vec<u128> {
    let time = |run: &Run| run.lines().filter(|line| line.text.contains(text)).last().unwrap().end;
    runs.iter().map(|run| time(run).as_millis()).collect()
}

/// Returns for each run the number of lines that contain `text`.
fn counts(runs: &[Run], text: &str) -> Vec<usize> {
    runs.iter().map(|run| run.output.matches(text).count()).collect()
}

#[test]
fn semaphore() {
    let rules = [
        Rule::new("asks", DottedLine, "waiting for a permit"),
        Rule::new("starts", Bar, "downloading"),
    ];
    let runs = record_page(&programs::SEMAPHORE, &rules);
    assert_eq!(times(&runs, "finishes"), [1700, 900, 600, 500, 500]);
}

#[test]
fn fan_out() {
    let rules = [
        Rule::new("starts", Bar, "downloading"),
        Rule::new("times out", RedDot, "timeout"),
        Rule::new("sizes", Dot, "all results"),
    ];
    let runs = record_page(&programs::FAN_OUT, &rules);
    assert_eq!(times(&runs, "sizes"), [2600, 1400, 1100, 800, 800]);
}

#[test]
fn pipeline() {
    let runs = record_page(&programs::PIPELINE, &[Rule::new("photo", Bar, "working on one photo")]);
    assert_eq!(times(&runs, "upload"), [3300, 2100, 1700, 1700, 1700]);
}

#[test]
fn worker_pool() {
    let rules = [
        Rule::new("submits", RedBar, "blocked by the full queue"),
        Rule::new("starts", Bar, "running"),
        Rule::new("receives", Dot, "results"),
    ];
    let runs = record_page(&programs::WORKER_POOL, &rules);
    assert_eq!(times(&runs, "has queued"), [800, 400, 300, 0]);
    assert_eq!(times(&runs, "receives"), [1800; 4]);
}

#[test]
fn rate_limiter() {
    let rules =
        [Rule::new("asks", DottedLine, "waiting for a token"), Rule::new("is sent", Dot, "sent")];
    let runs = record_page(&programs::RATE_LIMITER, &rules);
    assert_eq!(times(&runs, "is sent"), [1000, 800, 600, 400, 200]);
}

#[test]
fn broadcast_hub() {
    let rules = [
        Rule::new("publishes", Dot, "a message"),
        Rule::new("missed 0", Dot, "a message"),
        Rule::new("missed", RedDot, "the first after a gap"),
    ];
    let runs = record_page(&programs::BROADCAST_HUB, &rules);
    assert_eq!(counts(&runs, "slow:"), [3, 4, 5, 6]);
    assert_eq!(times(&runs, "slow:"), [1400, 2100, 2800, 3500]);
    assert_eq!(times(&runs, "fast:"), [1000; 4]);
}

#[test]
fn rw_lock() {
    let rules = [
        Rule::new("asks", DottedLine, "waiting for the lock"),
        Rule::new("reads", Bar, "reading"),
        Rule::new("writes", RedBar, "writing"),
    ];
    let runs = record_page(&programs::RW_LOCK, &rules);
    assert_eq!(times(&runs, "reads"), [500, 1000, 1100, 1200, 300]);
}

#[test]
fn two_phase_commit() {
    let rules = [
        Rule::new("votes yes", Bar, "has voted yes, and waits"),
        Rule::new("votes no", RedDot, "votes no"),
        Rule::new("Committed", Dot, "committed"),
        Rule::new("has a seat", Dot, "committed"),
        Rule::new("Aborted", Cross, "aborted"),
        Rule::new("aborted", Cross, "aborted"),
    ];
    record_page(&programs::TWO_PHASE_COMMIT, &rules);
}

#[test]
fn raft() {
    let rules = [
        Rule::new("RequestVote", GrayArrow, "RequestVote"),
        Rule::new("VoteGranted", OrangeArrow, "VoteGranted"),
        Rule::new("AppendEntries", BlueArrow, "AppendEntries"),
        Rule::new("stores", Bar, "stored, but not yet applied"),
        Rule::new("applies", Dot, "applied"),
    ];
    record_page(&programs::RAFT, &rules);
}

#[test]
fn bully() {
    let rules = [
        Rule::new("Election", GrayArrow, "Election"),
        Rule::new("Ok", OrangeArrow, "Ok"),
        Rule::new("Coordinator", BlueArrow, "Coordinator"),
        Rule::new("crashes", Cross, "crashed"),
    ];
    let runs = record_page(&programs::BULLY, &rules);
    assert_eq!(counts(&runs, "->"), [5, 11, 19, 29]);
    assert_eq!(times(&runs, "leads"), [400; 4]);
}

#[test]
fn ring() {
    let rules = [
        Rule::new("5 wants", OrangeArrow, "5 wants to lead"),
        Rule::new("wants", GrayArrow, "1 to 4 want to lead"),
        Rule::new("has won", BlueArrow, "has won"),
        Rule::new("crashes", Cross, "crashed"),
    ];
    let runs = record_page(&programs::RING, &rules);
    assert_eq!(times(&runs, "has won"), [1500, 1400, 1300, 800, 1500]);
    assert_eq!(counts(&runs, "4 has won"), [0, 0, 0, 0, 5]);
}
