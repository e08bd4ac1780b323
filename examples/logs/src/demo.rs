//! The demo: a hundred made-up pods that write log files, which are collected like any others.

use std::fs::{self, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::PathBuf;
use std::time::Duration;

use shutdown::Shutdown;
use tempfile::TempDir;
use tokio::time::interval;

const SERVICES: [&str; 4] = ["shop", "cart", "search", "payment"];
const PODS_PER_SERVICE: usize = 25;
const LINE_INTERVAL: Duration = Duration::from_millis(100);

/// A temporary folder with the pods' files and the store. Dropping it deletes the folder.
pub(crate) struct Demo(TempDir);

impl Demo {
    /// Creates the files with one line each, and keeps adding lines until shutdown.
    pub(crate) fn start(shutdown: &Shutdown) -> io::Result<Self> {
        let private = Permissions::from_mode(0o700);
        let demo = Self(tempfile::Builder::new().permissions(private).tempdir()?);
        fs::create_dir(demo.pods())?;
        let mut files = Vec::new();
        for service in SERVICES {
            for number in 1..=PODS_PER_SERVICE {
                let path = demo.pods().join(format!("{service}-{number}.log"));
                let mut file = File::options().append(true).create(true).mode(0o600).open(path)?;
                file.write_all(random_line().as_bytes())?;
                files.push(file);
            }
        }
        shutdown.spawn("the demo", write_lines(files, shutdown.clone()));
        Ok(demo)
    }

    pub(crate) fn pods(&self) -> PathBuf {
        self.0.path().join("pods")
    }

    pub(crate) fn store(&self) -> PathBuf {
        self.0.path().join("store")
    }
}

async fn write_lines(files: Vec<File>, shutdown: Shutdown) {
    let mut ticks = interval(LINE_INTERVAL);
    while shutdown.run(ticks.tick()).await.is_some() {
        let mut file = &files[fastrand::usize(..files.len())];
        if let Err(error) = file.write_all(random_line().as_bytes()) {
            return tracing::error!("the demo cannot write: {error}");
        }
    }
}

fn random_line() -> String {
    let message = match fastrand::u8(..20) {
        0 => "ERROR the database did not answer",
        1..=3 => "WARN the request was slow",
        4..=9 => "INFO cache refreshed",
        _ => "INFO request served",
    };
    format!("{message} user={} ms={}\n", fastrand::u8(1..50), fastrand::u16(2..400))
}
