//! Uploads and removes pictures while processes are killed and the disk fills up.
//!
//! Each round sends a few requests, and injects a fault while they are being processed. The
//! test records which requests were acknowledged. In the end, every acknowledged upload must have
//! all its files, and every acknowledged removal must have left none.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{env, io};

use reqwest::{Method, RequestBuilder, StatusCode};
use test_support::{Process, chaos_duration, sleep};
use tokio::task::JoinHandle;

use crate::harness::{Program, linked_files};
use crate::samples::{hash, noise};

const UPLOADS_PER_ROUND: usize = 3;
/// The pictures are tiny, so they get one size in three formats.
const FILES_PER_PICTURE: usize = 3;
/// A restart repairs a picture that has lost its job, so the test must also check in between.
const ROUNDS_PER_CHECK: usize = 20;
/// The file that takes up all free space while the disk is full.
const BALLAST: &str = "ballast";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    KillCoordinator,
    KillWorker,
    PauseWorker,
    FullDisk,
    KillOnFullDisk,
}

/// The state that a picture must end up in, given what the program has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Expected {
    Present,
    Absent,
    /// The last request for it has failed, so it may or may not have had an effect.
    Either,
}

/// An upload or a removal that is in flight.
struct Request {
    hash: String,
    if_successful: Expected,
    is_successful: JoinHandle<bool>,
}

/// The program, an extra worker, and a model of the pictures that the program should have.
pub(crate) struct Chaos {
    pub(crate) program: Program,
    worker: Process,
    /// How long to keep going. This is zero except in a long run, which sets `CHAOS_SECONDS`.
    duration: Duration,
    start: Instant,
    rounds: usize,
    /// The expected state of each picture, by its hash.
    pictures: BTreeMap<String, Expected>,
    /// The pictures that were complete at the last check.
    removable: Vec<String>,
    requests: Vec<Request>,
}

#[tokio::test]
async fn no_accepted_picture_is_lost_despite_kills_and_a_full_disk() {
    use Fault::{FullDisk, KillCoordinator, KillOnFullDisk, KillWorker, PauseWorker};

    let parent = small_disk().unwrap_or_else(env::temp_dir);
    let mut chaos = Chaos::start(Program::prepare_in(&parent, 1, ""));
    let mut faults = [KillCoordinator, KillOnFullDisk, KillWorker, PauseWorker, FullDisk];
    let mut counts = BTreeMap::<Fault, usize>::new();
    // Every fault is injected at least once.
    while counts.is_empty() || chaos.has_time_left() {
        for fault in faults {
            chaos.begin_round().await;
            chaos.inject(fault).await;
            chaos.end_round().await;
            *counts.entry(fault).or_default() += 1;
        }
        fastrand::shuffle(&mut faults);
    }
    chaos.finish(&format!("{counts:?}")).await;
}

/// `SMALL_DISK` names a file system that the test may really fill.
fn small_disk() -> Option<PathBuf> {
    env::var_os("SMALL_DISK").map(PathBuf::from)
}

async fn assert_linked_files_exist(program: &Program, hash: &str) {
    let details = program.text(&format!("?picture={hash}")).await;
    for name in linked_files(&details) {
        let file = program.get(&format!("files/{name}")).await;
        assert_eq!(file.status(), StatusCode::OK, "a tag refers to the missing {name}");
    }
}

impl Chaos {
    pub(crate) fn start(mut program: Program) -> Self {
        program.restart();
        Self {
            worker: program.spawn_worker(),
            program,
            duration: chaos_duration(0),
            start: Instant::now(),
            rounds: 0,
            pictures: BTreeMap::new(),
            removable: Vec::new(),
            requests: Vec::new(),
        }
    }

    pub(crate) fn has_time_left(&self) -> bool {
        self.start.elapsed() < self.duration
    }

    /// Sends the round's requests, and returns at a random moment of their processing.
    pub(crate) async fn begin_round(&mut self) {
        for _ in 0..UPLOADS_PER_ROUND {
            let picture = noise();
            self.send(hash(&picture), Expected::Present, self.program.upload_request(picture));
        }
        if let Some(hash) = self.removable.pop() {
            let removal = self.program.request(Method::POST, &format!("remove/{hash}"));
            self.send(hash, Expected::Absent, removal);
        }
        let max_delay = fastrand::choice([20, 100, 500]).unwrap();
        sleep(Duration::from_millis(fastrand::u64(..max_delay))).await;
    }

    pub(crate) async fn inject(&mut self, fault: Fault) {
        match fault {
            Fault::KillCoordinator => self.program.restart(),
            // Replacing the old process kills it.
            Fault::KillWorker => self.worker = self.program.spawn_worker(),
            Fault::PauseWorker => {
                self.worker.pause();
                self.outage().await;
                self.worker.resume();
            }
            Fault::FullDisk => {
                self.fill_disk();
                self.outage().await;
                self.free_disk();
            }
            Fault::KillOnFullDisk => {
                self.fill_disk();
                self.outage().await;
                self.program.kill();
                let _ = fs::remove_file(self.program.path(BALLAST));
                self.program.restart();
            }
        }
    }

    /// Lets a fault last for a while. In a long run, it sometimes outlasts a lease.
    pub(crate) async fn outage(&self) {
        let is_long = self.is_long_run() && fastrand::u8(..8) == 0;
        let milliseconds = if is_long { 20_000 } else { fastrand::u64(..1_000) };
        sleep(Duration::from_millis(milliseconds)).await;
    }

    /// Records what was acknowledged, and checks that no tag refers to a missing file.
    pub(crate) async fn end_round(&mut self) {
        for request in self.requests.drain(..) {
            let is_successful = request.is_successful.await.unwrap();
            let expected = if is_successful { request.if_successful } else { Expected::Either };
            assert_linked_files_exist(&self.program, &request.hash).await;
            self.pictures.insert(request.hash, expected);
        }

        self.rounds += 1;
        if self.rounds.is_multiple_of(ROUNDS_PER_CHECK) {
            self.wait_until_idle().await;
        }
        // A long run is paced, so that it needs little CPU time.
        if self.is_long_run() {
            sleep(Duration::from_secs(3)).await;
        }
    }

    /// Checks every picture, and that the output has exactly their files.
    pub(crate) async fn finish(mut self, faults: &str) {
        self.wait_until_idle().await;
        let mut linked = BTreeSet::new();
        for (hash, &expected) in &self.pictures {
            let details = self.program.get(&format!("?picture={hash}")).await;
            if details.status() == StatusCode::NOT_FOUND {
                assert_ne!(expected, Expected::Present, "{hash} was lost");
                continue;
            }
            assert_ne!(expected, Expected::Absent, "{hash} was not removed");
            let files = linked_files(&details.text().await.unwrap());
            assert_eq!(files.len(), FILES_PER_PICTURE, "{hash} is incomplete");
            linked.extend(files);
        }
        assert_eq!(self.program.files().await, linked);

        let count = |kind| self.pictures.values().filter(|expected| **expected == kind).count();
        println!(
            "COUNT photos: {} pictures kept, {} removed, {} unacknowledged, in {:.0?} of {faults}",
            count(Expected::Present),
            count(Expected::Absent),
            count(Expected::Either),
            self.start.elapsed()
        );
    }

    fn is_long_run(&self) -> bool {
        !self.duration.is_zero()
    }

    /// Sends a request in the background. `end_round` collects the result.
    fn send(&mut self, hash: String, if_successful: Expected, request: RequestBuilder) {
        let is_successful = tokio::spawn(async move {
            request.send().await.is_ok_and(|response| response.status().is_success())
        });
        self.requests.push(Request { hash, if_successful, is_successful });
    }

    /// Waits until every picture is converted, and makes those pictures candidates for removal.
    async fn wait_until_idle(&mut self) {
        let deadline = Instant::now() + Duration::from_mins(3);
        loop {
            let page = self.program.text("").await;
            assert!(!page.contains(" failed</p>"), "a good picture has failed: {page}");
            if page.contains(" converted</h1>") || page.contains("Add your pictures") {
                break;
            }
            assert!(Instant::now() < deadline, "a picture is stuck: {page}");
            sleep(Duration::from_secs(1)).await;
        }
        self.program.wait_for("health", "live, ready").await;

        let present = self.pictures.iter().filter(|(_, expected)| **expected == Expected::Present);
        self.removable = present.map(|(hash, _)| hash.clone()).collect();
        fastrand::shuffle(&mut self.removable);
    }

    /// Really fills the disk, or simulates that with a file size limit of zero.
    ///
    /// A full disk still lets SQLite reuse its log file. The limit fails those writes too.
    fn fill_disk(&mut self) {
        if small_disk().is_some() && fastrand::bool() {
            let mut ballast = File::create(self.program.path(BALLAST)).unwrap();
            io::copy(&mut io::repeat(0), &mut ballast).unwrap_err();
        } else {
            self.program.limit_file_size("0");
        }
    }

    fn free_disk(&mut self) {
        let _ = fs::remove_file(self.program.path(BALLAST));
        self.program.limit_file_size("unlimited");
    }
}
