//! Resizes and compresses pictures in a pipeline, on one machine or several.
//!
//! One process is the coordinator, which stores the uploads and queues a job for each. Workers, in
//! that process or on other machines, lease the jobs over HTTP. Start with `coordinator.rs` and
//! `worker.rs`. This file starts their tasks, and stops them in the right order.

mod convert;
mod coordinator;
mod decode;
mod demo;
mod disk;
mod output;
mod page;
mod protocol;
#[cfg(feature = "s3")]
mod s3;
mod store;
mod web;
mod worker;

use std::env;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::{Args, Parser, Subcommand};
use futures_util::FutureExt as _;
use live_page::GRACE_PERIOD;
use reqwest::Url;
use shutdown::{Shutdown, signal};
use tokio::select;
use tokio::time::timeout;

use coordinator::Coordinator;
use store::Store;
use worker::Worker;

const TOKEN_VARIABLE: &str = "PHOTOS_TOKEN";
const DEFAULT_MAX_BACKLOG: u64 = 10_000;
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// Resizes and compresses pictures. Without a command, it runs a demo with generated pictures.
#[derive(Parser)]
#[command(version, after_help = "Clients and workers need the token in PHOTOS_TOKEN.")]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Accepts uploads, converts them, and hands jobs to other workers
    Serve(Settings),
    /// Converts pictures for a coordinator on another machine
    Work {
        /// The address on which `photos serve` listens
        coordinator: Url,
        /// The number of threads in each stage of the pipeline
        #[arg(long, default_value_t = cores())]
        threads: NonZeroUsize,
    },
}

#[derive(Args)]
struct Settings {
    /// The folder for the originals, the queue and the results
    store: PathBuf,
    /// The address for clients and workers
    #[arg(long, default_value = "127.0.0.1:8060")]
    listen: String,
    /// Puts the converted files below `s3://bucket/prefix` instead
    #[arg(long, value_name = "URL")]
    s3: Option<String>,
    /// The number of threads in each stage of the pipeline; 0 leaves all work to other machines
    #[arg(long, default_value_t = cores().get())]
    threads: usize,
    /// Uploads are refused while this many pictures are unfinished
    #[arg(long, default_value_t = DEFAULT_MAX_BACKLOG)]
    max_backlog: u64,
    #[arg(skip)]
    is_demo: bool,
}

#[tokio::main]
async fn main() {
    let arguments = Arguments::parse();
    live_page::init_log();
    live_page::exit_with(run(arguments).await);
}

/// Returns the names of the tasks that did not finish in time, as do the functions that it calls.
async fn run(arguments: Arguments) -> Result<Vec<String>> {
    match arguments.command {
        Some(Command::Serve(settings)) => serve(settings).await,
        Some(Command::Work { coordinator, threads }) => {
            let token = env::var(TOKEN_VARIABLE).ok();
            let token = token.context("set PHOTOS_TOKEN to the coordinator's token")?;
            work(coordinator, token, threads, signal()).await
        }
        None => {
            let folder = tempfile::tempdir()?;
            let settings = Settings {
                store: folder.path().join("store"),
                listen: "127.0.0.1:0".to_owned(),
                s3: None,
                threads: cores().get(),
                max_backlog: DEFAULT_MAX_BACKLOG,
                is_demo: true,
            };
            serve(settings).await
        }
    }
}

/// Runs a coordinator and its local worker, until Ctrl-C or SIGTERM.
async fn serve(settings: Settings) -> Result<Vec<String>> {
    let configured_token = env::var(TOKEN_VARIABLE).ok();
    let token = live_page::token_or_generate(configured_token.as_deref())?;
    let store = Store::open(&settings.store, settings.s3.as_deref()).await;
    let store = store.with_context(|| format!("cannot open {}", settings.store.display()))?;
    let coordinator = Arc::new(Coordinator::new(store).await?);
    let listener = live_page::listen(&settings.listen).await?;
    let address = listener.local_addr()?;

    let shutdown = Shutdown::new();
    let server = web::serve(
        Arc::clone(&coordinator),
        listener,
        token.clone(),
        settings.max_backlog,
        shutdown.clone(),
    );
    shutdown.spawn("the server", server);
    spawn_background_tasks(&coordinator, settings.is_demo, &shutdown);

    let password = if configured_token.is_some() { "$PHOTOS_TOKEN" } else { &token };
    println!("Open http://:{password}@{address}/ or upload a picture with");
    println!("curl -u :{password} -T photo.jpg http://{address}/upload/");

    let stop = async {
        select! {
            () = signal() => {}
            _ = shutdown.panicked() => {}
        }
    };
    // The local worker stops first, because it needs the server to report its last pictures.
    let mut unfinished = if let Some(threads) = NonZeroUsize::new(settings.threads) {
        work(format!("http://{address}").parse()?, token, threads, stop).await?
    } else {
        stop.await;
        Vec::new()
    };
    unfinished.extend(shutdown.finish(GRACE_PERIOD).await);
    // If this times out, the leases expire after the next start, as they do after a crash.
    let _ = timeout(RELEASE_TIMEOUT, coordinator.release_leases()).await;

    if let Some(name) = shutdown.panicked().now_or_never() {
        bail!("stopped because {name} has panicked");
    }
    Ok(unfinished)
}

fn spawn_background_tasks(coordinator: &Arc<Coordinator>, is_demo: bool, shutdown: &Shutdown) {
    let expiry = {
        let coordinator = Arc::clone(coordinator);
        let shutdown = shutdown.clone();
        async move { _ = shutdown.run(coordinator.expire_leases()).await }
    };
    shutdown.spawn("the expiry of leases", expiry);

    if is_demo {
        let coordinator = Arc::clone(coordinator);
        shutdown.spawn("the demo", async move {
            if let Err(error) = demo::add_pictures(&coordinator).await {
                tracing::error!("cannot add the demo's pictures: {error:#}");
            }
        });
    }
}

/// Runs a worker until `stop` completes, and then gives its pipeline time to drain.
async fn work(
    coordinator: Url,
    token: String,
    threads: NonZeroUsize,
    stop: impl Future,
) -> Result<Vec<String>> {
    let shutdown = Shutdown::new();
    let mut pipeline = pin!(Worker::new(coordinator, token, &shutdown)?.run(threads));
    select! {
        result = &mut pipeline => return result.map(|()| Vec::new()),
        _ = stop => shutdown.stop(),
    }
    match timeout(GRACE_PERIOD, pipeline).await {
        Ok(result) => result.map(|()| Vec::new()),
        Err(_) => Ok(vec!["the pipeline".to_owned()]),
    }
}

fn cores() -> NonZeroUsize {
    available_parallelism().unwrap_or(NonZeroUsize::MIN)
}

#[expect(clippy::disallowed_methods, reason = "retries and heartbeats wait for time itself")]
async fn sleep(duration: Duration) {
    tokio::time::sleep(duration).await;
}
