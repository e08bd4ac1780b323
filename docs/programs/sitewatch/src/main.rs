//! A status page: checks your sites, and shows everybody who looks how they are, at once.

mod alert;
mod board;
mod check;
mod config;
mod demo;
mod page;
mod store;
mod web;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use batcher::{Limits, batcher};
use live_page::{Server, listen, program};
use shutdown::{Shutdown, signal};
use tokio::time::timeout;

use board::Board;
use config::Config;
use store::Store;

/// What changes within so long is stored, and sent to all who look, at once.
const TOGETHER: Duration = Duration::from_millis(200);
/// How long checks, viewers and messages under way may take to end.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

#[tokio::main]
async fn main() {
    program(env!("CARGO_PKG_NAME"), include_str!("../help.txt"), run).await;
}

async fn run(file: Option<PathBuf>) -> anyhow::Result<Vec<String>> {
    let config = match file {
        Some(file) => Config::read(&file)?,
        None => demo::sites().await?,
    };
    let mut store = Store::open(&config.store).await?;
    let listener = listen(&config.listen).await?;
    let shutdown = Shutdown::new();
    let board = Arc::new(Board::open(&config, &mut store).await?);
    let address = listener.local_addr()?;
    let server = Server::new(&shutdown);
    let app = web::site(&board, &server, &shutdown);
    shutdown.spawn("the server", server.serve(listener, app));
    let limits = Limits { items: 10_000, bytes: usize::MAX, age: TOGETHER };
    let (changes, batches) = batcher(limits, |_| 0);
    let jobs = check::start(config, &board, &changes, &shutdown).await?;
    drop(changes); // the last check that ends lets the history end
    shutdown.spawn("the history", async move { board.refresh(store, batches).await });
    println!("http://{address}/");

    shutdown.run(signal()).await;
    shutdown.stop();
    let _ = timeout(GRACE_PERIOD, jobs.stop()).await; // what still runs is dropped
    Ok(shutdown.finish(GRACE_PERIOD).await)
}
