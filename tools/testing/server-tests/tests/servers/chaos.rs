//! Helpers for the chaos tests of the event log, pub-sub and the rate limiter.
//!
//! Processes are killed and paused at random, and the server crashes. `CHAOS_SECONDS=1800` runs
//! each test for half an hour.
//!
//! Each of those processes is this test binary again, running one ignored test. It prints a line
//! for everything that it has done, and the chaos test checks these lines at the end.

use std::time::Duration;

use test_support::{Process, sleep};

pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(20);
/// How long a chaos test may run past its planned end to collect enough results.
pub(crate) const MAX_OVERTIME: Duration = Duration::from_mins(2);

/// Sleeps for a random number of milliseconds below `limit`.
pub(crate) async fn sleep_up_to(limit: Duration) {
    let millis = fastrand::u64(..limit.as_millis() as u64);
    sleep(Duration::from_millis(millis)).await;
}

/// Processes that all run the same ignored test. One that is killed is replaced.
pub(crate) struct Group {
    test: &'static str,
    url: String,
    pub(crate) members: Vec<Member>,
}

pub(crate) struct Member {
    process: Process,
    /// The lines that this process and its predecessors have reported.
    pub(crate) lines: Vec<String>,
}

impl Group {
    pub(crate) fn start(test: &'static str, url: String, size: usize) -> Self {
        let mut members = Vec::new();
        for _ in 0..size {
            let process = Process::start(test, &[("URL", &url)]);
            members.push(Member { process, lines: Vec::new() });
        }
        Self { test, url, members }
    }

    /// Kills, pauses or resumes a random member. The first is never paused, so work continues.
    pub(crate) async fn inject_fault(&mut self) {
        let index = fastrand::usize(..self.members.len());
        let member = &mut self.members[index];

        match fastrand::u32(..4) {
            0 => {
                member.lines.extend(member.process.kill().await);
                // The replacement can continue from the last line of its predecessor.
                let last_line = member.lines.last().map_or("", String::as_str);
                let variables = [("URL", self.url.as_str()), ("LAST_LINE", last_line)];
                member.process = Process::start(self.test, &variables);
            }
            1 if index > 0 => member.process.pause(),
            _ => member.process.resume(),
        }
    }

    pub(crate) fn collect_lines(&mut self) {
        for member in &mut self.members {
            member.lines.extend(member.process.take_lines());
        }
    }

    pub(crate) fn all_lines(&self) -> impl Iterator<Item = &String> {
        self.members.iter().flat_map(|member| &member.lines)
    }

    pub(crate) fn resume_all(&self) {
        for member in &self.members {
            member.process.resume();
        }
    }

    pub(crate) async fn kill_all(&mut self) {
        for member in &mut self.members {
            member.lines.extend(member.process.kill().await);
        }
    }
}
