//! Fetches jobs from the coordinator, runs each in a child process, and reports the outcome.
//!
//! A worker never decodes a picture itself, so it keeps sending heartbeats whatever the child does.

use std::convert::Infallible;
use std::os::unix::process::ExitStatusExt as _;
use std::process::{ExitStatus, Stdio};
use std::thread::available_parallelism;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use live_page::RESTART_POLICY;
use reqwest::{Client, RequestBuilder, Response, StatusCode, Url};
use sha2::{Digest as _, Sha256};
use shutdown::Shutdown;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::process::{ChildStdin, Command};
use tokio::time::timeout;
use tokio::{select, try_join};

use crate::config::Plan;
use crate::disk::short_hash;
use crate::protocol::{Failure, LEASE, TRANSFER_TIMEOUT, Task};
use crate::{convert, log, sleep};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);
const HEARTBEAT_INTERVAL: Duration = LEASE.checked_div(4).unwrap();
/// A conversion may take this many times its limit of CPU time, because the machine may be busy.
const WALL_CLOCK_FACTOR: u64 = 10;
const MAX_STDERR_BYTES: u64 = 10_000;
/// The signal that Linux sends when a process has used up its CPU time.
const SIGXCPU: i32 = 24;

#[derive(Clone)]
pub(crate) struct Worker {
    /// The coordinator's URL, followed by the protocol's version.
    base_url: String,
    token: String,
    client: Client,
    shutdown: Shutdown,
}

enum Outcome {
    /// Contains the encoded [`Results`](crate::protocol::Results).
    Converted(Vec<u8>),
    Failed(Failure),
}

impl Worker {
    pub(crate) fn new(coordinator: &str, token: &str, shutdown: &Shutdown) -> Result<Self> {
        let base_url = format!("{}/v1", coordinator.trim_end_matches('/'));
        let is_http = Url::parse(&base_url).is_ok_and(|url| url.scheme().starts_with("http"));
        ensure!(is_http, "the address must start with http:// or https://");
        ensure!(
            !coordinator.contains('@'),
            "the token belongs in PHOTOS_TOKEN, not in the address"
        );

        let mut builder = Client::builder();
        if coordinator.starts_with("http://") {
            // Loading the system's certificates fails on a machine that has none.
            builder = builder.tls_certs_only([]);
        }
        let client = builder
            .no_proxy()
            .connect_timeout(CONNECT_TIMEOUT)
            .read_timeout(TRANSFER_TIMEOUT)
            .build()?;
        Ok(Self { base_url, token: token.to_owned(), client, shutdown: shutdown.clone() })
    }

    /// Starts `count` tasks, by default one per core, and one more that only takes urgent jobs. A
    /// new picture therefore does not have to wait for a slow AVIF.
    pub(crate) fn spawn(self, count: Option<usize>) {
        let count = count.unwrap_or_else(|| available_parallelism().map_or(1, usize::from));
        let mut queues = vec!["any"; count];
        if count > 0 {
            queues.push("urgent");
        }
        let supervisor = live_page::supervisor(&self.shutdown);
        for queue in queues {
            let worker = self.clone();
            supervisor.spawn("a worker", RESTART_POLICY, move |_| worker.clone().run(queue));
        }
    }

    /// Runs one job after another until shutdown. Only the first error of an outage is logged.
    async fn run(self, queue: &'static str) {
        let mut was_failing = false;
        while let Some(result) = self.shutdown.run(self.run_job(queue)).await {
            if let Err(error) = &result {
                if !was_failing {
                    log(format!("worker: {error:#}"));
                }
                self.shutdown.run(sleep(RETRY_DELAY)).await;
            }
            was_failing = result.is_err();
        }
    }

    /// Fetches one job and runs it.
    ///
    /// An error is not the picture's fault. The job goes to another worker when its lease expires.
    async fn run_job(&self, queue: &str) -> Result<()> {
        let response = self.send(self.post("jobs", queue)).await?;
        if response.status() == StatusCode::NO_CONTENT {
            return Ok(());
        }
        let task: Task = serde_json::from_slice(&response.bytes().await?)?;
        select! {
            result = self.convert_and_report(&task) => result,
            never = self.send_heartbeats(&task.ticket) => match never {},
        }
    }

    async fn send_heartbeats(&self, ticket: &str) -> Infallible {
        loop {
            sleep(HEARTBEAT_INTERVAL).await;
            let _ = self.send(self.post("heartbeat", ticket).timeout(HEARTBEAT_INTERVAL)).await;
        }
    }

    async fn convert_and_report(&self, task: &Task) -> Result<()> {
        // The child limits its CPU time. This catches a hang that uses none.
        let limit = Duration::from_secs(WALL_CLOCK_FACTOR * task.plan.seconds);
        let outcome = match timeout(limit, self.convert(task)).await {
            Ok(outcome) => outcome?,
            Err(_) => crashed(format!("the conversion takes longer than {limit:?}")),
        };
        let report = match outcome {
            Outcome::Converted(results) => self.post("results", &task.ticket).body(results),
            Outcome::Failed(failure) => {
                self.post("failure", &task.ticket).body(serde_json::to_vec(&failure)?)
            }
        };
        self.send(report).await?;
        Ok(())
    }

    /// Streams the original into a child process. Dropping the future kills the child.
    async fn convert(&self, task: &Task) -> Result<Outcome> {
        // This path is the running program, even if an upgrade has replaced its file.
        let mut child = Command::new("/proc/self/exe")
            .args([convert::OPTION, &serde_json::to_string(task)?])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .context("cannot start a child process")?;
        // The child exits if its input is closed, so this stays open until the end.
        let mut stdin = child.stdin.take().expect("it is piped");
        let stdout = child.stdout.take().expect("it is piped");
        let stderr = child.stderr.take().expect("it is piped");

        let received_hash = self.stream_original(&task.hash, &mut stdin).await?;
        if received_hash != task.hash {
            return Ok(crashed("the original is damaged".to_owned()));
        }

        let (results, errors) =
            try_join!(read_all(stdout), read_all(stderr.take(MAX_STDERR_BYTES)))?;
        let status = child.wait().await?;
        if status.success() {
            return Ok(Outcome::Converted(results));
        }
        Ok(explain_exit(status, &String::from_utf8_lossy(&errors), &task.plan))
    }

    /// Downloads an original into a child's input, and returns the hash of what has arrived.
    async fn stream_original(&self, hash: &str, stdin: &mut ChildStdin) -> Result<String> {
        let url = format!("{}/originals/{hash}", self.base_url);
        let mut original = self.send(self.client.get(url)).await?;
        let mut hasher = Sha256::new();
        while let Some(chunk) = original.chunk().await? {
            hasher.update(&chunk);
            // This fails if the child has died. Its exit status will say why.
            let _ = stdin.write_all(&chunk).await;
        }
        Ok(short_hash(hasher))
    }

    fn post(&self, action: &str, argument: &str) -> RequestBuilder {
        self.client.post(format!("{}/{action}/{argument}", self.base_url))
    }

    async fn send(&self, request: RequestBuilder) -> Result<Response> {
        let response = request.bearer_auth(&self.token).send().await?;
        let status = response.status();
        ensure!(status.is_success(), "{status}: {}", response.text().await?.trim());
        Ok(response)
    }
}

async fn read_all(mut pipe: impl AsyncRead + Unpin) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    pipe.read_to_end(&mut bytes).await?;
    Ok(bytes)
}

/// Turns a child's unsuccessful exit into a sentence for the page.
fn explain_exit(status: ExitStatus, stderr: &str, plan: &Plan) -> Outcome {
    let last_line = stderr.lines().last().unwrap_or_default();
    if status.code() == Some(convert::BAD_PICTURE) {
        Outcome::Failed(Failure { reason: last_line.to_owned(), is_permanent: true })
    } else if status.signal() == Some(SIGXCPU) {
        crashed(format!("the conversion needs more than {} s of CPU time", plan.seconds))
    } else if stderr.contains("memory alloc") {
        crashed(format!("the conversion needs more than {} MB", plan.memory))
    } else {
        crashed(format!("the conversion crashed ({status}) {last_line}"))
    }
}

fn crashed(reason: String) -> Outcome {
    Outcome::Failed(Failure { reason, is_permanent: false })
}
