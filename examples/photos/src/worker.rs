//! A worker: a pipeline that fetches pictures, resizes them, compresses them, and reports back.
//!
//! Each stage has its own threads, and holds a bounded number of pictures. A stage that is full
//! stops reading from the one before it, so in the end the worker stops fetching. That is all the
//! flow control there is: a slow worker asks for fewer jobs.
//!
//! The stages keep their threads busy, so heartbeats are sent by tasks on the async runtime instead.
//! Each picture carries its heartbeat task through the pipeline, and dropping it stops the task.

use std::iter;
use std::num::NonZeroUsize;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use axum::body::Bytes;
// Reading an item leases a job, and this variant reads one only when a thread is free for it.
use pipeline::lock::{Limits, stage};
use reqwest::{Client, RequestBuilder, Response, StatusCode, Url};
use shutdown::Shutdown;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio_util::task::AbortOnDropHandle;
use tracing::warn;

use crate::protocol::{HEARTBEAT_INTERVAL, Jpeg, Report, TICKET_HEADER, TRANSFER_TIMEOUT};
use crate::{convert, sleep};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// How many pictures a stage holds in addition to one per thread. More would only keep jobs from
/// other workers.
const STAGE_CAPACITY: usize = 1;

#[derive(Clone)]
pub(crate) struct Worker {
    coordinator: Url,
    token: String,
    client: Client,
    shutdown: Shutdown,
}

/// A picture on its way through the pipeline.
struct Picture<T> {
    ticket: String,
    heartbeats: AbortOnDropHandle<()>,
    /// An `Err` from a stage would end the pipeline, so a bad picture travels on with its reason.
    content: Result<T, String>,
}

impl Worker {
    pub(crate) fn new(coordinator: Url, token: String, shutdown: &Shutdown) -> Result<Self> {
        let mut builder = Client::builder().no_proxy().connect_timeout(CONNECT_TIMEOUT);
        match coordinator.scheme() {
            // Loading the system's certificates fails on a machine that has none.
            "http" => builder = builder.tls_certs_only([]),
            "https" => {}
            _ => bail!("the coordinator's address must start with http:// or https://"),
        }
        let client = builder.timeout(TRANSFER_TIMEOUT).build()?;
        Ok(Self { coordinator, token, client, shutdown: shutdown.clone() })
    }

    /// Converts pictures until shutdown, and then finishes those that are in the pipeline.
    ///
    /// Fails if the coordinator refuses this worker.
    pub(crate) async fn run(self, threads: NonZeroUsize) -> Result<()> {
        spawn_blocking(move || self.run_pipeline(threads.get())).await?
    }

    fn run_pipeline(self, threads: usize) -> Result<()> {
        // The stages are ordinary threads, which use the runtime to wait for the network.
        let runtime = Handle::current();
        let fetch = {
            let worker = self.clone();
            let runtime = runtime.clone();
            // At shutdown this returns `None`. The input ends, and the stages drain one by one.
            move || runtime.block_on(worker.shutdown.run(worker.fetch()))
        };
        let resize = |picture: Picture<Bytes>| Ok(picture.map(|bytes| convert::resize(&bytes)));
        let compress = |picture: Picture<Vec<_>>| {
            Ok(picture.map(|sizes| sizes.iter().map(convert::compress).collect()))
        };
        let report = move |picture| runtime.block_on(self.report(picture));

        let limits = Limits { workers: threads, capacity: STAGE_CAPACITY };
        let resized = stage(iter::from_fn(fetch), limits, resize);
        let compressed = stage(resized, limits, compress);
        let reported = stage(compressed, limits, report);
        reported.collect()
    }

    /// Waits until it has leased and downloaded a picture, however long the coordinator is away.
    async fn fetch(&self) -> Result<Picture<Bytes>> {
        loop {
            let problem = match send(self.post("jobs")).await {
                Ok(response) if response.status() == StatusCode::NO_CONTENT => continue,
                Ok(response) => {
                    let status = response.status();
                    // Trying again does not help against a wrong token or another version.
                    ensure!(status.is_success(), "the coordinator refuses this worker: {status}");
                    match self.download(response).await {
                        Ok(picture) => return Ok(picture),
                        Err(error) => error,
                    }
                }
                Err(error) => error,
            };
            warn!("cannot fetch a job: {problem:#}");
            sleep(RETRY_DELAY).await;
        }
    }

    async fn download(&self, response: Response) -> Result<Picture<Bytes>> {
        let Some(ticket) = live_page::header(response.headers(), TICKET_HEADER) else {
            bail!("the response has no ticket");
        };
        let heartbeats = tokio::spawn(self.clone().send_heartbeats(ticket.clone()));
        let heartbeats = AbortOnDropHandle::new(heartbeats);
        Ok(Picture { ticket, heartbeats, content: Ok(response.bytes().await?) })
    }

    /// Ignores errors. If the lease is lost, the worker finds out when it reports.
    async fn send_heartbeats(self, ticket: String) {
        loop {
            sleep(HEARTBEAT_INTERVAL).await;
            let heartbeat = self.post(&format!("heartbeat/{ticket}"));
            let _ = send(heartbeat.timeout(HEARTBEAT_INTERVAL)).await;
        }
    }

    /// Sends a picture's report until it is stored or refused.
    ///
    /// While the disk is full or S3 is down, the pipeline therefore fills up and stands still,
    /// instead of converting pictures that cannot be stored.
    async fn report(&self, picture: Picture<Vec<Jpeg>>) -> Result<()> {
        let report: &Report = &picture.content;
        let body = Bytes::from(borsh::to_vec(report)?);
        let path = format!("report/{}", picture.ticket);
        loop {
            match send(self.post(&path).body(body.clone())).await {
                Ok(response) if response.status().is_success() => return Ok(()),
                Ok(response) => {
                    warn!("a report was refused, so its job is repeated: {}", response.status());
                    return Ok(());
                }
                Err(error) => warn!("cannot report: {error:#}"),
            }
            // At shutdown the report is dropped. Its job is still in the coordinator's queue.
            let Some(()) = self.shutdown.run(sleep(RETRY_DELAY)).await else { return Ok(()) };
        }
    }

    fn post(&self, path: &str) -> RequestBuilder {
        let coordinator = self.coordinator.as_str().trim_end_matches('/');
        self.client.post(format!("{coordinator}/v2/{path}")).bearer_auth(&self.token)
    }
}

impl<T> Picture<T> {
    /// Applies a step of the conversion. An error or a panic fails only this picture.
    fn map<U>(self, step: impl FnOnce(T) -> Result<U>) -> Picture<U> {
        let content = self.content.and_then(|content| {
            let result = catch_unwind(AssertUnwindSafe(|| step(content)));
            let result = result.unwrap_or_else(|_| Err(anyhow!("the conversion has panicked")));
            result.map_err(|error| format!("{error:#}"))
        });
        Picture { ticket: self.ticket, heartbeats: self.heartbeats, content }
    }
}

/// Sends a request. An error means that it is worth sending again.
async fn send(request: RequestBuilder) -> Result<Response> {
    let response = request.send().await?;
    if response.status().is_server_error() {
        bail!("{}: {}", response.status(), response.text().await?.trim());
    }
    Ok(response)
}
