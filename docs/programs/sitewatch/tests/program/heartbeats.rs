//! Tests heartbeats: a job calls the program regularly, and is down if it is silent for too long.
//!
//! The `value` of a stored check is the number of seconds since the last heartbeat.

use serde_json::Value;

use crate::harness::{Database, Program, eventually, pause};
use crate::servers::Receiver;

const PATH: &str = "/heartbeat/0123456789abcdef";

#[test]
fn silence_raises_the_alarm_and_only_the_secret_ends_it() {
    let receiver = Receiver::start();
    let program = Program::start(&(receiver.config() + &config(1)));
    receiver.expect("Backup is down: no heartbeat for 1 s");
    program.wait_for_state(0, "down");
    assert!(program.request("POST", "/heartbeat/0123456789abcdeX").contains("404 Not Found"));
    assert!(program.get(PATH).contains("405 Method Not Allowed"));
    assert!(program.get("/").contains("Backup is down"));

    program.request("POST", PATH);
    receiver.expect("Backup is back");
    receiver.expect("Backup is down");
}

#[test]
fn restarts_do_not_postpone_the_alarm() {
    let mut program = Program::start(&config(1_000));
    program.wait_for_state(0, "up");
    program.stop("TERM");
    // The stored checks now say that only half a second of the allowed silence is left.
    Database::open(&program.store_url()).run(
        "UPDATE sitewatch_history SET record = json_set(record, '$.check.value', 999.5)
         WHERE record LIKE '{\"check%'",
    );
    program.restart();
    program.wait_for_state(0, "down");
}

#[test]
fn a_heartbeat_is_acknowledged_only_when_it_is_stored() {
    let mut program = Program::start(&config(1_000));
    wait_for_check(&program, |check| silence(check) > 0.5);
    program.break_disk(true);
    assert!(program.request("POST", PATH).contains("503 Service Unavailable"));

    program.break_disk(false);
    assert!(eventually(|| program.request("POST", PATH).contains("200 OK")));
    program.kill();
    let checks = stored_checks(&program);
    // Only a heartbeat has no silence. The refused one was written late, before the other.
    let heartbeats = checks.iter().filter(|check| check["value"] == 0.0).count();
    assert!(heartbeats >= 2, "{checks:?}");
}

#[test]
fn a_pause_of_the_program_is_not_blamed_on_the_job() {
    let program = Program::start(&config(8));
    program.request("POST", PATH);
    program.process().pause();
    pause(8_500);
    let resumed = test_support::unix_time().as_millis() as i64;
    program.process().resume();
    wait_for_check(&program, |check| time(check) >= resumed + 500);

    let mut checks = stored_checks(&program);
    checks.retain(|check| time(check) >= resumed);
    let first = checks.iter().min_by_key(|check| number(check)).unwrap();
    assert!(first["problem"].is_null(), "{first}");
    assert!(silence(first) < 8.0, "{first}");
}

/// Returns the configuration of a job that may be silent for this many seconds.
fn config(seconds: u32) -> String {
    format!(
        "[[site]]\nname = 'Backup'\nheartbeat = '0123456789abcdef'\nsilence = {seconds}\nevery = 0.2"
    )
}

fn stored_checks(program: &Program) -> Vec<Value> {
    Database::open(&program.store_url()).records("Backup%", "check")
}

/// Waits until the latest stored check meets a condition.
#[track_caller]
fn wait_for_check(program: &Program, condition: impl Fn(&Value) -> bool) {
    let latest = || stored_checks(program).into_iter().max_by_key(number);
    assert!(eventually(|| latest().is_some_and(|check| condition(&check))));
}

fn number(check: &Value) -> i64 {
    check["number"].as_i64().unwrap()
}

/// Returns the time of a check, in milliseconds since 1970.
fn time(check: &Value) -> i64 {
    check["at"].as_i64().unwrap()
}

fn silence(check: &Value) -> f64 {
    check["value"].as_f64().unwrap()
}
