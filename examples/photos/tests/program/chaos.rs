//! Uploads pictures while processes are killed or paused and the disk is full.
//!
//! Each round starts a few uploads, and injects faults while they are being processed. In the end,
//! every upload that was acknowledged must have been converted, to a file with its own content.

use std::time::{Duration, Instant};

use reqwest::StatusCode;
use test_support::{Process, chaos_duration, sleep};
use tokio::task::JoinSet;

use crate::harness::{Program, gray, inspect};

const UPLOADS_PER_ROUND: usize = 4;
/// The faults pause now and then, so that the workers can catch up.
const ROUNDS_PER_CHECK: usize = 30;

/// An upload that was acknowledged.
struct Accepted {
    id: String,
    shade: u8,
}

/// A coordinator, a remote worker, and the pictures that they owe.
pub(crate) struct Chaos {
    pub(crate) program: Program,
    worker: Process,
    start: Instant,
    rounds: usize,
    uploads: JoinSet<Option<Accepted>>,
    accepted: Vec<Accepted>,
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "simulating a full disk needs Linux")]
async fn no_acknowledged_picture_is_lost_despite_kills_and_a_full_disk() {
    let mut chaos = Chaos::start(Program::start("--threads 1"));
    while chaos.has_time_left() {
        chaos.begin_round().await;
        // The faults are chosen independently, so that they also happen together.
        if fastrand::u8(..4) == 0 {
            chaos.program.process().limit_file_size(Some(0));
        }
        if fastrand::u8(..4) == 0 {
            chaos.worker.pause();
            outage().await;
        }
        chaos.kill_some();
        sleep(Duration::from_millis(fastrand::u64(..300))).await;
        chaos.worker.resume();
        chaos.program.process().limit_file_size(None);
        chaos.end_round().await;
    }
    chaos.finish().await;
}

/// Lets a fault last for a while. In a long run, it sometimes outlasts a lease.
pub(crate) async fn outage() {
    let is_long = chaos_duration(0) >= Duration::from_mins(1) && fastrand::u8(..8) == 0;
    sleep(Duration::from_millis(if is_long { 15_000 } else { fastrand::u64(..500) })).await;
}

impl Chaos {
    pub(crate) fn start(program: Program) -> Self {
        Self {
            worker: program.spawn_worker(),
            program,
            start: Instant::now(),
            rounds: 0,
            uploads: JoinSet::new(),
            accepted: Vec::new(),
        }
    }

    /// Even on a slow machine, there are a few rounds and something to check.
    pub(crate) fn has_time_left(&self) -> bool {
        self.rounds < 4 || self.start.elapsed() < chaos_duration(5)
    }

    /// Starts the round's uploads, and returns at a random moment of their processing.
    pub(crate) async fn begin_round(&mut self) {
        for _ in 0..UPLOADS_PER_ROUND {
            let shade = fastrand::u8(..);
            let request = self.program.upload_request(gray(shade));
            self.uploads.spawn(async move {
                let response = request.send().await.ok()?;
                let is_accepted = response.status() == StatusCode::ACCEPTED;
                let id = response.text().await.ok()?.trim().to_owned();
                is_accepted.then_some(Accepted { id, shade })
            });
        }
        // In half of the rounds, the faults come right after an acknowledgment.
        if self.rounds % 4 < 2 {
            self.accepted.extend(self.uploads.join_next().await.unwrap().unwrap());
        }
        let max_delay = fastrand::choice([1, 20, 100]).unwrap();
        sleep(Duration::from_millis(fastrand::u64(..max_delay))).await;
    }

    /// Kills and restarts the coordinator in every other round, and the worker at random.
    pub(crate) fn kill_some(&mut self) {
        if self.rounds.is_multiple_of(2) {
            self.program.restart();
        }
        if fastrand::u8(..3) == 0 {
            self.worker = self.program.spawn_worker();
        }
    }

    pub(crate) async fn end_round(&mut self) {
        while let Some(upload) = self.uploads.join_next().await {
            self.accepted.extend(upload.unwrap());
        }
        self.rounds += 1;
        if self.rounds.is_multiple_of(ROUNDS_PER_CHECK) {
            self.program.wait_for_page("Nothing left to convert").await;
        }
        // This keeps the test's CPU use low.
        sleep(Duration::from_millis(500)).await;
    }

    pub(crate) async fn finish(self) {
        assert!(!self.accepted.is_empty());
        for Accepted { id, shade } in &self.accepted {
            let (_, _, found) = inspect(&self.program.files(id).await[0]);
            assert!(found.abs_diff(*shade) <= 2, "{id} has the content of another picture");
        }
        println!(
            "COUNT photos: {} pictures acknowledged and converted, {} coordinators killed, in {:.0?}",
            self.accepted.len(),
            self.rounds.div_ceil(2),
            self.start.elapsed()
        );
    }
}
