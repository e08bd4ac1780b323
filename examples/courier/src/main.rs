//! Delivers webhooks, and retries until they arrive.
//!
//! `web` accepts a message and adds it to the queue of its `receiver`. A `worker` takes it from
//! there, and sends it to the receiver's `endpoint`.

mod config;
mod demo;
mod endpoint;
mod message;
mod page;
mod receiver;
mod web;
mod worker;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use clap::Parser;
use live_page::GRACE_PERIOD;
use shutdown::{Shutdown, signal};
use tokio::time::timeout;

use config::Config;
use receiver::Receiver;
use web::App;

/// How long the queues may take to write their last updates at shutdown.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// Delivers webhooks, and retries until they arrive.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    /// A TOML file that lists the receivers; see README.md. Without one, courier runs a demo
    config: Option<PathBuf>,
}

#[tokio::main]
async fn main() {
    let arguments = Arguments::parse();
    live_page::init_log();
    live_page::exit_with(run(arguments).await);
}

/// Runs the program until shutdown, and returns the names of the tasks that did not stop in time.
async fn run(arguments: Arguments) -> anyhow::Result<Vec<String>> {
    // The demo keeps its queues in a temporary folder, which is deleted when this is dropped.
    let mut demo_folder = None;
    let config = if let Some(file) = arguments.config {
        Config::read(&file)?
    } else {
        let folder = demo_folder.insert(tempfile::tempdir()?);
        demo::start_receivers(folder.path()).await?
    };
    let token = live_page::token_or_generate(config.token.as_deref())?;
    let listener = live_page::listen(&config.listen).await?;
    let address = listener.local_addr()?;

    let mut receivers = Vec::new();
    for settings in &config.receivers {
        let receiver = Receiver::open(&config.queues, settings).await;
        let context = || format!("cannot open the queue of {}", settings.name);
        receivers.push(Arc::new(receiver.with_context(context)?));
    }

    let shutdown = Shutdown::new();
    for receiver in &receivers {
        spawn_tasks(receiver, &shutdown);
    }
    let app = App::new(&receivers, &shutdown);
    shutdown.spawn("the live page", app.clone().update_page());
    shutdown.spawn("the server", app.serve(listener, token.clone()));

    if config.token.is_some() {
        println!("http://{address}/");
    } else {
        let name = &receivers[0].name;
        println!("Open http://:{token}@{address}/ and send a message with");
        println!("curl -u :{token} -d '{{\"order\": 7}}' http://{address}/send/{name}");
    }
    if demo_folder.is_some() {
        demo::send_messages(&receivers).await?;
    }

    let reason = tokio::select! {
        () = signal() => Ok(()),
        () = shutdown.stopped() => Err(anyhow!("stopped, because a queue cannot be used")),
        task = shutdown.panicked() => Err(anyhow!("stopped, because {task} panicked")),
    };
    let unfinished = shutdown.finish(GRACE_PERIOD).await;
    flush_queues(&receivers).await;
    reason.map(|()| unfinished)
}

/// Starts the workers of a receiver, and the task that counts its messages.
fn spawn_tasks(receiver: &Arc<Receiver>, shutdown: &Shutdown) {
    let name = &receiver.name;
    for _ in 0..receiver.workers {
        let worker = worker::run(Arc::clone(receiver), shutdown.clone());
        shutdown.spawn(format!("a worker of {name}"), worker);
    }
    let monitor = Arc::clone(receiver).monitor(shutdown.clone());
    shutdown.spawn(format!("the monitor of {name}"), monitor);
}

/// Waits until the messages that the workers gave back are in their queues again.
async fn flush_queues(receivers: &[Arc<Receiver>]) {
    let flush = async {
        for receiver in receivers {
            receiver.queue.flush().await;
        }
    };
    if timeout(FLUSH_TIMEOUT, flush).await.is_err() {
        tracing::warn!("a queue does not respond, so some messages must wait for their leases");
    }
}
