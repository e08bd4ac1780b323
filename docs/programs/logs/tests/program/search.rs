//! What a search finds, and in which order.

use std::io::BufRead as _;

use chrono::{TimeDelta, Utc};

use crate::harness::{Program, TOKEN, numbered};

#[test]
fn words_and_fields_are_found_in_recent_lines_and_in_blocks() {
    let program = Program::start();
    let lines = "{\"level\":\"warn\",\"msg\":\"card declined\",\"user\":7,\"trace_id\":\"4bf92f\"}\n\
                 timeout for user_id=7 on host=db1-replica with --force\n\
                 caught an IllegalStateException\n";
    program.write("in/app.log", lines);
    program.wait_for("caught", "caught");

    check_queries(&program);
    program.move_recent_lines_to_blocks();
    check_queries(&program);
}

/// Checks that each query finds only the line with the given word, or else nothing.
fn check_queries(program: &Program) {
    let matching = [
        ("user=7", "declined"),
        ("trace_id=4BF*", "declined"),
        ("\"card declined\"", "declined"),
        ("user -timeout level=warn", "declined"),
        ("time*", "timeout"),
        ("exception", "caught"),
        ("StateException", "caught"),
        ("illegalstateexception", "caught"),
        ("\"user_id=7 on\"", "timeout"),
        ("\"--force\"", "timeout"),
        ("host=db1*", "timeout"),
    ];
    for (query, word) in matching {
        let result = program.search(&format!("app.log {query}"));
        assert_eq!(result.lines().count(), 1, "{query}: {result}");
        assert!(result.contains(word), "{query}: {result}");
    }
    for query in ["host=db1", "time", "id=7", "\"declined card\""] {
        assert_eq!(program.search(&format!("app.log {query}")), "", "{query}");
    }
}

#[test]
fn lines_are_in_time_order_across_sources_and_blocks() {
    let program = Program::start();
    let step = |number: usize| format!("2025-12-21T17:57:46.{number:03}Z step {number} of trace\n");
    program.write("in/even.log", (0..300).step_by(2).map(step).collect::<String>());
    program.wait_for("trace", "step 298 ");
    program.move_recent_lines_to_blocks();
    program.write("in/odd.log", (1..300).step_by(2).map(step).collect::<String>());

    let result = program.wait_for("trace", "step 299 ");
    assert_eq!(numbers_after("step", &result), (0..300).collect::<Vec<_>>());

    // The page has the latest hundred, with milliseconds, in the program's zone.
    let page = program.get("/?q=trace");
    assert!(page.contains("<small>2025-12-21 19:57:46.200</small>") && !page.contains("step 199 "));

    // This cursor is the time of step 150, so the page has fifty steps on either side.
    let around = program.get("/?around=1766339866150_0");
    assert!(around.contains("step 100 "));
    assert!(around.contains("step 199 "));
    assert!(!around.contains("step 200 "));
}

#[test]
fn a_result_that_is_cut_short_says_so_and_can_be_continued() {
    let program = Program::start();
    program.write("in/app.log", numbered("app", 0..10_001));
    let result = program.wait_for("app", "app 10000 ");
    assert!(result.lines().last().unwrap().starts_with("# Older lines match too."));
    assert_eq!(program.numbers("app"), (0..10_001).collect::<Vec<_>>());
}

#[test]
fn time_ranges_are_understood_or_rejected() {
    let program = Program::start();
    for minutes in [10, 80, 100, 180] {
        let time = (Utc::now() - TimeDelta::minutes(minutes)).to_rfc3339();
        program.write("in/app.log", format!("{time} age {minutes} minutes\n"));
    }
    program.write("in/app.log", "2025-12-21T17:57:46.123Z age 999 minutes\n");
    program.wait_for("age", "age 999");
    let cases: [(&str, &[usize]); 7] = [
        ("since=2h until=1h", &[100, 80]),
        ("since=1h30m", &[80, 10]),
        ("since=30s", &[]),
        ("since=2025-12-21 until=2025-12-22", &[999]),
        ("until=2025-12-21T17:57:47Z", &[999]),
        // As the page shows it.
        ("since=2025-12-21 19:57:46.123 until=2025-12-21 19:57:46.124", &[999]),
        ("since=2025-12-21T19:58 until=2025-12-22", &[]),
    ];
    for (range, expected) in cases {
        let result = program.search(&format!("age {range}"));
        assert_eq!(numbers_after("age", &result), expected, "{range}");
    }
    assert!(program.search("since=yesterday").starts_with("`yesterday` is not a time"));
    assert!(program.search("since=1h until=2h").contains("must be earlier"));
    assert!(program.get("/?q=until%3D5").contains("is not a time"));
}

#[test]
fn a_viewer_gets_what_it_missed_and_then_what_is_new() {
    let program = Program::start();
    program.write("in/app.log", "payment missed\n");
    program.wait_for("payment", "missed");
    let mut events =
        program.request("/events?q=payment&after=1", TOKEN).lines().map(Result::unwrap);
    assert!(events.any(|event| event.contains("payment missed")));
    program.write("in/app.log", "<b>payment</b>\n");
    assert!(events.any(|event| event.contains("&lt;b&gt;payment&lt;/b&gt;")));
}

#[test]
fn nothing_can_be_read_without_the_token() {
    let program = Program::start();
    for path in ["/", "/text", "/events", "/metrics"] {
        let status = program.request(path, "wrong").lines().next().unwrap().unwrap();
        assert!(status.contains("401"), "{path}: {status}");
    }
}

/// Returns the number that follows `word` in each line of a result.
fn numbers_after(word: &str, result: &str) -> Vec<usize> {
    let mut numbers = Vec::new();
    for line in result.lines() {
        let (_, rest) = line.split_once(&format!(" {word} ")).unwrap();
        let (number, _) = rest.split_once(' ').unwrap();
        numbers.push(number.parse().unwrap());
    }
    numbers
}
