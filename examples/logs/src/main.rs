//! Collects log lines from many sources, and stores them in batches.
//!
//! The sources are `files`, `udp` and `bulk`. They send their lines to `intake`, whose one writer
//! appends them to the `store`. `web` shows the stored lines.

mod bulk;
mod demo;
mod files;
mod find;
mod intake;
mod page;
mod store;
mod tail;
mod udp;
mod web;

use std::env;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context as _;
use clap::{Parser, value_parser};
use live_page::{GRACE_PERIOD, Server};
use shutdown::{Shutdown, signal};
use tokio::task::spawn_blocking;

use demo::Demo;
use files::Files;
use find::Finder;
use store::Store;
use web::App;

/// Collects log lines from files, UDP and `_bulk` requests. Without --store, it runs a demo.
///
/// The page and `_bulk` need the token in the environment variable `LOGS_TOKEN`. If that is not
/// set, a random token is printed.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    /// The files to follow, or folders to follow with everything in them
    #[arg(requires = "store")]
    paths: Vec<PathBuf>,
    /// The folder in which the lines are stored
    #[arg(long, value_name = "FOLDER")]
    store: Option<PathBuf>,
    /// How much of the latest lines to keep, on the disk and in memory
    #[arg(long, value_name = "MEGABYTES", default_value_t = 32)]
    #[arg(value_parser = value_parser!(u16).range(1..))]
    keep: u16,
    /// The address of the page and of `_bulk`
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:8070")]
    listen: String,
    /// Also receive lines over UDP, from anyone who can reach this address
    #[arg(long, value_name = "ADDRESS", requires = "store")]
    udp: Option<String>,
}

#[tokio::main]
async fn main() {
    let arguments = Arguments::parse();
    live_page::init_log();
    live_page::exit_with(run(arguments).await);
}

/// Runs the collector until a signal arrives, the disk fails or a task panics.
///
/// Returns the names of the tasks that did not stop in time.
async fn run(arguments: Arguments) -> anyhow::Result<Vec<String>> {
    let Arguments { mut paths, store, keep, listen, udp } = arguments;
    let configured_token = env::var("LOGS_TOKEN").ok();
    let token = live_page::token_or_generate(configured_token.as_deref())?;
    let listener = live_page::listen(&listen).await?;
    let address = listener.local_addr()?;
    let shutdown = Shutdown::new();
    // This also raises the limit on open files, so it comes before any log is opened.
    let server = Server::new(&shutdown);

    // The demo's folder is deleted when this function returns.
    let demo;
    let folder = if let Some(folder) = store {
        folder
    } else {
        demo = Demo::start(&shutdown)?;
        paths.push(demo.pods());
        demo.store()
    };
    let store = Store::open(&folder, usize::from(keep) << 20)
        .with_context(|| format!("cannot open the store {}", folder.display()))?;
    let files = Files::new(Finder::new(&paths, &folder)?, store.positions());
    let app = App::new(store.lines(), server);
    let (intake, writer_result) = intake::start(store, &shutdown);

    if let Some(address) = udp {
        let address = udp::start(&address, &intake, Arc::clone(&app.lost_packets), &shutdown)?;
        println!("UDP on {address}");
    }
    spawn_thread(&shutdown, "the file reader", {
        let intake = intake.clone();
        move |shutdown| files.follow(&intake, shutdown)
    });
    shutdown.spawn("the live view", app.clone().refresh_views(shutdown.clone()));
    shutdown.spawn("the server", app.serve(listener, token.clone(), intake));
    match configured_token {
        Some(_) => println!("Open http://{address}/"),
        None => println!("Open http://:{token}@{address}/"),
    }

    tokio::select! {
        _ = shutdown.run(signal()) => {}
        name = shutdown.panicked() => anyhow::bail!("{name} panicked"),
    }
    // Each source drops its `Intake` when it stops. After the last one, the writer stores what is
    // still queued and closes the store.
    let unfinished = shutdown.finish(GRACE_PERIOD).await;
    if unfinished.is_empty() {
        writer_result.await?.context("cannot store lines")?;
    }
    Ok(unfinished)
}

/// Runs blocking work on a thread, as a task that `shutdown` waits for and watches for a panic.
fn spawn_thread(shutdown: &Shutdown, name: &str, work: impl FnOnce(&Shutdown) + Send + 'static) {
    let for_thread = shutdown.clone();
    let thread = spawn_blocking(move || work(&for_thread));
    shutdown.spawn(name, async { thread.await.expect("the thread panicked") });
}
