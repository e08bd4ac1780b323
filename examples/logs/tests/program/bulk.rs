//! Tests `_bulk`. A shipper forgets an acknowledged document, so it must be stored by then.

use std::process::Command;

use serde_json::Value;
use test_support::Process;

use crate::harness::{Program, TOKEN, documents, eventually, numbered};
use crate::http;

#[test]
fn a_full_disk_stops_the_program_without_an_acknowledgement() {
    let mut program = Program::start();
    assert_eq!(program.request("POST /_bulk", &documents("order", 0..100)).unwrap().status, 200);
    program.fill_disk();
    assert!(program.request("POST /_bulk", &documents("order", 100..200)).is_err());
    assert!(!program.process().exit_status().success());
    assert!(program.log().contains("cannot store lines"));

    program.restart();
    assert_eq!(program.numbers("order"), (0..100).collect::<Vec<_>>());
}

#[test]
fn a_bad_document_fails_alone() {
    let program = Program::start();
    let body = "{\"index\":{}}\nnot JSON\n{\"index\":{}}\n{\"order\":2}\n";
    let response = program.request("POST /shop/_bulk", body).unwrap();
    let answer: Value = serde_json::from_str(&response.body).unwrap();
    assert_eq!(answer["errors"], true);
    assert_eq!(answer["items"][0]["index"]["status"], 400);
    assert_eq!(answer["items"][1]["index"]["status"], 201);
    assert_eq!(program.text(""), "shop {\"order\":2}\n");
}

#[test]
fn the_filter_finds_text_that_the_shipper_has_escaped() {
    let program = Program::start();
    let document = r#"{"message":"GET \/api\/users level=\"error\"\n\u0041","n":1}"#;
    program.request("POST /_bulk", &format!("{{\"index\":{{}}}}\n{document}\n")).unwrap();
    let expected = r#"bulk {"message":"GET /api/users level="error"\nA","n":1}"#;
    assert_eq!(program.text("/api/users+level=%22error%22").trim_end(), expected);
}

#[test]
fn a_rejected_request_stores_nothing() {
    let program = Program::start();
    let good = documents("order", 0..1);
    for request in ["POST /_bulk", "GET /", "GET /text", "GET /events"] {
        assert_eq!(http::send(&program.address, request, "wrong", &good).unwrap().status, 401);
    }
    for action in [r#"{"delete":{"_id":"1"}}"#, r#"{"index":{}}"#] {
        assert_eq!(program.request("POST /_bulk", &(good.clone() + action)).unwrap().status, 400);
    }
    // Anything that was wrongly queued would be stored before this.
    program.request("POST /_bulk", &documents("order", 1..2)).unwrap();
    assert_eq!(program.numbers("order"), [1]);
}

#[test]
#[ignore = "run by .ci/nightly logs, which installs rsyslog"]
fn rsyslog_loses_nothing_to_a_full_disk() {
    let mut program = Program::start();
    program.write("rsyslog.conf", &rsyslog_config(&program));
    program.write("shipped.log", &numbered("shipped", 0..1_000));
    let mut rsyslog = Command::new("/usr/sbin/rsyslogd");
    rsyslog.args(["-n", "-iNONE", "-f"]).arg(program.path("rsyslog.conf"));
    let _rsyslog = Process::spawn(&mut rsyslog);
    program.assert_each_once("shipped", 1_000);

    // The program stops while rsyslog is waiting for an answer.
    program.fill_disk();
    program.write("shipped.log", &numbered("shipped", 1_000..2_000));
    program.process().exit_status();
    program.restart();
    assert!(eventually(|| {
        let mut numbers = program.numbers("shipped");
        numbers.dedup();
        numbers.into_iter().eq(0..2_000)
    }));
}

/// Configures rsyslog to send `shipped.log` to the program, with the output from the README.
fn rsyslog_config(program: &Program) -> String {
    let readme = include_str!("../../README.md");
    let start = readme.find(r#"module(load="omelasticsearch")"#).unwrap();
    let output = readme[start..].split("```").next().unwrap();
    let output = output.replace("127.0.0.1:8070", &program.address).replace("TOKEN", TOKEN);
    let folder = program.path("").display().to_string();
    format!(
        r#"global(workDirectory="{folder}")
           module(load="imfile")
           input(type="imfile" file="{folder}shipped.log" tag="shop")
           {output}"#
    )
}
