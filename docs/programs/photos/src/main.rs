//! Converts pictures to the sizes and formats that a website needs.
//!
//! One process is the coordinator, which stores the pictures and queues a job for each step of
//! their conversion. Workers, on this machine or on others, fetch the jobs over HTTP and run each
//! in a child process.

mod config;
mod convert;
mod coordinator;
mod decode;
mod demo;
mod disk;
mod folder;
mod health;
mod output;
mod page;
mod picture;
mod protocol;
#[cfg(feature = "s3")]
mod s3;
mod store;
mod tag;
mod web;
mod worker;

use std::env;
use std::ffi::OsString;
use std::fmt::Display;
use std::future::pending;
use std::io::{Write as _, stderr};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use live_page::{GRACE_PERIOD, RESTART_POLICY};
use shutdown::{Shutdown, signal};
use tokio::runtime::Runtime;

use config::Config;
use coordinator::Coordinator;
use web::App;
use worker::Worker;

/// Where a coordinator gets its pictures from, in addition to uploads.
enum Mode {
    Service,
    Demo,
    /// The program exits when these files are converted.
    Folder(Vec<PathBuf>),
}

fn main() -> ExitCode {
    let arguments: Vec<OsString> = env::args_os().skip(1).collect();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log(format!("error: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[OsString]) -> Result<()> {
    // An argument that is not UTF-8 can only be a path, and paths are taken from `arguments`.
    let words: Vec<_> = arguments.iter().map(|word| word.to_str().unwrap_or_default()).collect();
    match words[..] {
        ["--help" | "-h"] => print!("{}", include_str!("../help.txt")),
        ["--version" | "-V"] => println!("photos {}", env!("CARGO_PKG_VERSION")),
        [convert::OPTION, task] => convert::run(&serde_json::from_str(task)?)?,
        [option] if option.starts_with("--") => bail!("unknown option {option}; see --help"),
        ["work", coordinator] => block_on(work_for(coordinator))?,
        [] => {
            let store = tempfile::tempdir()?;
            block_on(serve(Config::temporary(store.path()), Mode::Demo))?;
        }
        [_] if Path::new(&arguments[0]).is_dir() => convert_folder(Path::new(&arguments[0]))?,
        [_] => run_service(Path::new(&arguments[0]))?,
        _ => bail!("expected a folder, a configuration file, or `work URL`; see --help"),
    }
    Ok(())
}

fn block_on(work: impl Future<Output = Result<()>>) -> Result<()> {
    let runtime = Runtime::new()?;
    let result = runtime.block_on(work);
    // Dropping the runtime would wait for a thread that is stuck on a hanging disk.
    runtime.shutdown_timeout(Duration::from_millis(500));
    result
}

fn run_service(config_file: &Path) -> Result<()> {
    let config = Config::read(config_file)?;
    ensure!(
        !folder::is_claimed(&config.store),
        "{} was written by `photos FOLDER` and has no originals: choose another `store`",
        config.store.display()
    );
    block_on(serve(config, Mode::Service))
}

fn convert_folder(folder: &Path) -> Result<()> {
    let store = folder.join("photos");
    let files = folder::find_pictures(folder, &store)?;
    ensure!(!files.is_empty(), "there are no pictures in {}", folder.display());

    folder::claim_store(&store)?;
    // An empty URL makes the links in the tags relative.
    let config = Config { url: Some(String::new()), ..Config::temporary(&store) };
    block_on(serve(config, Mode::Folder(files)))
}

/// Runs a coordinator and its local workers.
async fn serve(config: Config, mode: Mode) -> Result<()> {
    let listener = live_page::listen(&config.listen).await?;
    let address = listener.local_addr()?;
    let own_url = format!("http://{address}/");
    ensure!(
        config.token.is_some() || address.ip().is_loopback(),
        "other machines can reach {address}, so the configuration needs a `token`"
    );
    // Even loopback needs a token, because a reverse proxy makes every request look local.
    let token = live_page::token_or_generate(config.token.as_deref())?;

    let coordinator = Arc::new(Coordinator::open(&config).await?);
    if matches!(mode, Mode::Service) {
        // A folder's store keeps no originals, from which its pictures could be converted again.
        coordinator.store.apply_settings().await?;
    }

    let shutdown = Shutdown::new();
    let site_url = config.url.as_ref().unwrap_or(&own_url);
    let app = App::new(&coordinator, site_url, &shutdown);
    shutdown.spawn("the server", app.clone().serve(listener, token.clone()));
    spawn_background_tasks(app, &coordinator, &shutdown);
    Worker::new(&own_url, &token, &shutdown)?.spawn(config.workers);

    let password = if config.token.is_some() { "TOKEN" } else { &token };
    println!("{own_url}");
    println!("Open http://:{password}@{address}/ or upload a picture with");
    println!("curl -u :{password} -T photo.jpg {own_url}");

    let result_after_signal = match mode {
        Mode::Folder(_) => {
            Err(anyhow!("interrupted; run it again to convert the remaining pictures"))
        }
        Mode::Service | Mode::Demo => Ok(()),
    };
    let result = tokio::select! {
        result = add_pictures(&coordinator, mode) => result,
        _ = shutdown.run(signal()) => result_after_signal,
    };
    shutdown.finish(GRACE_PERIOD).await;
    coordinator.release_leases().await;
    result
}

fn spawn_background_tasks(app: App, coordinator: &Arc<Coordinator>, shutdown: &Shutdown) {
    let supervisor = live_page::supervisor(shutdown);
    supervisor.spawn("the live page", RESTART_POLICY, move |_| app.clone().update_page());

    let coordinator = Arc::clone(coordinator);
    let shutdown = shutdown.clone();
    supervisor.spawn("the coordinator", RESTART_POLICY, move |_| {
        let coordinator = Arc::clone(&coordinator);
        let shutdown = shutdown.clone();
        async move {
            shutdown.run(coordinator.maintain()).await;
        }
    });
}

/// Adds the mode's pictures. Only a folder's conversion ever ends; the other modes keep serving.
async fn add_pictures(coordinator: &Coordinator, mode: Mode) -> Result<()> {
    match mode {
        Mode::Service => {}
        Mode::Demo => demo::add_pictures(coordinator).await?,
        Mode::Folder(files) => return folder::convert(coordinator, files).await,
    }
    pending().await
}

/// Runs workers for a coordinator on another machine.
async fn work_for(coordinator: &str) -> Result<()> {
    let token = env::var("PHOTOS_TOKEN").ok();
    let token = token.context("set PHOTOS_TOKEN to the token of the other machine")?;
    let shutdown = Shutdown::new();
    Worker::new(coordinator, &token, &shutdown)?.spawn(None);
    println!("Working for {coordinator}");

    shutdown.run(signal()).await;
    shutdown.finish(GRACE_PERIOD).await;
    Ok(())
}

/// Writes a line to standard error. Unlike `eprintln!`, it does not panic on a full disk.
fn log(message: impl Display) {
    let _ = writeln!(stderr(), "{message}");
}

#[expect(clippy::disallowed_methods, reason = "retries and heartbeats wait for time itself")]
async fn sleep(duration: Duration) {
    tokio::time::sleep(duration).await;
}
