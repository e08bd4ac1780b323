//! Tests Elasticsearch's `_bulk` API, through which log shippers send lines.
//!
//! A shipper forgets a document once it is acknowledged, so the program must not acknowledge
//! anything before it is on disk.

use std::process::Command;
use std::thread;

use serde_json::{Value, json};
use test_support::Process;

use crate::harness::{AUTHORIZED, Program, TOKEN, documents, numbered, pause, post};

const MAX_BODY_SIZE: usize = 10 << 20;
const MAX_DOCUMENTS: usize = 20_000;

#[test]
fn a_bad_document_fails_alone() {
    let program = Program::start();
    let too_long = json!({ "message": "order ".repeat(11_000) }).to_string();
    let actions_and_documents = [
        [r#"{"index":{}}"#, r#"{"@timestamp":"2025-12-21T17:57:46Z","level":"warn","order":1}"#],
        [r#"{"index":{}}"#, "order 2"],
        [r#"{"index":{}}"#, &too_long],
        [r#"{"index":{"_index":"a host=db1"}}"#, r#"{"order":4}"#],
        [r#"{"create":{"_index":"mail"}}"#, r#"{"order":5}"#],
    ];
    let body = actions_and_documents.as_flattened().join("\n");
    let response = post(&program.address, "/shop/_bulk", AUTHORIZED, &body).unwrap();

    assert_eq!(response.body["errors"], true);
    assert_eq!(statuses(&response.body), [201, 400, 400, 400, 201]);
    assert_eq!(program.search("order").lines().count(), 2);
    assert!(program.search("index=shop").contains("2025-12-21T17:57:46.000Z warn index=shop {"));
    assert!(program.search("index=mail").contains(r#"{"order":5}"#));
}

#[test]
fn a_rejected_request_stores_nothing() {
    let program = Program::start();
    let good = documents("order", 0..1);
    let mut too_large = good.clone();
    too_large += &" ".repeat(MAX_BODY_SIZE + 1 - good.len());
    let document_count = MAX_DOCUMENTS + 1;
    let too_many = documents("order", 0..document_count);
    let compressed = format!("{AUTHORIZED}\r\nContent-Encoding: gzip");
    let requests = [
        ("Authorization: Bearer wrong", good.clone(), 401),
        (&compressed, good.clone(), 415),
        (AUTHORIZED, too_large, 413),
        (AUTHORIZED, too_many, 400),
        (AUTHORIZED, good.clone() + r#"{"delete":{"_id":"1"}}"#, 400),
        (AUTHORIZED, good + r#"{"index":{}}"#, 400),
    ];
    for (headers, body, status) in requests {
        assert_eq!(post(&program.address, "/_bulk", headers, &body).unwrap().status, status);
    }

    // Anything that was wrongly queued would be stored before this.
    post(&program.address, "/_bulk", AUTHORIZED, &documents("last", 0..1)).unwrap();
    assert_eq!(program.numbers("last"), [0]);
    assert_eq!(program.search("order"), "");
}

#[test]
fn the_largest_request_fits_into_the_store() {
    let mut program = Program::start();
    let path = format!("/{}/_bulk", "i".repeat(255));
    let body = documents(&format!("{} order", "x".repeat(470)), 0..MAX_DOCUMENTS);
    let response = post(&program.address, &path, AUTHORIZED, &body).unwrap();
    assert_eq!(response.body["errors"], false);

    program.restart();
    assert!(program.search("\"order 19999\"").contains("order 19999 "));
}

#[test]
fn a_request_is_answered_only_when_it_is_stored() {
    let mut program = Program::start();
    program.wait_for("from=logs", "alone.log cannot be read");
    program.fill_disk(1);
    let address = program.address.clone();
    let request = thread::spawn(move || {
        post(&address, "/_bulk", AUTHORIZED, &documents("order", 0..100)).unwrap()
    });
    program.wait_until_not_ready();
    pause(200);
    assert!(!request.is_finished());

    program.free_disk();
    assert_eq!(statuses(&request.join().unwrap().body), [201; 100]);
    program.restart();
    assert_eq!(program.numbers("order").len(), 100);
}

#[test]
fn stopping_with_a_full_disk_acknowledges_nothing() {
    let mut program = Program::start();
    program.wait_for("from=logs", "alone.log cannot be read");
    program.fill_disk(1);
    let address = program.address.clone();
    let request =
        thread::spawn(move || post(&address, "/_bulk", AUTHORIZED, &documents("order", 0..1)));
    program.wait_until_not_ready();

    assert!(program.terminate().success());
    assert!(request.join().unwrap().is_err());
}

#[test]
#[ignore = "run by .ci/nightly logs, which installs rsyslog"]
fn rsyslog_loses_nothing_to_a_kill_and_a_full_disk() {
    let mut program = Program::start();
    program.write("rsyslog.conf", rsyslog_config(&program));
    program.write("shipped.log", numbered("shipped", 0..1_000));
    let mut rsyslog = Command::new("/usr/sbin/rsyslogd");
    rsyslog.args(["-n", "-iNONE", "-f"]).arg(program.path("rsyslog.conf"));
    let _rsyslog = Process::spawn(&mut rsyslog);
    program.wait_for("index=syslog-web1 level=error", "shipped 999 ");

    // The program is killed while rsyslog is waiting for an answer.
    program.fill_disk(1);
    program.write("shipped.log", numbered("shipped", 1_000..2_000));
    program.wait_until_not_ready();
    program.kill();
    program.write("shipped.log", numbered("shipped", 2_000..3_000));
    pause(2_000);

    program.restart();
    program.wait_for("shipped", "shipped 2999 ");
    program.assert_each_at_least_once("shipped", 3_000);
}

/// Configures rsyslog to send `shipped.log` to the program, with the output from the README.
fn rsyslog_config(program: &Program) -> String {
    let readme = include_str!("../../README.md").split("```text").nth(1).unwrap();
    let output = readme.split("```").next().unwrap();
    let output = output.replace("127.0.0.1:8070", &program.address).replace("TOKEN", TOKEN);
    let folder = program.path("").display().to_string();
    format!(
        r#"global(workDirectory="{folder}")
           module(load="imfile")
           input(type="imfile" file="{folder}shipped.log" tag="shop" severity="err")
           {output}"#
    )
}

/// Returns the status of each document in the response to a `_bulk` request.
fn statuses(response: &Value) -> Vec<&Value> {
    let items = response["items"].as_array().unwrap().iter();
    items.map(|item| &item.get("index").unwrap_or(&item["create"])["status"]).collect()
}
