//! Syslog, the journal, containers, and files with odd contents.

use std::fs::{self, Permissions};
use std::io::Write as _;
use std::net::{TcpStream, UdpSocket};
use std::os::unix::fs::PermissionsExt as _;

use crate::harness::{Program, eventually, gzip, numbered};

/// A message with a Java stack trace, whose lines must be stored as one entry.
const TRACE: [&str; 3] =
    ["cannot send", "java.io.IOException: reset", "\tat shop.Mail.send(Mail.java:42)"];

#[test]
fn the_first_start_skips_most_of_what_is_already_there() {
    let mut program = Program::prepare("");
    program.write("in/app.log.1", numbered("archived", 0..10));
    gzip(&program.path("in/app.log.1"));
    program.write("in/app.log", numbered("app", 0..20_000));
    program.restart();
    program.wait_for("app", "app 19999 ");
    program.restart();

    // With no lines to expect, this only waits until the program has read all that it will read.
    program.assert_each_once("nothing", 0);
    // The last 64 kB of the file are read, and a line has 18 bytes.
    assert!((3000..4000).contains(&program.numbers("app").len()));
    assert_eq!(program.search("archived"), "");
}

#[test]
fn binary_files_are_skipped_with_a_note_and_long_lines_are_split() {
    const PNG_HEADER: &[u8] = b"\x89PNG\r\n\x1a\n\0\0\0\r";
    let program = Program::start();
    let noise = noise(100_000);
    program.write("in/picture", [PNG_HEADER, &noise[..]].concat());
    program.write("in/long.log", format!("{}\nlong ends\n", "word ".repeat(100_000)));
    // Without zero bytes, the same noise counts as text.
    let garbage: Vec<u8> = noise.iter().map(|byte| *byte.max(&1)).collect();
    program.write("in/garbage.log", [&garbage[..], b"\nall is well\n"].concat());

    program.wait_for("garbage.log well", "all is well");
    program.wait_for("long ends", "long ends");
    let words = program.search("word").matches("word").count();
    // Each split may cut a word in two.
    assert!((99_990..=100_000).contains(&words), "only {words} words of the long line");
    program.wait_for("from=logs", "picture is skipped");
    assert_eq!(program.search("picture -from=logs"), "");
}

#[test]
fn zero_bytes_do_not_hide_a_text_file() {
    let program = Program::start();
    program.write("in/leading.log", "\0first of leading\n");
    program.write("in/hole.log", "before\n\0\0\0\0after the hole\n");
    program.wait_for("leading", "first of leading");
    program.wait_for("hole", "hole.log after the hole");
}

#[test]
fn a_missing_file_is_reported_and_read_when_it_appears() {
    let program = Program::start();
    program.wait_for("from=logs", "alone.log cannot be read: No such file");
    assert!(program.get("/").contains("1 missing"));
    program.write("alone.log", "here I am\n");
    program.wait_for("here", "here I am");
}

#[test]
fn lost_packets_are_counted() {
    const SENT: usize = 3_000;
    let program = Program::start();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    program.process().pause();
    for number in 0..SENT {
        let packet = format!("<14>Dec 21 17:57:46 db2 cron: packet {number} {}", "x".repeat(500));
        socket.send_to(packet.as_bytes(), &program.syslog).unwrap();
    }
    program.process().resume();
    let reports = program.wait_for("from=logs lost", "were lost");
    let lost: usize = reports.lines().map(lost_packets).sum();
    assert!(eventually(|| program.numbers("packet").len() + lost == SENT));
}

#[test]
fn syslog_joins_a_stack_trace_that_is_mixed_with_other_lines() {
    let program = Program::start();
    let mut packets = String::new();
    for line in TRACE {
        packets += &format!("<14>Dec 21 17:57:46 web1 shop[7]: {}\n", line.replace('\t', "#011"));
        packets += "<11>1 2025-12-21T17:57:46Z db1 postgres 7 - - over TCP\n";
    }
    TcpStream::connect(&program.syslog).unwrap().write_all(packets.as_bytes()).unwrap();
    program
        .wait_for("app=shop", &format!("error host=web1 app=shop shop[7]: {}\n", TRACE.join("\n")));
    program.wait_for("host=db1", "2025-12-21T17:57:46.000Z error host=db1 app=postgres over TCP");

    the_same_port_receives_udp(&program);
}

fn the_same_port_receives_udp(program: &Program) {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.send_to(b"<14>Dec 21 17:57:46 db2 cron[9]: over UDP", &program.syslog).unwrap();
    program.wait_for("app=cron", "info host=db2 app=cron cron[9]: over UDP");
}

#[test]
fn syslog_without_a_timestamp_keeps_all_its_words() {
    let program = Program::start();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let texts = ["Payment failed for user 7", "1 item is left", r#"{"ts": 1766339866, "id": 7}"#];
    for (number, text) in texts.into_iter().enumerate() {
        // This is what Python's `SysLogHandler` sends.
        socket.send_to(format!("<11>{text} #{number}\0").as_bytes(), &program.syslog).unwrap();
        let result = program.wait_for("level=error", &format!("#{number}"));
        assert!(result.contains(&format!("error from=syslog {text}")), "{result}");
    }
}

#[test]
fn syslog_with_a_nil_timestamp_keeps_its_fields() {
    let program = Program::start();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    socket.send_to(b"<14>1 - db1 postgres 7 - - no clock", &program.syslog).unwrap();
    let result = program.wait_for("clock", "no clock");
    assert!(result.contains("info host=db1 app=postgres no clock"), "{result}");
}

#[test]
fn the_journal_resumes_after_a_kill_and_joins_stack_traces() {
    // This script replaces journalctl, which needs a running systemd.
    const SCRIPT: &str =
        "#!/bin/sh\necho \"$@\" >>arguments\nexec tail -n 3 -f --pid=$PPID journal\n";
    const USE_SCRIPT: &str = "export PATH=$PWD:$PATH;";
    let mut program = Program::prepare("journal = true");
    program.write("journalctl", SCRIPT);
    fs::set_permissions(program.path("journalctl"), Permissions::from_mode(0o755)).unwrap();
    for (micros, line) in (1_766_339_866_123_454..).zip(TRACE) {
        program.write("journal", journal_record(micros, &line.into()));
    }
    program.restart_after(USE_SCRIPT);
    let expected =
        format!("2025-12-21T17:57:46.123Z error host=db1 app=my-shop {}\n", TRACE.join("\n"));
    program.wait_for("my-shop", &expected);

    // Like `journalctl --since`, the script now repeats the last stored message before a new one.
    program.kill();
    fs::remove_file(program.path("journal")).unwrap();
    program.write("journal", journal_record(1_766_339_866_123_456, &TRACE[2].into()));
    program.write("journal", journal_record(1_766_339_866_123_457, &b"ouch".to_vec().into()));
    program.restart_after(USE_SCRIPT);
    let result = program.wait_for("my-shop", "app=my-shop ouch");
    assert_eq!(result.matches("Mail.java").count(), 1);
    let arguments = fs::read_to_string(program.path("arguments")).unwrap();
    assert!(arguments.contains("--since=@1766339866.123456"));
}

#[test]
fn container_logs_are_unwrapped() {
    let program = Program::start();
    fs::create_dir_all(program.path("in/shop_web-1_0b5c/app")).unwrap();
    let lines = "2025-12-21T17:57:47.123Z stderr P ERROR cannot\n\
                 2025-12-21T17:57:47.124Z stderr F  send\n\
                 2025-12-21T17:57:47.125Z stderr F java.io.IOException: reset\n\
                 2025-12-21T17:57:47.125Z stderr F \tat shop.Mail.send(Mail.java:42)\n";
    program.write("in/shop_web-1_0b5c/app/0.log", lines);
    let head = "2025-12-21T17:57:47.123Z error namespace=shop pod=web-1 container=app ERROR";
    program.wait_for("pod=web-1 mail.java", &format!("{head} {}\n", TRACE.join("\n")));
}

#[test]
fn restarted_containers_and_new_pods_are_read() {
    let program = Program::start();
    for file in
        ["shop_web-1_0b5c/app/0.log", "shop_web-1_0b5c/app/1.log", "shop_web-2_77e1/app/0.log"]
    {
        let path = format!("in/{file}");
        fs::create_dir_all(program.path(&path).parent().unwrap()).unwrap();
        program.write(&path, format!("2025-12-21T17:57:47.123Z stdout F writing to {file}\n"));
        program.wait_for("namespace=shop", &format!("writing to {file}"));
    }
}

#[test]
fn only_the_file_names_of_the_kubelet_are_container_logs() {
    let program = Program::start();
    fs::create_dir_all(program.path("in/my_web_app/logs")).unwrap();
    program.write("in/my_web_app/logs/error.log", "an ordinary line\n");
    let result = program.wait_for("ordinary", "an ordinary line");
    assert!(result.contains("my_web_app/logs/error.log an ordinary line"), "{result}");

    fs::create_dir_all(program.path("in/shop_web-1_0b5c/app")).unwrap();
    let rotated = "in/shop_web-1_0b5c/app/10.log.20240101-120000";
    program.process().pause();
    program.write(rotated, "a compressed line\n");
    gzip(&program.path(rotated));
    program.process().resume();
    program.wait_for("compressed", "namespace=shop pod=web-1 container=app a compressed line");
}

/// Returns the number in a report such as `.. from=logs 12 syslog packets arrived too fast`.
fn lost_packets(report: &str) -> usize {
    let (before, _) = report.split_once(" syslog packets").unwrap();
    let (_, count) = before.rsplit_once(' ').unwrap();
    count.parse().unwrap()
}

/// Returns bytes that look random, but are the same in every run.
fn noise(length: u32) -> Vec<u8> {
    const KNUTH_HASH_MULTIPLIER: u32 = 2_654_435_761;
    (0..length).map(|index| (index.wrapping_mul(KNUTH_HASH_MULTIPLIER) >> 13) as u8).collect()
}

/// Returns a line of `journalctl --output=json`. The message is a string or an array of bytes.
fn journal_record(micros: u64, message: &serde_json::Value) -> String {
    let fields = serde_json::json!({
        "__REALTIME_TIMESTAMP": micros.to_string(),
        "PRIORITY": "6",
        "_HOSTNAME": "db1",
        "SYSLOG_IDENTIFIER": "my shop",
        "MESSAGE": message,
    });
    format!("{fields}\n")
}
