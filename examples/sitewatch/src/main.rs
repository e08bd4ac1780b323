//! A status page that checks sites, keeps their history, and sends alerts.
//!
//! `monitor` runs one job per site, and the jobs put their results into a batcher. `recorder` takes
//! each batch, writes it to the `store`, and only then shows it on the `board` and tells `alerts`.
//! This file creates those tasks and queues, and stops them in the right order.

mod alerts;
mod board;
mod chart;
mod config;
mod demo;
mod history;
mod monitor;
mod page;
mod probe;
mod recorder;
mod resolver;
mod store;
mod web;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, bail};
use batcher::{Limits, batcher};
use clap::Parser;
use live_page::GRACE_PERIOD;
use semaphore::Semaphore;
use shutdown::{Shutdown, signal};
use tokio::sync::{oneshot, watch};

use board::Board;
use config::Config;
use monitor::Monitor;
use recorder::Recorder;
use store::Store;

/// The results that arrive within 200 ms become one write and one update of the page.
const BATCH: Limits = Limits { items: 1_000, bytes: usize::MAX, age: Duration::from_millis(200) };

/// A status page that checks sites, keeps their history, and sends alerts.
#[derive(Debug, Parser)]
#[command(version)]
struct Arguments {
    /// A TOML file with the sites, as the README describes. Without it, a demo runs.
    config: Option<PathBuf>,
    /// The number of servers whose load the demo collects.
    #[arg(long, default_value_t = 1, conflicts_with = "config")]
    servers: u16,
}

#[tokio::main]
async fn main() {
    let arguments = Arguments::parse();
    live_page::init_log();
    live_page::exit_with(run(arguments).await);
}

/// Returns the names of the tasks that did not stop in time.
async fn run(arguments: Arguments) -> anyhow::Result<Vec<String>> {
    if let Some(file) = &arguments.config {
        return serve(Config::read(file)?).await;
    }
    let folder = tempfile::tempdir()?;
    serve(demo::start(arguments.servers, folder.path()).await?).await
}

async fn serve(config: Config) -> anyhow::Result<Vec<String>> {
    // This installs the signal handlers, before there is any work to lose.
    let signal = signal();
    let listener = live_page::listen(&config.listen).await?;
    let address = listener.local_addr()?;
    let shutdown = Shutdown::new();
    // A check that found no free file descriptor would count as a failure of its site.
    let server = live_page::Server::with_reserved_files(&shutdown, config.files_needed())
        .context("lower `limit`, or raise `ulimit -n`")?;
    let (store, histories) = Store::open(&config)?;
    let board = Arc::new(Board::new(config, histories));

    // The two queues: results on their way to the recorder, and the latest set of sites that are down.
    let (results, batches) = batcher(BATCH, |_| 0);
    let (down, latest_down) = watch::channel(board.down_sites());

    let routes = web::routes(Arc::clone(&board), server.clone());
    shutdown.spawn("the server", server.serve(listener, routes));

    if let Some(url) = board.config.webhook.clone() {
        let webhook = alerts::Webhook::new(url)?;
        shutdown.spawn("the alerts", webhook.run(latest_down, shutdown.clone()));
    }

    let recorder = Recorder { store, board: Arc::clone(&board), down };
    let (report_failure, mut failure) = oneshot::channel();
    let stopper = shutdown.clone();
    shutdown.spawn("the recorder", async move {
        if let Err(error) = recorder.run(batches).await {
            let _ = report_failure.send(error);
            stopper.stop();
        }
    });

    let monitor = Monitor {
        client: probe::client(&board.config.sites)?,
        permits: Semaphore::new(board.config.limit),
        board,
        results,
        shutdown: shutdown.clone(),
    };
    let jobs = monitor.start();
    println!("http://{address}/");

    let panicked = tokio::select! {
        () = signal => None,
        () = shutdown.stopped() => None,
        task = shutdown.panicked() => Some(task),
    };
    // The jobs own the only handle to the batcher. When they are gone, the recorder stores what is
    // left and ends, so shutdown follows the direction of the data.
    shutdown.spawn("the checks", jobs.stop());
    let unfinished = shutdown.finish(GRACE_PERIOD).await;
    if let Some(task) = panicked {
        bail!("{task} panicked");
    }
    match failure.try_recv() {
        Ok(error) => Err(error),
        Err(_) => Ok(unfinished),
    }
}
