//! Drop in pictures, and get the sizes and formats that a web site needs.

mod config;
mod demo;
mod desk;
mod folder;
mod page;
mod picture;
mod store;
mod web;
mod worker;

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::thread::available_parallelism;
use std::{env, future::pending, process::ExitCode, sync::Arc, time::Duration};

use anyhow::{bail, ensure};
use live_page::{Board, GRACE_PERIOD, RESTART_POLICY, Server, listen, supervisor};
use parking_lot::Mutex;
use shutdown::{Shutdown, signal};
use supervisor::Supervisor;
use tokio::{runtime::Runtime, sync::RwLock, time::timeout};

use crate::{config::Config, desk::Desk, store::Store, worker::Worker};

fn main() -> ExitCode {
    run().unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::FAILURE
    })
}

fn run() -> anyhow::Result<ExitCode> {
    let arguments: Vec<_> = env::args_os().skip(1).collect();
    let words: Vec<_> = arguments.iter().map(|it| it.to_str().unwrap_or_default()).collect();
    let (listen, mut temporary) = ("127.0.0.1:0".to_owned(), None);
    let (config, files) = match words[..] {
        ["--help" | "-h"] => {
            print!("{}", include_str!("../help.txt"));
            return Ok(ExitCode::SUCCESS);
        }
        // The child of a worker.
        ["--one", task] => return picture::one(&serde_json::from_str(task)?),
        ["work", first] => return Runtime::new()?.block_on(work(first)),
        [] => {
            let store = temporary.insert(tempfile::tempdir()?).path().to_owned();
            (Config { listen, store, ..Config::default() }, vec![])
        }
        [_] if Path::new(&arguments[0]).is_dir() => {
            let (folder, url) = (Path::new(&arguments[0]), Some(String::new()));
            let store = folder.join("photos");
            let files = folder::find(folder, &store)?;
            ensure!(!files.is_empty(), "there are no pictures in {}", folder.display());
            (Config { listen, store, url, ..Config::default() }, files)
        }
        [_] => (Config::read(arguments[0].as_ref())?, vec![]),
        _ => bail!("name a folder, a file, or nothing; --help tells more"),
    };
    Runtime::new()?.block_on(serve(config, words.is_empty(), files))
}

/// Does these files, or serves until it is told to stop.
async fn serve(config: Config, is_demo: bool, photos: Vec<PathBuf>) -> anyhow::Result<ExitCode> {
    let listener = listen(&config.listen).await?;
    let address = listener.local_addr()?;
    let plan = config.picture;
    let is_generated = config.token.is_none();
    let is_private = address.ip().is_loopback();
    ensure!(is_private || !is_generated, "others can reach {address}: that needs a `token`");
    // Even loopback needs a token, because a reverse proxy makes every request look local.
    let token = config.token.map_or_else(random_token, Ok)?;
    let here = format!("http://{address}/");
    let (url, shutdown) = (config.url.unwrap_or_else(|| here.clone()), Shutdown::new());
    let store = Store::open(&config.store).await?;
    let (board, given, files) = (Board::default(), Mutex::default(), RwLock::default());
    let desk = Desk { store, plan, url, board, shutdown: shutdown.clone(), given, files };
    let (desk, server) = (Arc::new(desk), Server::new(&shutdown));
    let site = web::site(&desk, &server, token.clone());
    shutdown.spawn("the server", server.serve(listener, site));
    let supervisor = supervisor(&shutdown);
    let shown = Arc::clone(&desk);
    supervisor.spawn("the page", RESTART_POLICY, move |_| web::paint(Arc::clone(&shown)));
    employ(&supervisor, &Worker::new(&here, Some(token.clone()), &shutdown)?, config.workers);

    let password = if is_generated { &token } else { "TOKEN" };
    println!("{here}");
    println!("Drop pictures on http://:{password}@{address}/ or upload one with");
    println!("curl -u :{password} -T photo.jpg {here}");
    let work = async {
        if !photos.is_empty() {
            return folder::work(&desk, photos).await;
        }
        desk.resume().await?;
        if is_demo {
            demo::send(&desk).await?;
        }
        pending().await
    };
    let stopped =
        tokio::select! { aside = work => Some(aside?), _ = shutdown.run(signal()) => None };
    shutdown.stop();
    shutdown.finish(GRACE_PERIOD).await;
    desk.given.lock().clear(); // what was in work waits for the next start
    for queue in [&desk.store.now, &desk.store.later] {
        let _ = timeout(Duration::from_secs(1), queue.dead_letters()).await; // it is answered after all that was said before
    }
    Ok(if stopped.is_none_or(|aside| aside == 0) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn random_token() -> io::Result<String> {
    let mut bytes = [0; 16];
    File::open("/dev/urandom")?.read_exact(&mut bytes)?;
    Ok(format!("{:032x}", u128::from_le_bytes(bytes)))
}

/// Works for another machine, until it is told to stop.
async fn work(first: &str) -> anyhow::Result<ExitCode> {
    let shutdown = Shutdown::new();
    let worker = Worker::new(first, env::var("PHOTOS_TOKEN").ok(), &shutdown)?;
    let supervisor = supervisor(&shutdown);
    employ(&supervisor, &worker, None);
    println!("Works for {first}");
    shutdown.run(signal()).await;
    shutdown.finish(GRACE_PERIOD).await;
    Ok(ExitCode::SUCCESS)
}

/// One for each core, and one more for what is urgent while they are busy.
fn employ(supervisor: &Supervisor, worker: &Arc<Worker>, count: Option<usize>) {
    let count = count.unwrap_or_else(|| available_parallelism().map_or(1, usize::from));
    for number in 0..count + usize::from(count > 0) {
        let worker = Arc::clone(worker);
        supervisor
            .spawn("a worker", RESTART_POLICY, move |_| Arc::clone(&worker).work(number == count));
    }
}
