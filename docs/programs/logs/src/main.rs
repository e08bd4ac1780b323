//! Collects log lines from files, syslog, the journal and log shippers, stores them, and searches them.
//!
//! Every source sends its entries to `intake`, which writes them to the `store` in batches. `web`
//! serves the page, and answers its queries with `search`.

mod archive;
mod block;
mod bulk;
mod config;
mod entry;
mod files;
mod intake;
mod journal;
mod level;
mod page;
mod position;
mod query;
mod search;
mod store;
mod stream;
mod syslog;
mod tail;
mod timestamp;
mod web;
mod words;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use live_page::{GRACE_PERIOD, RESTART_POLICY};
use parking_lot::Mutex;
use scheduler::Scheduler;
use shutdown::{Shutdown, signal};
use supervisor::Policy;
use tempfile::TempDir;
use tokio::task::block_in_place;
use tokio::time::timeout;

use config::Config;
use files::Files;
use intake::Intake;
use store::Store;
use web::App;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const EXPIRY_INTERVAL: Duration = Duration::from_mins(1);

#[tokio::main]
async fn main() {
    live_page::program(env!("CARGO_PKG_NAME"), include_str!("../help.txt"), run).await;
}

/// Runs the collector until a signal arrives or a task panics.
///
/// Returns the names of the tasks that did not stop in time.
async fn run(argument: Option<PathBuf>) -> anyhow::Result<Vec<String>> {
    let reads_stdin = argument.as_ref().is_some_and(|argument| argument == "-");
    let (config, temporary) = load_config(argument.as_deref())?;
    let listener = live_page::listen(&config.listen).await?;
    let address = listener.local_addr()?;
    let store = Store::open(&config.store, u64::from(config.keep) << 20)
        .with_context(|| format!("cannot open the store {}", config.store.display()))?;

    let shutdown = Shutdown::new();
    let supervisor = live_page::supervisor(&shutdown);
    let intake = Intake::start(store, &shutdown);
    let files = Files::new(intake.clone(), &config.files)?;
    let app = App::new(&intake.logs);
    shutdown.spawn("the server", app.clone().serve(listener, config.token.clone(), intake.clone()));
    supervisor.spawn("the live page", RESTART_POLICY, move |_| app.clone().update_feeds());
    println!("http://{address}/");
    if temporary.is_some() {
        let token = &config.token;
        println!("Open http://:{token}@{address}/ or search with");
        println!("curl -u :{token} 'http://{address}/text?q=error'");
    }

    if config.journal {
        let intake = intake.clone();
        let forever = Policy { max_restarts: usize::MAX, ..RESTART_POLICY };
        supervisor.spawn("the journal", forever, move |_| journal::follow(intake.clone()));
    }
    if reads_stdin {
        shutdown.spawn("standard input", stream::follow_stdin(intake.clone()));
    }
    if let Some(address) = &config.syslog {
        println!("syslog {}", syslog::listen(address, &intake).await?);
    }
    let jobs = schedule(files, intake, Duration::from_hours(24 * u64::from(config.days)));

    tokio::select! {
        _ = shutdown.run(signal()) => {}
        _ = shutdown.panicked() => {}
    }
    // The jobs and the server own the last handles to the batcher. When they are gone, the store's
    // task writes what is left and ends.
    let _ = timeout(GRACE_PERIOD, jobs.stop()).await;
    Ok(shutdown.finish(GRACE_PERIOD).await)
}

/// Reads the configuration file. The demo and `-`, which stands for standard input, have none and
/// store their lines in the returned temporary folder.
fn load_config(argument: Option<&Path>) -> anyhow::Result<(Config, Option<TempDir>)> {
    match argument {
        None => {
            let folder = tempfile::tempdir()?;
            Ok((Config::demo(folder.path())?, Some(folder)))
        }
        Some(argument) if argument == Path::new("-") => {
            let folder = tempfile::tempdir()?;
            Ok((Config::temporary(folder.path())?, Some(folder)))
        }
        Some(file) => Ok((Config::read(file)?, None)),
    }
}

/// Starts the periodic jobs, which read the files and delete old lines.
fn schedule(files: Files, intake: Intake, max_age: Duration) -> Scheduler {
    let mut jobs = Scheduler::new();
    let files = Arc::new(Mutex::new(files));
    jobs.every(POLL_INTERVAL, move || {
        let files = Arc::clone(&files);
        async move { block_in_place(|| files.lock().read()) }
    });
    jobs.every(EXPIRY_INTERVAL, move || {
        let logs = Arc::clone(&intake.logs);
        async move {
            if let Err(error) = block_in_place(|| logs.store.expire_one(max_age)) {
                eprintln!("cannot delete old lines: {error}");
            }
        }
    });
    jobs
}
