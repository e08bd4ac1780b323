//! Collects what your programs write, keeps it, and finds the line.

mod config;
mod entry;
mod files;
mod intake;
mod net;
mod page;
mod query;
mod store;
mod web;

use std::{path::PathBuf, sync::Arc, time::Duration};

use live_page::{GRACE, TASKS, listen, program, supervisor};
use parking_lot::Mutex;
use scheduler::Scheduler;
use shutdown::{Shutdown, signal};
use supervisor::Policy;
use tokio::{task::block_in_place, time::timeout};

use config::Config;
use files::Files;
use intake::Intake;
use store::Store;
use web::App;

#[tokio::main]
async fn main() {
    program(include_str!("../help.txt"), run).await;
}

async fn run(file: Option<PathBuf>) -> anyhow::Result<Vec<String>> {
    let is_piped = file.as_ref().is_some_and(|it| it == "-");
    let (folder, is_demo) = (tempfile::tempdir()?, is_piped || file.is_none());
    let config = match file {
        Some(file) if !is_piped => Config::read(&file)?,
        _ => Config::demo(folder.path(), is_piped)?,
    };
    let listener = listen(&config.listen).await?;
    let address = listener.local_addr()?;

    let shutdown = Shutdown::new();
    let oldest = Duration::from_hours(24 * config.days);
    let store = Store::open(&config.store, config.keep << 20, oldest)?;
    let intake = Intake::new(store, &shutdown);
    let app = App::new(&intake.logs);
    shutdown.spawn("the server", app.clone().serve(listener, config.token.clone()));
    let supervisor = supervisor(&shutdown);
    supervisor.spawn("the page", TASKS, move |_| web::paint(app.clone()));
    if config.journal {
        let (own, for_ever) = (intake.clone(), Policy { max_restarts: usize::MAX, ..TASKS });
        supervisor.spawn("the journal", for_ever, move |_| net::follow_journal(own.clone()));
    }
    if is_piped {
        shutdown.spawn("the input", net::follow_input(intake.clone()));
    }
    println!("http://{address}/");
    if is_demo {
        let token = &config.token;
        println!("Open http://:{token}@{address}/ or search with");
        println!("curl -u :{token} 'http://{address}/text?q=error'");
    }
    if let Some(address) = &config.syslog {
        println!("syslog {}", net::listen(address, &intake).await?);
    }
    let files = Arc::new(Mutex::new(Files::new(intake, &config.files)));
    let mut jobs = Scheduler::default();
    jobs.every(Duration::from_millis(100), move || {
        let files = Arc::clone(&files);
        async move { block_in_place(|| files.lock().read()) }
    });

    tokio::select! { _ = shutdown.run(signal()) => {}, _ = shutdown.panicked() => {} }
    let _ = timeout(GRACE, jobs.stop()).await; // with them the last sources end, and the store writes what it has
    Ok(shutdown.finish(GRACE).await)
}
