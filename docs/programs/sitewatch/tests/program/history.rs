//! Tests the stored history: it survives kills, has a bounded size, and a store that fails or hangs
//! does not stop checks or alerts.

use std::sync::atomic::{AtomicU16, Ordering::SeqCst};
use std::{env, fs};

use test_support::{ClockShift, unix_time};

use crate::harness::{Database, Program, eventually};
use crate::servers::{Receiver, Site, read_request, respond, serve, site_config};

const DAY: i64 = 24 * 3600;

#[test]
fn sqlite_may_hang_without_stopping_checks_or_alerts() {
    let program = Program::prepare("");
    let url = program.store_url();
    survives_a_hanging_store(program, "sitewatch.db", &url, "BEGIN EXCLUSIVE");
}

#[test]
fn postgres_may_hang_without_stopping_checks_or_alerts() {
    let Ok(url) = env::var("POSTGRES_URL") else {
        eprintln!("SKIP sitewatch_postgres: POSTGRES_URL is not set");
        return;
    };
    let with_tls = format!("{url}?sslmode=require");
    survives_a_hanging_store(
        Program::prepare(""),
        &with_tls,
        &url,
        "BEGIN; LOCK sitewatch_history",
    );
}

#[test]
fn what_was_shown_survives_a_kill() {
    // Every response has another status, which identifies its check.
    let count = AtomicU16::new(0);
    let address = serve(move |stream| {
        read_request(&stream);
        let number = count.fetch_add(1, SeqCst);
        respond(stream, 500 + number % 100, "");
    });
    let mut program = Program::prepare(&site_config("Shop", &format!("http://{address}")));
    for round in 0..8 {
        let log_start = program.log().len();
        program.restart();
        // The kill follows the second, third or fourth status that the page shows.
        let skipped = 1 + round % 3;
        let shown = program.events().filter_map(|event| shown_status(&event)).nth(skipped).unwrap();
        program.kill();

        // The guarantee has one exception: if a write fails or times out, as it can on an
        // overloaded machine, the program logs that and shows the result anyway.
        if program.log()[log_start..].contains("cannot write the history") {
            eprintln!("round {round} proves nothing, because a write failed");
            continue;
        }
        let stored = Database::open(&program.store_url()).records("Shop", "check");
        let is_stored = stored.iter().any(|check| check["problem"].to_string().contains(&shown));
        assert!(is_stored, "{shown} is not in {stored:?}");
    }
}

#[test]
fn a_deleted_file_is_written_again() {
    let site = Site::start();
    site.set_status(503);
    let program = Program::start(&site.config("Shop"));
    program.wait_for_state(0, "down");
    site.set_status(200);
    program.wait_for_state(0, "up");
    fs::remove_file(program.path("sitewatch.db")).unwrap();

    let has_table = || program.path("sitewatch.db").metadata().is_ok_and(|file| file.len() > 0);
    assert!(eventually(has_table));
    let mut database = Database::open(&program.store_url());
    assert!(eventually(|| database.records("Shop", "incident").len() == 1));
}

#[test]
fn a_failed_write_is_retried_without_waiting_for_the_next_check() {
    let config =
        "[[site]]\nname = 'Job'\nheartbeat = '0123456789abcdef'\nsilence = 9999\nevery = 999";
    let program = Program::start(config);
    program.wait_for_state(0, "up");
    program.break_disk(true);
    program.request("POST", "/heartbeat/0123456789abcdef");
    program.wait_for("/health", "not ready");
    program.break_disk(false);
    program.wait_for("/health", "live, ready");
}

#[test]
fn an_unknown_format_is_refused() {
    let mut program = Program::start("");
    program.stop("TERM");
    Database::open(&program.store_url()).run("UPDATE sitewatch_format SET version = 2");
    assert!(program.error_of(&["sites.toml"]).contains("it has format 2"));
}

#[test]
fn a_clock_that_was_wrong_leaves_no_site_down_forever() {
    let site = Site::start();
    let mut program = Program::start_with_clock(&site.config("Shop"));
    program.shift_clock(DAY);
    site.set_status(503);
    program.wait_for_state(0, "down");
    program.kill();
    program.shift_clock(0);
    site.set_status(200);
    program.restart();
    program.wait_for_state(0, "up");
}

#[test]
fn values_are_downsampled_drawn_and_replaced_after_a_year() {
    let site = Site::start();
    let mut program = Program::prepare(&(site.config("Server") + "value = 'load'\nbelow = 50"));
    // Starting at noon keeps the end of an hour and of a day out of the test.
    let noon = DAY / 2 - unix_time().as_secs().cast_signed() % DAY;
    program.clock = Some(ClockShift::new(noon));

    // Each step builds on the history that the earlier ones have left.
    the_highest_sample_is_drawn(&site, &mut program);
    a_value_above_the_limit_is_a_problem(&site, &program);
    the_summaries_continue_after_a_restart(&site, &mut program);
    program.shift_clock(noon + 300 * DAY);
    the_first_day_is_only_in_the_yearly_chart(&mut program);
    program.shift_clock(noon + 366 * DAY);
    the_first_day_is_replaced(&site, &mut program);
}

fn the_highest_sample_is_drawn(site: &Site, program: &mut Program) {
    site.set_body("# HELP load x\nload{cpu=\"0\"} 1 1700000000\nload{cpu=\"1 }\"} 2\nload_5 99\n");
    program.restart();
    program.wait_for("/charts/0/checks", "latest: 2<");
}

fn a_value_above_the_limit_is_a_problem(site: &Site, program: &Program) {
    site.set_body("load 70\n");
    program.wait_for("/", "load is not below 50");
}

fn the_summaries_continue_after_a_restart(site: &Site, program: &mut Program) {
    site.set_body("load 6\n");
    program.restart();
    program.wait_for("/charts/0/checks", "latest: 6<");
    program.stop("TERM");
    assert_summaries_match_checks(&mut Database::open(&program.store_url()));
}

fn the_first_day_is_only_in_the_yearly_chart(program: &mut Program) {
    program.restart();
    program.wait_for("/", "charts/0/year");
    assert!(program.get("/charts/0/year").contains("highest: 70<"));
    assert!(program.get("/charts/0/week").contains("highest: 6<"));
}

fn the_first_day_is_replaced(site: &Site, program: &mut Program) {
    program.wait_for("/charts/0/year", "highest: 6<");
    site.wait_for_requests(3);
    program.stop("TERM");
    let days = Database::open(&program.store_url()).records("Server%", "day");
    assert_eq!(
        days.len(),
        2,
        "three days were monitored, and the third must reuse the first's row"
    );
}

#[test]
fn a_full_history_takes_less_than_150_kb_per_site() {
    let site = Site::start();
    let mut program = Program::start(&site.config("Shop"));
    site.wait_for_requests(5);
    program.stop("TERM");

    // Fills the 644 slots of 20 sites with copies of the longest real record.
    Database::open(&program.store_url()).run(
        "WITH RECURSIVE numbers(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM numbers LIMIT 20 * 644)
         INSERT INTO sitewatch_history SELECT 'A server, number ' || (n % 20), n / 20, record
         FROM numbers, (SELECT record FROM sitewatch_history ORDER BY length(record) DESC LIMIT 1)",
    );
    let per_site = program.path("sitewatch.db").metadata().unwrap().len() / 20;
    println!("COUNT sitewatch: {per_site} bytes per site and year");
    assert!(per_site < 150_000, "{per_site} bytes");
}

/// Checks that alerts go on while the test holds a lock on the history, and that the incident is
/// written afterwards.
///
/// The program knows the database as `store`. The test connects to `url`, and runs `lock` there.
fn survives_a_hanging_store(mut program: Program, store: &str, url: &str, lock: &str) {
    let site = Site::start();
    let receiver = Receiver::start();
    let name = format!("Shop {}", fastrand::u64(..));
    program.configure(&format!("store = '{store}'\n{}{}", receiver.config(), site.config(&name)));
    program.restart();
    program.wait_for_state(0, "up");

    let mut database = Database::open(url);
    database.run(lock);
    site.set_status(503);
    receiver.expect("is down");
    site.set_status(200);
    receiver.expect("is back");
    program.wait_for("/health", "the history cannot be written");
    database.run("ROLLBACK");

    program.wait_for("/", "was down for");
    program.wait_for("/health", "live, ready");
    program.restart();
    assert!(program.get("/").contains("was down for"), "the incident was not written later");
    assert_eq!(database.records(&name, "incident").len(), 1);
}

/// Returns the three digits of the HTTP status that an event reports as a site's problem.
fn shown_status(event: &str) -> Option<String> {
    let (_, rest) = event.split_once("<dd>HTTP ")?;
    Some(rest[..3].to_owned())
}

/// Checks the hourly and the daily summary of the site Server, whose values ranged from 2 to 70.
fn assert_summaries_match_checks(database: &mut Database) {
    /// Beyond this number, the oldest checks are gone and their mean cannot be recomputed.
    const STORED_CHECKS: u64 = 90;

    let checks = database.records("Server%", "check");
    let values: Vec<f64> = checks.iter().map(|check| check["value"].as_f64().unwrap()).collect();
    for kind in ["hour", "day"] {
        let summary = &database.records("Server%", kind)[0]["values"];
        assert_eq!([&summary["min"], &summary["max"]], [2.0, 70.0]);
        let count = summary["count"].as_u64().unwrap();
        if count <= STORED_CHECKS {
            let mean = values.iter().sum::<f64>() / values.len() as f64;
            assert!((summary["mean"].as_f64().unwrap() - mean).abs() < 1e-9, "{summary}");
        }
    }
}
