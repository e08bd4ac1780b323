//! Takes sites down and up, while the program is killed, its disk fills up and its clock jumps.
//!
//! The test records every change of state that it causes. The receiver must be told exactly those
//! changes, in order. Delivery is at least once, so an alert may be repeated.

use std::fs::{self, File};
use std::time::Instant;
use std::{env, io};

use test_support::{ClockShift, chaos_duration};

use crate::harness::{Database, Program, eventually, pause};
use crate::servers::{Receiver, Site};

const SITES: usize = 4;
/// The number of consecutive failed checks after which a site counts as down.
const FAILURES: usize = 2;
/// After this many requests, the program has recorded a change of state. Besides the failures, one
/// request may come from a killed process, and a last one shows that the others are recorded.
const REQUESTS_UNTIL_NOTICED: usize = FAILURES + 2;
const HEARTBEAT: &str = "0123456789abcdef";
/// The file that takes up all free space while the disk is full.
const FILLER: &str = "filler";
/// No outage in this test lasts ten minutes, so a longer incident would include a clock jump.
const MAX_INCIDENT_MILLISECONDS: i64 = 600_000;
const HOUR: i64 = 3600;

/// The program with its sites and its receiver, and a record of what has happened to them.
struct Chaos {
    program: Program,
    receiver: Receiver,
    sites: Vec<Subject>,
    restarts: usize,
    full_disks: usize,
    clock_jumps: usize,
    /// The number of alerts that repeated the previous one about their site.
    repetitions: usize,
}

/// A monitored site, with the sequence of its states.
struct Subject {
    server: Site,
    /// The states that it really had.
    expected: Vec<String>,
    /// The states that the receiver was told, without direct repetitions.
    told: Vec<String>,
}

#[test]
#[ignore = "run by .ci/nightly sitewatch"]
fn every_incident_and_its_end_is_reported_in_order_under_chaos() {
    let duration = chaos_duration(60);
    let start = Instant::now();
    let mut chaos = Chaos::start();
    while start.elapsed() < duration {
        let chosen: Vec<usize> = (0..SITES).filter(|_| fastrand::bool()).collect();
        chaos.change(&chosen, 503, "down");
        chaos.change(&chosen, 200, "up");
        if fastrand::u8(..3) == 0 {
            chaos.check_alerts();
        }
    }
    chaos.check_alerts();
    chaos.finish();
}

impl Chaos {
    fn start() -> Self {
        let receiver = Receiver::start();
        let start_site =
            |_| Subject { server: Site::start(), expected: Vec::new(), told: Vec::new() };
        let sites: Vec<Subject> = (0..SITES).map(start_site).collect();
        let mut config = receiver.config() + "group = 0.3\n";
        for (index, site) in sites.iter().enumerate() {
            let url = &site.server.url;
            config += &format!(
                "[[site]]\nname = '{index}'\nurl = '{url}'\nevery = 0.5\nfailures = {FAILURES}\n"
            );
        }
        // This job is never silent for long, so any alert about it is false.
        config += &format!("[[site]]\nname = 'job'\nheartbeat = '{HEARTBEAT}'\nsilence = 600\n");

        let mut program = Program::prepare("");
        let disk = env::var("SMALL_DISK").expect("SMALL_DISK must be a file system to fill up");
        program.folder = tempfile::tempdir_in(disk).unwrap();
        program.configure(&config);
        program.clock = Some(ClockShift::new(0));
        program.restart();
        Self {
            program,
            receiver,
            sites,
            restarts: 0,
            full_disks: 0,
            clock_jumps: 0,
            repetitions: 0,
        }
    }

    /// Makes some sites answer with an HTTP status, which the program must report as `state`.
    fn change(&mut self, chosen: &[usize], status: u16, state: &str) {
        for &index in chosen {
            let site = &mut self.sites[index];
            site.server.set_status(status);
            site.expected.push(state.to_owned());
        }
        for _ in 0..fastrand::u8(1..4) {
            pause(fastrand::u64(..1_200));
            self.inject_fault();
        }
        self.wait_until_noticed();
        self.program.request("POST", &format!("/heartbeat/{HEARTBEAT}"));
    }

    fn wait_until_noticed(&self) {
        let requests = || self.sites.iter().map(|site| site.server.requests());
        let targets: Vec<usize> = requests().map(|count| count + REQUESTS_UNTIL_NOTICED).collect();
        let reached = || requests().zip(&targets).all(|(count, target)| count >= *target);
        assert!(eventually(reached), "the checks have stopped:\n{}", self.program.log());
    }

    fn inject_fault(&mut self) {
        match fastrand::u8(..10) {
            0..3 => {
                self.program.restart();
                self.restarts += 1;
            }
            3 => {
                self.program.stop("TERM");
                self.program.restart();
                self.restarts += 1;
            }
            4..6 => self.fill_or_free_disk(),
            6..8 => {
                self.program.shift_clock(fastrand::i64(-400..400) * 3 * HOUR);
                self.clock_jumps += 1;
            }
            _ => self.receiver.set_status(if fastrand::bool() { 200 } else { 500 }),
        }
    }

    fn fill_or_free_disk(&mut self) {
        let path = self.program.path(FILLER);
        let was_full = fs::remove_file(&path).is_ok();
        if !was_full {
            let mut filler = File::create(&path).unwrap();
            let error = io::copy(&mut io::repeat(0), &mut filler).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::StorageFull);
            self.full_disks += 1;
        }
    }

    /// Lets all waiting alerts through, and compares them with the changes that really happened.
    fn check_alerts(&mut self) {
        self.receiver.set_status(200);
        self.program.wait_for("/metrics", "sitewatch_alerts_waiting 0");
        for message in self.receiver.accepted.try_iter() {
            let message: serde_json::Value = message.parse().unwrap();
            let state = message["state"].as_str().unwrap().to_owned();
            for site in message["sites"].as_array().unwrap() {
                let index: usize = site.as_str().unwrap().parse().expect("a false alarm");
                let told = &mut self.sites[index].told;
                if told.last() == Some(&state) {
                    self.repetitions += 1;
                } else {
                    told.push(state.clone());
                }
            }
        }
        for (index, site) in self.sites.iter().enumerate() {
            assert_eq!(site.told, site.expected, "site {index}:\n{}", self.program.log());
        }
    }

    /// Checks that the program recovers and that its history is intact, and prints the totals.
    fn finish(&mut self) {
        let _ = fs::remove_file(self.program.path(FILLER));
        self.program.wait_for("/health", "live, ready");
        self.program.wait_for("/", "All sites are up");
        self.program.stop("TERM");

        let mut database = Database::open(&self.program.store_url());
        assert_eq!(database.run("PRAGMA integrity_check"), ["ok"]);
        for incident in database.records("%", "incident") {
            let duration = incident["duration"].as_i64().unwrap();
            assert!(duration < MAX_INCIDENT_MILLISECONDS, "{incident}");
        }

        let log = self.program.log();
        assert!(!log.contains("panicked"), "{log}");
        // The disk may be freed before the next write, so only several full disks must cause a failure.
        let has_failed_to_write = log.contains("cannot write the history");
        assert!(has_failed_to_write || self.full_disks < 5, "the disk was never really full");

        let alerts: usize = self.sites.iter().map(|site| site.expected.len()).sum();
        println!(
            "COUNT sitewatch: {alerts} alerts in order ({} repeated), across {} restarts, {} full \
             disks and {} clock jumps",
            self.repetitions, self.restarts, self.full_disks, self.clock_jumps
        );
    }
}
