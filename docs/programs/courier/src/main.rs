//! Brings webhooks and mail to those who want them, and tries until they have arrived.

mod config;
mod demo;
mod mail;
mod page;
mod rabbit;
mod send;
mod store;
mod web;
mod work;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use job_queue::database::JobQueue;
use live_page::{Board, GRACE_PERIOD, RESTART_POLICY, Server, listen, program, supervisor};
use metrics::Metrics;
use reqwest::{Client, redirect};
use shutdown::{Shutdown, signal};
use supervisor::Policy;
use tokio::sync::Notify;
use tokio::time::timeout;

use config::Config;
use send::Receiver;
use store::Store;
use work::{Courier, LANES, QUEUE};

/// A broker may be away for long.
const FOR_EVER: Policy = Policy { max_restarts: usize::MAX, ..RESTART_POLICY };

#[tokio::main]
async fn main() {
    program(env!("CARGO_PKG_NAME"), include_str!("../help.txt"), run).await;
}

async fn run(file: Option<PathBuf>) -> anyhow::Result<Vec<String>> {
    let folder = tempfile::tempdir()?; // for the demo
    let mut config = match file {
        Some(file) => Config::read(&file)?,
        None => demo::receivers(&folder.path().join("courier.db").display().to_string()).await?,
    };
    let listener = listen(&config.listen).await?;
    let address = listener.local_addr()?;
    let (token, rabbit) = (config.token.take(), config.rabbit.take());
    let (is_demo, password) = (token.is_none(), if token.is_none() { "" } else { "-u :TOKEN " });
    let example = format!("curl {password}-d '{{\"order\": 7}}' http://{address}/send/order.paid");

    let shutdown = Shutdown::new();
    let courier = Arc::new(open(config, example, &shutdown).await?);
    let server = Server::new(&shutdown);
    let app = web::site(&courier, &server, token);
    shutdown.spawn("the server", server.serve(listener, app));
    work(&courier, rabbit);
    println!("http://{address}/");
    if is_demo {
        println!("Send a message, and look at that page:\n{}", courier.example);
        demo::send(&courier).await;
    }

    shutdown.run(signal()).await;
    let queue = courier.queue.clone();
    drop(courier); // the last who could write lets the store end
    let left = shutdown.finish(GRACE_PERIOD).await;
    let _ = timeout(Duration::from_secs(1), queue.dead_letters()).await; // it is answered after all that was said before
    Ok(left)
}

async fn open(config: Config, example: String, shutdown: &Shutdown) -> anyhow::Result<Courier> {
    let is_server = config.store.starts_with("postgres");
    let url = if is_server { config.store } else { format!("sqlite:{}", config.store) };
    let queue = JobQueue::open(&url, "courier", QUEUE).await.context("cannot open the store")?;
    let store = Store::open(&url, &queue).await.context("cannot open the store")?;
    // Whoever could redirect could aim at the network inside.
    let client =
        Client::builder().user_agent("courier").redirect(redirect::Policy::none()).build()?;
    let receiver = |it: config::Receiver| Ok((it.name.clone(), Receiver::new(it, client.clone())?));
    let receivers = config.receivers.into_iter().map(receiver).collect::<anyhow::Result<_>>()?;
    let (keep, came, metrics) = (config.keep, Notify::new(), Metrics::default());
    let (board, shutdown) = (Board::default(), shutdown.clone());
    Ok(Courier { store, queue, receivers, board, keep, example, came, metrics, shutdown })
}

/// Starts all that works by itself, and again if it fails.
fn work(courier: &Arc<Courier>, rabbit: Option<config::Rabbit>) {
    let supervisor = supervisor(&courier.shutdown);
    supervisor.spawn("the page", RESTART_POLICY, with(courier, web::paint));
    supervisor.spawn("the outbox", RESTART_POLICY, with(courier, Courier::sort));
    if let Some(rabbit) = rabbit {
        let listen = move |it| rabbit::listen(it, rabbit.clone());
        supervisor.spawn("RabbitMQ", FOR_EVER, with(courier, listen));
    }
    for name in courier.receivers.keys() {
        let name = name.clone();
        supervisor.spawn("alarms", RESTART_POLICY, with(courier, move |it| it.watch(name.clone())));
    }
    // So many that each receiver can have its share, and some for those whose pause is over.
    for _ in 0..LANES * (courier.receivers.len() + 1) {
        supervisor.spawn("a worker", RESTART_POLICY, with(courier, Courier::work));
    }
}

fn with<Run, Work: Fn(Arc<Courier>) -> Run>(
    courier: &Arc<Courier>,
    work: Work,
) -> impl FnMut(Shutdown) -> Run + use<Run, Work> {
    let courier = Arc::clone(courier);
    move |_| work(Arc::clone(&courier))
}
