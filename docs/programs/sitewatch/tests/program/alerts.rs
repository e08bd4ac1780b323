//! Every receiver is alerted when an incident begins and when it ends.
//!
//! Alerts wait in an outbox on disk until their receiver accepts them. These tests check that they
//! arrive, in order, when receivers fail, the program is killed or the disk is full.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use crate::harness::{FULL_DISK, Program, eventually, pause};
use crate::servers::{Receiver, Site, read_request, serve};

/// The metric that shows that the outbox is empty.
const ALL_SENT: &str = "sitewatch_alerts_waiting 0";
/// The program drops a message that is rejected this often. Failures must not count towards that.
const MAX_REJECTIONS: usize = 3;
/// A message has a heading, at most ten alerts, and a line that counts the rest.
const MAX_MESSAGE_LINES: usize = 12;

#[test]
fn alerts_arrive_in_order_after_a_crash_and_although_other_receivers_hang() {
    let site = Site::start();
    let receiver = Receiver::start();
    let hanging = serve(|stream| {
        read_request(&stream);
        pause(200_000);
    });
    let receivers =
        format!("receivers = ['http://{hanging}/1', 'http://{hanging}/2', '{}']\n", receiver.url);
    let mut program = Program::start(&(receivers + &site.config("Shop")));

    receiver.set_status(500);
    site.set_status(503);
    program.wait_for_state(0, "down");
    program.restart();
    site.set_status(200);
    program.wait_for_state(0, "up");
    site.set_status(502);
    program.wait_for_state(0, "down");
    receiver.set_status(200);
    receiver.expect("Shop is down: HTTP 503 Service Unavailable");
    receiver.expect("Shop is back after");
    receiver.expect("Shop is down: HTTP 502");

    program.wait_for("/metrics", "sitewatch_checks_total{result=\"up\",site=\"Shop\"}");
    program.wait_for("/health", "live, ready");
    program.stop("TERM");
    assert!(receiver.accepted.try_recv().is_err(), "an alert was sent twice");
}

#[test]
fn a_rejected_message_does_not_silence_its_receiver() {
    let receiver = Receiver::with(|body, _| if body.contains("HTTP 503") { 422 } else { 200 });
    let (site, program) = start(&receiver);
    site.set_status(503);
    program.wait_for_state(0, "down");
    site.set_status(200);
    receiver.expect("Shop is back");
    site.set_status(502);
    receiver.expect("Shop is down");
    assert!(program.log().contains("dropped an alert"), "{}", program.log());
}

#[test]
fn an_outage_of_the_receiver_drops_nothing_and_late_alerts_say_so() {
    let site = Site::start();
    let receiver = Receiver::start();
    let program = Program::start_with_clock(&(receiver.config() + &site.config("Shop")));
    receiver.set_status(502);
    site.set_status(503);
    program.wait_for_state(0, "down");
    site.set_status(200);
    program.wait_for_state(0, "up");
    program.shift_clock(40 * 24 * 3600);
    let failures = || program.log().matches("cannot send an alert").count();
    let failures_before_jump = failures();
    assert!(eventually(|| failures() > failures_before_jump.max(MAX_REJECTIONS)));

    receiver.set_status(200);
    assert!(receiver.expect("Shop is down").contains("delayed since"));
    receiver.expect("Shop is back");
}

#[test]
fn a_slow_receiver_gets_a_message_once() {
    let requests = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&requests);
    let receiver = Receiver::with(move |_, status| {
        counter.fetch_add(1, SeqCst);
        pause(11_000);
        status
    });
    let site = Site::start();
    site.set_status(503);
    let once = format!("[[site]]\nname = 'Shop'\nurl = '{}'\nfailures = 1", site.url);
    let program = Program::start(&(receiver.config() + &once));
    receiver.expect("Shop is down");
    program.wait_for("/metrics", ALL_SENT);
    assert_eq!(requests.load(SeqCst), 1);
}

#[test]
fn is_back_is_sent_although_a_full_disk_kept_the_incident_out_of_the_history() {
    let receiver = Receiver::start();
    let (site, mut program) = start(&receiver);
    program.stop("TERM");
    // A file size limit allows small new files, but a full disk does not. So check that the space
    // for the outbox was reserved beforehand.
    assert_eq!(count_reserved_outbox_copies(&program), 2);

    begin_incident_on_a_full_disk(&site, &receiver, &mut program);
    program.stop("TERM");
    end_incident_on_a_full_disk(&site, &receiver, &mut program);

    begin_incident_on_a_full_disk(&site, &receiver, &mut program);
    program.kill();
    end_incident_on_a_full_disk(&site, &receiver, &mut program);
}

fn begin_incident_on_a_full_disk(site: &Site, receiver: &Receiver, program: &mut Program) {
    site.set_status(503);
    program.restart_after(FULL_DISK);
    receiver.expect("Shop is down");
    program.wait_for("/health", "the history cannot be written");
    program.wait_for("/metrics", ALL_SENT);
}

fn end_incident_on_a_full_disk(site: &Site, receiver: &Receiver, program: &mut Program) {
    site.set_status(200);
    program.restart_after(FULL_DISK);
    let mut message = receiver.next();
    // An alert is repeated if a kill came before its delivery was saved.
    if message.contains("is down") {
        message = receiver.next();
    }
    assert!(message.contains("Shop is back\""), "{message}");
    program.wait_for("/metrics", ALL_SENT);
    program.stop("TERM");
}

#[test]
fn a_disk_that_takes_no_writes_stops_no_alert() {
    let receiver = Receiver::start();
    let (site, mut program) = start(&receiver);
    program.break_disk(true);
    site.set_status(503);
    receiver.expect("Shop is down");
    site.set_status(200);
    receiver.expect("Shop is back");
    site.set_status(503);
    receiver.expect("Shop is down");
    program.wait_for("/health", "not ready");

    // What could not be saved is saved later.
    program.break_disk(false);
    program.wait_for("/health", "live, ready");
    program.wait_for("/metrics", ALL_SENT);
    program.stop("TERM");
    site.set_status(200);
    program.restart();
    receiver.expect("Shop is back");
}

#[test]
fn a_restart_ends_the_incidents_of_removed_sites_and_rechecks_rare_ones() {
    let site = Site::start();
    let receiver = Receiver::start();
    site.set_status(503);
    let config = receiver.config() + &site.config("Shop");
    let mut program = Program::start(&(config.clone() + &site.config("Old")));
    program.wait_for("/", "2 of 2 sites are down");
    program.wait_for("/metrics", ALL_SENT);
    program.stop("TERM");
    receiver.accepted.try_iter().for_each(drop);

    // Without the history, only the outbox knows that the shop was down.
    fs::remove_file(program.path("sitewatch.db")).unwrap();
    site.set_status(200);
    // This schedule is due only on 29 February.
    program.configure(&(config + "cron = '0 0 29 2 *'"));
    program.restart();
    receiver.expect("Old is no longer monitored");
    receiver.expect("Shop is back");
}

#[test]
fn a_torn_write_of_the_outbox_falls_back_to_the_previous_copy() {
    let receiver = Receiver::start();
    let (site, mut program) = start(&receiver);
    site.set_status(503);
    receiver.expect("Shop is down");
    program.wait_for("/metrics", ALL_SENT);
    program.stop("TERM");

    // The second write, which noted the delivery, went to copy 0.
    let copy = outbox_copy_zero(&program);
    let text = fs::read_to_string(&copy).unwrap();
    // Changing a letter makes the checksum wrong, as a torn write would.
    fs::write(&copy, text.replace("Shop", "Shoq")).unwrap();
    site.set_status(200);
    program.restart();
    receiver.expect("Shop is down");
    receiver.expect("Shop is back");

    program.kill();
    an_unknown_format_is_not_taken_for_a_torn_write(&program);
}

fn an_unknown_format_is_not_taken_for_a_torn_write(program: &Program) {
    // This is format 2, revision 99 and an empty document, with a correct checksum.
    let content = "2 99 {}";
    let line = format!("{:08x} {content}\n", crc32fast::hash(content.as_bytes()));
    fs::write(outbox_copy_zero(program), line).unwrap();
    assert!(program.error_of(&["sites.toml"]).contains("it has format 2"));
}

#[test]
fn two_hundred_sites_behind_one_link_share_their_messages() {
    let site = Site::start();
    let receiver = Receiver::start();
    let mut config = receiver.config() + "group = 3\n";
    for number in 0..200 {
        config += &format!(
            "[[site]]\nname = '{number}'\nurl = '{}'\nevery = 4\nfailures = 1\n",
            site.url
        );
    }
    site.set_status(503);
    let _program = Program::start(&config);

    expect_few_messages(&receiver, "down", 200);
    site.set_status(200);
    expect_few_messages(&receiver, "up", 200);
}

/// Checks that at most ten short messages report the state of all the sites.
fn expect_few_messages(receiver: &Receiver, state: &str, site_count: usize) {
    let mut sites = 0;
    let mut messages = 0;
    while sites < site_count {
        let message: serde_json::Value = receiver.next().parse().unwrap();
        assert_eq!(message["state"], state);
        assert!(
            message["text"].as_str().unwrap().lines().count() <= MAX_MESSAGE_LINES,
            "{message}"
        );
        sites += message["sites"].as_array().unwrap().len();
        messages += 1;
    }
    assert_eq!(sites, site_count);
    assert!(messages <= 10, "{messages} messages");
}

#[test]
fn a_clock_jump_does_not_lengthen_an_outage() {
    let site = Site::start();
    let receiver = Receiver::start();
    let program = Program::start_with_clock(&(receiver.config() + &site.config("Shop")));
    for shift in [26 * 3600, -26 * 3600] {
        site.set_status(503);
        receiver.expect("Shop is down");
        program.wait_for_state(0, "down");
        program.shift_clock(shift);
        site.wait_for_requests(2);
        site.set_status(200);
        // The outage is reported in seconds, and not in hours.
        receiver.expect(" s\"");
        program.wait_for_state(0, "up");
    }
    let page = program.get("/");
    assert_eq!(page.matches(" s<p>").count(), 2, "{page}");
}

#[test]
fn two_programs_in_one_folder_take_no_alerts_from_each_other() {
    let first = Receiver::start();
    let second = Receiver::start();
    let (site, program) = start(&first);
    assert!(program.error_of(&["sites.toml"]).contains("another sitewatch is using it"));

    let mut other = Program::prepare(&(second.config() + &site.config("Mail")));
    fs::copy(other.path("sites.toml"), program.path("sites.toml")).unwrap();
    other.restart_after(&format!("cd {};", program.folder.path().display()));
    first.set_status(500);
    site.set_status(503);
    second.expect("Mail is down");
    first.set_status(200);
    first.expect("Shop is down");
}

#[test]
fn a_test_message_reaches_each_service_in_its_format_and_a_failure_is_named() {
    let receiver = Receiver::start();
    let program = Program::prepare("");
    let send_test = |prefix: &str| {
        program.configure(&format!("title = '<A>'\nreceivers = ['{prefix}{}']", receiver.url));
        let output = program.run(&["--test-alerts", "sites.toml"]);
        assert!(output.status.success(), "{output:?}");
        receiver.next()
    };
    let send_json_test = |prefix: &str| send_test(prefix).parse::<serde_json::Value>().unwrap();

    let text = "This is a test of the alerts of <A>";
    assert_eq!(send_test("ntfy+"), text);
    assert_eq!(send_json_test("slack+")["text"], "This is a test of the alerts of &lt;A&gt;");
    assert_eq!(send_json_test("discord+")["content"], text);
    assert_eq!(send_json_test("")["state"], "test");

    receiver.set_status(404);
    let output = program.run(&["--test-alerts", "sites.toml"]);
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stdout).contains("HTTP 404 Not Found"));
}

/// Starts the program with one site named Shop, and waits until that is up.
fn start(receiver: &Receiver) -> (Site, Program) {
    let site = Site::start();
    let program = Program::start(&(receiver.config() + &site.config("Shop")));
    program.wait_for_state(0, "up");
    (site, program)
}

/// Counts the copies of the outbox that have their disk space allocated already.
fn count_reserved_outbox_copies(program: &Program) -> usize {
    const MIN_RESERVED_BYTES: u64 = 60_000;

    let files = fs::read_dir(&program.folder).unwrap().flatten();
    let copies = files.filter(|file| file.file_name().to_string_lossy().contains(".alerts."));
    copies.filter(|file| file.metadata().unwrap().len() > MIN_RESERVED_BYTES).count()
}

/// Returns the first of the two files that the outbox is written to in turn.
fn outbox_copy_zero(program: &Program) -> PathBuf {
    let mut paths = fs::read_dir(&program.folder).unwrap().map(|file| file.unwrap().path());
    paths.find(|path| path.extension().is_some_and(|extension| extension == "0")).unwrap()
}
