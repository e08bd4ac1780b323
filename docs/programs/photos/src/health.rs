//! The check behind `/health`, which tests the disk, the database and the output.

use std::io::Write as _;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use tokio::sync::Mutex;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::coordinator::Coordinator;

/// A disk counts as full if it has no space for a large photo.
const MIN_FREE_MEGABYTES: usize = 10;
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// Anyone may ask for the health, so concurrent and repeated requests share one check.
const MAX_AGE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Health {
    last_check: Mutex<Option<Check>>,
}

struct Check {
    finished_at: Instant,
    problem: Option<&'static str>,
}

impl Health {
    /// Returns the reason why pictures cannot be accepted or converted, if there is one.
    pub(crate) async fn problem(&self, coordinator: &Coordinator) -> Option<&'static str> {
        let mut last_check = self.last_check.lock().await;
        if let Some(check) = last_check.as_ref()
            && check.finished_at.elapsed() < MAX_AGE
        {
            return check.problem;
        }
        let problem = timeout(CHECK_TIMEOUT, find_problem(coordinator)).await;
        let problem = problem.unwrap_or(Some("the disk or the output does not respond"));
        *last_check = Some(Check { finished_at: Instant::now(), problem });
        problem
    }
}

/// Writes a temporary file. Unlike asking for the free space, this also finds a quota or a
/// read-only disk.
pub(crate) async fn check_free_space(folder: &Path) -> Result<()> {
    let folder = folder.to_owned();
    let write = spawn_blocking(move || {
        let mut file = tempfile::tempfile_in(folder)?;
        let megabyte = vec![1; 1 << 20];
        for _ in 0..MIN_FREE_MEGABYTES {
            file.write_all(&megabyte)?;
        }
        Ok(())
    });
    write.await?
}

async fn find_problem(coordinator: &Coordinator) -> Option<&'static str> {
    if check_free_space(&coordinator.store.originals).await.is_err() {
        Some("the disk is full or read-only")
    } else if coordinator.store.last_changed(1).await.is_err() {
        Some("the database cannot be read")
    } else if coordinator.output.check_reachable().await.is_err() {
        Some("the output is unreachable")
    } else if coordinator.is_paused() {
        Some("conversions are paused after a failed write")
    } else {
        None
    }
}
