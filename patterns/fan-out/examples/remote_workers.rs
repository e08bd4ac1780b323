//! Splits a task among remote workers, and collects an answer or an error from each of them under
//! one deadline. The task here is to count the primes below a limit.
//!
//! `cargo run -p fan-out --example remote_workers`
//!
//! That starts ten workers on loopback, of which one is down and one hangs. For real workers, add
//! `-- serve 0.0.0.0:7000` on each machine, and call them with `-- count 1000000 HOST:7000 ...`.
//! They have 30 seconds to answer.
//!
//! The workers have no authentication, so keep them on a private network. A part that fails is not
//! tried again. If you need that, use the job queue in `patterns/more/job-queue`.
//!
//! In your own project, it needs these crates:
//!
//! ```sh
//! cargo add fan-out --path ../concurrency-cookbook/patterns/fan-out
//! cargo add tokio -F full
//! cargo add anyhow
//! cargo add axum@0.8
//! cargo add reqwest
//! ```

use std::env;
use std::ops::Range;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use axum::{Router, extract::Path, http::StatusCode, routing::post};
use fan_out::fan_out;
use reqwest::Client;
use tokio::net::TcpListener;
use tokio::sync::{Semaphore, oneshot};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, timeout_at};

const USAGE: &str = "\
usage: remote_workers                           runs a demonstration
       remote_workers serve HOST:PORT           starts a worker
       remote_workers count LIMIT HOST:PORT...  lets these workers count the primes below LIMIT";
const TIMEOUT: Duration = Duration::from_secs(30);
/// A worker refuses more parts than this at a time. In the demo, all workers share this limit.
const MAX_RUNNING: usize = 10;

/// The numbers that one worker has to check.
struct Part<'a> {
    worker: &'a str,
    numbers: Range<u32>,
}

#[tokio::main]
async fn main() -> ExitCode {
    let Err(error) = run().await else { return ExitCode::SUCCESS };
    eprintln!("error: {error:#}");
    ExitCode::FAILURE
}

async fn run() -> Result<()> {
    let arguments: Vec<_> = env::args().skip(1).collect();
    if arguments.iter().any(|argument| argument == "--help" || argument == "-h") {
        println!("{USAGE}");
        return Ok(());
    }
    match arguments.as_slice() {
        [] => demo().await,
        [command, address] if command == "serve" => {
            let listener = TcpListener::bind(address).await;
            let listener = listener.with_context(|| format!("cannot listen on {address}"))?;
            println!("listening on {}", listener.local_addr()?);
            serve(listener).await
        }
        [command, limit, workers @ ..] if command == "count" && !workers.is_empty() => {
            let limit = limit.parse().with_context(|| format!("{limit} is not a valid LIMIT"))?;
            for worker in workers {
                ensure!(is_address(worker), "{worker} is not of the form HOST:PORT");
            }
            let missing = count_primes(limit, workers, TIMEOUT).await?;
            ensure!(missing == 0, "{missing} of {} parts are missing", workers.len());
            Ok(())
        }
        _ => bail!("cannot understand `{}`\n{USAGE}", arguments.join(" ")),
    }
}

fn is_address(text: &str) -> bool {
    let Some((host, port)) = text.rsplit_once(':') else { return false };
    !host.is_empty() && !host.contains('/') && port.parse::<u16>().is_ok()
}

/// Prints each worker's answer and their sum, and returns the number of parts that are missing.
async fn count_primes(limit: u32, workers: &[String], timeout: Duration) -> Result<usize> {
    let client = Client::builder().no_proxy().build()?;
    let parts = split(limit, workers);
    println!("asking {} workers, and waiting for up to {timeout:?}", workers.len());

    // A timeout around the whole fan-out would also discard the answers that have arrived.
    let deadline = Instant::now() + timeout;
    let answers =
        fan_out(&parts, parts.len(), async |part| timeout_at(deadline, ask(&client, part)).await?)
            .await;

    let mut total = 0;
    let mut missing = 0;
    for (Part { worker, numbers }, answer) in parts.iter().zip(answers) {
        match answer {
            Ok(primes) => {
                println!("{worker} has found {primes} primes in {numbers:?}");
                total += u64::from(primes);
            }
            Err(error) => {
                println!("{worker} has failed, so {numbers:?} is missing: {}", error.root_cause());
                missing += 1;
            }
        }
    }
    println!("{total} primes in {} of {} parts", parts.len() - missing, parts.len());
    Ok(missing)
}

fn split(limit: u32, workers: &[String]) -> Vec<Part<'_>> {
    let size = limit.div_ceil(workers.len() as u32);
    let mut parts = Vec::new();
    let mut start: u32 = 0;
    for worker in workers {
        let end = start.saturating_add(size).min(limit);
        parts.push(Part { worker, numbers: start..end });
        start = end;
    }
    parts
}

async fn ask(client: &Client, part: &Part<'_>) -> Result<u32> {
    let url = format!("http://{}/primes/{}/{}", part.worker, part.numbers.start, part.numbers.end);
    let response = client.post(url).send().await?;
    let text = response.error_for_status()?.text().await?;
    text.parse().map_err(|_| anyhow!("the answer is not a number of primes"))
}

async fn serve(listener: TcpListener) -> Result<()> {
    let routes = Router::new().route("/primes/{start}/{end}", post(work));
    Ok(axum::serve(listener, routes).await?)
}

/// Counts the primes of one part, or refuses it if too many are running.
async fn work(Path((start, end)): Path<(u32, u32)>) -> Result<String, StatusCode> {
    static RUNNING: Semaphore = Semaphore::const_new(MAX_RUNNING);

    let permit = RUNNING.try_acquire().map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
    // If the caller disconnects, axum drops this future with `answer`, and the counting stops.
    let (reply, answer) = oneshot::channel();
    spawn_blocking(move || {
        let _permit = permit;
        let numbers = (start..end).take_while(|_| !reply.is_closed());
        let primes = numbers.filter(|&number| is_prime(number)).count();
        let _ = reply.send(primes);
    });
    let primes = answer.await.map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
    Ok(primes.to_string())
}

fn is_prime(number: u32) -> bool {
    number >= 2 && (2..=number.isqrt()).all(|divisor| !number.is_multiple_of(divisor))
}

/// Two parts are missing on purpose, so this does not end with an error.
async fn demo() -> Result<()> {
    let mut workers = Vec::new();
    let mut listeners = Vec::new();
    for _ in 0..10 {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        workers.push(listener.local_addr()?.to_string());
        listeners.push(listener);
    }
    let _hanging = listeners.remove(6); // Its port stays open, but nothing answers.
    drop(listeners.remove(2)); // This worker is down.
    for listener in listeners {
        tokio::spawn(serve(listener));
    }
    count_primes(200_000, &workers, Duration::from_secs(2)).await?;
    Ok(())
}
