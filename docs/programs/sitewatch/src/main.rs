//! A status page that checks sites, keeps their history, and sends alerts.
//!
//! `monitor` schedules the checks, and `tracker` decides what their results mean. A result goes
//! first to `alerts`, and then through a batcher to `board`, which stores it and updates the page.

mod alerts;
mod board;
mod chart;
mod config;
mod demo;
mod heartbeat;
mod history;
mod monitor;
mod outbox;
mod page;
mod probe;
mod problem;
mod receiver;
mod reserved_file;
mod store;
mod text;
mod tracker;
mod web;

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use batcher::{Limits, batcher};
use futures_util::FutureExt as _;
use live_page::GRACE_PERIOD;
use scheduler::Scheduler;
use semaphore::Semaphore;
use shutdown::{Shutdown, signal};

use alerts::Alerts;
use board::Board;
use config::Config;
use monitor::Context;
use probe::Clients;
use store::{Backend, Store};

const MAX_CONCURRENT_CHECKS: usize = 200;
/// The results that arrive within 200 ms become one write and one update of the page.
const BATCH: Limits = Limits { items: 10_000, bytes: usize::MAX, age: Duration::from_millis(200) };

#[tokio::main]
async fn main() -> ExitCode {
    let arguments: Vec<OsString> = env::args_os().skip(1).collect();
    let result = match &arguments[..] {
        [option, file] if option == "--check" => check_config(file.as_ref()),
        [option, file] if option == "--test-alerts" => test_alerts(file.as_ref()).await,
        _ => live_page::program(env!("CARGO_PKG_NAME"), include_str!("../help.txt"), run).await,
    };
    if let Err(error) = result {
        eprintln!("error: {error:#}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

fn check_config(file: &Path) -> anyhow::Result<()> {
    let config = Config::read(file)?;
    Clients::new(&config)?;
    Backend::parse(&config.store)?;
    println!("{} is valid", file.display());
    Ok(())
}

async fn test_alerts(file: &Path) -> anyhow::Result<()> {
    let config = Config::read(file)?;
    alerts::send_test(&config, &Clients::new(&config)?.direct).await
}

/// Returns the names of the tasks that did not stop in time.
async fn run(file: Option<PathBuf>) -> anyhow::Result<Vec<String>> {
    let config = match &file {
        Some(file) => Config::read(file)?,
        None => demo::start().await?,
    };
    let clients = Clients::new(&config)?;
    let listener = live_page::listen(&config.listen).await?;
    let address = listener.local_addr()?;
    let mut store = Store::open(&config.store).await?;
    let board = Arc::new(Board::load(&config, &mut store).await?);

    let shutdown = Shutdown::new();
    let mut jobs = Scheduler::new();
    let (updates, batches) = batcher(BATCH, |_| 0);
    let context = Arc::new(Context {
        alerts: Alerts::start(&config, &clients.direct, &mut jobs, &shutdown)?,
        clients,
        permits: Semaphore::new(MAX_CONCURRENT_CHECKS),
        board: Arc::clone(&board),
        updates,
        shutdown: shutdown.clone(),
    });
    let server = live_page::Server::new(&shutdown);
    let heartbeats = monitor::start(&context, &mut jobs)?;
    let routes = web::routes(context, heartbeats, server.clone());
    shutdown.spawn("the server", server.serve(listener, routes));
    shutdown.spawn("the history", board.store_and_show(store, batches));
    // Polling once installs the signal handlers, before the address is printed.
    signal().now_or_never();
    println!("http://{address}/");

    let panicked = tokio::select! {
        () = signal() => None,
        task = shutdown.panicked() => Some(task),
    };
    // The jobs and the server own the last handles to the batcher. When they are gone, the
    // history's task writes what is left and ends.
    shutdown.spawn("the checks", jobs.stop());
    let unfinished = shutdown.finish(GRACE_PERIOD).await;
    if let Some(task) = panicked {
        anyhow::bail!("{task} panicked");
    }
    Ok(unfinished)
}
