//! Delivers webhooks and email, and retries until they arrive.
//!
//! A message passes through `intake`, `router`, `worker` and `receiver`, in that order.

mod alerts;
mod config;
mod courier;
mod deliveries;
mod demo;
mod intake;
#[cfg(feature = "kafka")]
mod kafka;
mod mail;
mod message;
mod page;
mod rabbit;
mod receiver;
mod router;
mod store;
mod upkeep;
mod web;
mod webhook;
mod worker;

use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use live_page::{GRACE_PERIOD, RESTART_POLICY};
use shutdown::signal;
use tokio::time::timeout;

use config::Config;
use courier::Courier;
use web::App;

#[tokio::main]
async fn main() {
    live_page::program(env!("CARGO_PKG_NAME"), include_str!("../help.txt"), run).await;
}

/// Runs the program until shutdown, and returns the names of the tasks that did not stop in time.
async fn run(file: Option<PathBuf>) -> anyhow::Result<Vec<String>> {
    // Without a configuration file, the program runs a demo whose store is in a temporary folder.
    let mut demo_folder = None;
    let config = if let Some(file) = file {
        Config::read(&file)?
    } else {
        let folder = demo_folder.insert(tempfile::tempdir()?);
        demo::start_receivers(folder.path()).await?
    };
    let token = live_page::token_or_generate(config.token.as_deref())?;
    let listener = live_page::listen(&config.listen).await?;
    let address = listener.local_addr()?;
    let courier = Arc::new(Courier::open(&config).await?);
    upkeep::adopt_backlogs(&courier).await.context("cannot rename a receiver")?;

    let example = |token: &str| {
        format!("curl -u :{token} -d '{{\"order\": 7}}' http://{address}/send/order.paid")
    };
    let app = App::new(&courier, example("TOKEN"));
    courier.shutdown.spawn("the server", app.clone().serve(listener, token.clone()));
    supervise(&courier, "the live page", move |_| app.clone().update_page());
    start_tasks(&courier, &config);

    println!("http://{address}/");
    if config.token.is_none() {
        println!("Open http://:{token}@{address}/ and send a message with\n{}", example(&token));
    }
    if demo_folder.is_some() {
        demo::send_messages(&courier).await?;
    }

    let got_signal = courier.shutdown.run(signal()).await.is_some();
    let unfinished = courier.shutdown.finish(GRACE_PERIOD).await;
    // Wait until the queue has taken back the unfinished jobs. It handles calls in order, so any
    // call will do for that, and the dead letters themselves are not needed.
    let _ = timeout(Duration::from_secs(1), courier.store.queue.dead_letters()).await;
    anyhow::ensure!(got_signal, "stopped, because a task kept failing");
    Ok(unfinished)
}

fn start_tasks(courier: &Arc<Courier>, config: &Config) {
    let days_to_keep = config.keep;
    supervise(courier, "the router", router::run);
    supervise(courier, "the health check", upkeep::check_store);
    supervise(courier, "the expiry", move |courier| upkeep::expire(courier, days_to_keep));
    for _ in 0..worker::WORKERS {
        supervise(courier, "a worker", worker::run);
    }
    for name in courier.receivers.keys() {
        let name = name.clone();
        supervise(courier, "the alerts", move |courier| {
            alerts::watch_receiver(courier, name.clone())
        });
    }

    if let Some(rabbit) = config.rabbit.clone() {
        supervise(courier, "RabbitMQ", move |courier| rabbit::run(courier, rabbit.clone()));
    }
    #[cfg(feature = "kafka")]
    if let Some(kafka) = config.kafka.clone() {
        supervise(courier, "Kafka", move |courier| kafka::run(courier, kafka.clone()));
    }
}

/// Runs a task until shutdown, and restarts it if it fails.
fn supervise<Task: Future<Output: Debug> + Send + 'static>(
    courier: &Arc<Courier>,
    name: &str,
    task: impl Fn(Arc<Courier>) -> Task + Send + 'static,
) {
    let supervisor = live_page::supervisor(&courier.shutdown);
    let courier = Arc::clone(courier);
    supervisor.spawn(name, RESTART_POLICY, move |_| task(Arc::clone(&courier)));
}
