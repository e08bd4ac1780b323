//! Accepts pictures, leases their jobs to workers, and stores the results.
//!
//! Every change is made in the same order: first the files, then the row that names them, and then
//! the job for the next step. A crash can therefore never leave a row that names a missing file. It
//! can leave a row without a job, so after a restart or a failed write, the jobs of all unfinished
//! rows are queued again.
//!
//! A row is only updated if it still has the revision that its job was queued for. A step may run
//! twice, but only one run counts.

use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use axum::body::Bytes;
use futures_util::future::try_join_all;
use job_queue::database::{JobQueue, Lease};
use parking_lot::Mutex;
use tokio::select;
use tokio::sync::{Notify, RwLock, watch};
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::config::{Config, Plan};
use crate::disk::{self, NewFile};
use crate::output::Output;
use crate::picture::{Picture, Step};
use crate::protocol::{Failure, LEASE, Results, Task};
use crate::store::{Job, Store};
use crate::{health, log, sleep};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How many removals the live page is told about.
const MAX_REMOVED: usize = 100;

pub(crate) struct Coordinator {
    pub(crate) store: Store,
    pub(crate) output: Output,
    plan: Plan,
    /// The jobs that workers are running, by ticket: the random ID with which a worker reports back.
    assignments: Mutex<HashMap<String, Assignment>>,
    /// Shared while files and the row that names them are written, and exclusive during a removal.
    /// Otherwise a removal could delete a file that an identical picture is about to name.
    files: RwLock<()>,
    /// Protects the originals from removals, as `files` does the converted files. It is a separate
    /// lock so that a slow output does not block uploads.
    originals: RwLock<()>,
    /// The numbers of the pictures that were removed last.
    removed: Mutex<VecDeque<i64>>,
    changed: Notify,
    write_failed: Notify,
    /// No jobs are handed out while their results could not be stored.
    is_paused: watch::Sender<bool>,
}

/// A job that a worker has. The lease stays here, where it renews itself until it is dropped.
struct Assignment {
    lease: Lease<Job>,
    last_heartbeat: Instant,
}

impl Coordinator {
    pub(crate) async fn open(config: &Config) -> Result<Self> {
        let store = Store::open(config).await;
        let folder = config.store.display();
        Ok(Self {
            store: store.with_context(|| format!("cannot open the store {folder}"))?,
            output: Output::open(config.output.as_deref(), &config.store).await?,
            plan: config.picture.clone(),
            assignments: Mutex::default(),
            files: RwLock::default(),
            originals: RwLock::default(),
            removed: Mutex::default(),
            changed: Notify::new(),
            write_failed: Notify::new(),
            is_paused: watch::Sender::new(false),
        })
    }

    /// Adds a picture and returns its hash. Once this has returned, the picture survives a crash.
    ///
    /// Like all methods that change a picture, this must not be cancelled, except at shutdown.
    pub(crate) async fn add(&self, original: NewFile, name: &str) -> Result<String> {
        let hash = original.hash();
        let bytes = original.length();
        let _originals = self.originals.read().await;
        block_in_place(|| original.persist(&hash))?;

        self.run_write(async {
            self.store.insert(&hash, name, bytes).await?;
            let mut picture = self.store.get(&hash).await?.context("the new row is missing")?;
            if matches!(picture.step, Step::Failed | Step::Removing) {
                picture.start_over();
                return self.save(&picture).await;
            }
            self.store.enqueue(&picture).await
        })
        .await?;
        Ok(hash)
    }

    /// Converts a failed picture again.
    pub(crate) async fn retry(&self, hash: &str) -> Result<()> {
        let _files = self.files.read().await;
        let picture = self.store.get(hash).await?;
        if let Some(mut picture) = picture.filter(|picture| picture.step == Step::Failed) {
            picture.start_over();
            self.save(&picture).await?;
        }
        Ok(())
    }

    /// Deletes a picture, its original, and those of its files that no other picture has.
    pub(crate) async fn remove(&self, hash: &str) -> Result<()> {
        let files = self.files.write().await;
        let Some(mut picture) = self.store.get(hash).await? else { return Ok(()) };
        picture.start_removing();
        self.save(&picture).await?;
        drop(files);
        self.run_write(self.finish_removal(hash)).await
    }

    /// Waits until a picture may have changed since the last call. Only one task may call this.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    pub(crate) fn recently_removed(&self) -> VecDeque<i64> {
        self.removed.lock().clone()
    }

    pub(crate) fn is_paused(&self) -> bool {
        *self.is_paused.borrow()
    }

    /// Waits for a job, and assigns it to the calling worker.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: a dropped lease returns its job to the queue.
    pub(crate) async fn assign(&self, is_urgent_only: bool) -> Result<Task> {
        loop {
            self.is_paused.subscribe().wait_for(|is_paused| !is_paused).await?;
            let lease = select! {
                biased;
                lease = self.store.urgent.next() => lease?,
                lease = self.store.background.next(), if !is_urgent_only => lease?,
            };
            let picture = self.picture_to_convert(&lease).await?;
            if let Some(picture) = picture {
                return Ok(self.issue_ticket(lease, picture));
            }
            lease.done().await?;
        }
    }

    /// Records a heartbeat. Returns `false` if the ticket is no longer valid.
    pub(crate) fn renew(&self, ticket: &str) -> bool {
        let mut assignments = self.assignments.lock();
        let Some(assignment) = assignments.get_mut(ticket) else { return false };
        assignment.last_heartbeat = Instant::now();
        true
    }

    /// Stores a worker's results. Returns `false` if the ticket is no longer valid.
    ///
    /// An error drops the lease, so the job is repeated.
    pub(crate) async fn accept_results(&self, ticket: &str, message: Bytes) -> Result<bool> {
        let Some(lease) = self.redeem(ticket).await else { return Ok(false) };
        let results = Results::decode(message)?;
        let _files = self.files.read().await;
        let Some(mut picture) = self.store.picture_of(&lease).await? else { return Ok(false) };

        let converted = results.files.iter().zip(&results.contents);
        let writes = converted.map(|(file, content)| self.output.put(&file.name, content.clone()));
        self.run_write(try_join_all(writes)).await?;

        picture.finish_step(results);
        self.save(&picture).await?;
        lease.done().await?;
        Ok(true)
    }

    /// Records a failed conversion. Returns `false` if the ticket is no longer valid.
    pub(crate) async fn accept_failure(&self, ticket: &str, failure: Failure) -> Result<bool> {
        let Some(lease) = self.redeem(ticket).await else { return Ok(false) };
        let _files = self.files.read().await;
        let Some(mut picture) = self.store.picture_of(&lease).await? else { return Ok(false) };

        log(format!("{}: {}", picture.name(), failure.reason));
        picture.record_failure(failure);
        self.save(&picture).await?;
        lease.done().await?;
        Ok(true)
    }

    /// Does the background work, until it is dropped.
    pub(crate) async fn maintain(&self) -> Infallible {
        select! {
            never = self.expire_silent_workers() => never,
            never = self.recover_from_failures() => never,
        }
    }

    /// Returns all jobs to their queues at shutdown, so that they need not wait for a timeout.
    pub(crate) async fn release_leases(&self) {
        self.assignments.lock().clear();
        // Wait until the releases are written. The dead letters are not needed, but a queue answers
        // that query only after it has written everything that was submitted before.
        let flush = [&self.store.urgent, &self.store.background].map(JobQueue::dead_letters);
        let _ = timeout(Duration::from_secs(1), try_join_all(flush)).await;
    }

    /// Looks up a job's picture.
    ///
    /// Returns `None` if the job is obsolete, or if the original is missing. In the latter case,
    /// the picture is marked as failed.
    async fn picture_to_convert(&self, job: &Job) -> Result<Option<Picture>> {
        let Some(mut picture) = self.store.picture_of(job).await? else { return Ok(None) };
        if self.store.originals.join(&picture.hash).try_exists()? {
            return Ok(Some(picture));
        }
        let reason = "the original is missing".to_owned();
        picture.record_failure(Failure { reason, is_permanent: true });
        self.save(&picture).await?;
        Ok(None)
    }

    /// Keeps a lease under a new ticket, and returns the task for the worker.
    fn issue_ticket(&self, lease: Lease<Job>, picture: Picture) -> Task {
        let ticket = format!("{:032x}", fastrand::u128(..));
        let assignment = Assignment { lease, last_heartbeat: Instant::now() };
        self.assignments.lock().insert(ticket.clone(), assignment);
        let Picture { hash, bytes, step, .. } = picture;
        Task { ticket, hash, bytes, step, plan: self.plan.clone() }
    }

    /// Takes the lease of a worker that is reporting back, unless it has expired.
    async fn redeem(&self, ticket: &str) -> Option<Lease<Job>> {
        let lease = self.assignments.lock().remove(ticket)?.lease;
        // Running an empty future only checks the lease: `run` returns `None` if another worker may
        // have the job by now.
        lease.run(async {}).await?;
        Some(lease)
    }

    /// Writes a picture's row, and queues its next step.
    async fn save(&self, picture: &Picture) -> Result<()> {
        self.run_write(async {
            self.store.update(picture).await?;
            let Some(updated) = self.store.get(&picture.hash).await? else { return Ok(()) };
            self.store.enqueue(&updated).await
        })
        .await
    }

    /// Deletes the files and then the row of a picture that is marked for removal.
    async fn finish_removal(&self, hash: &str) -> Result<()> {
        let _files = self.files.write().await;
        let Some(picture) = self.get_if_removing(hash).await? else { return Ok(()) };
        let shared = self.store.shared_files(&picture).await?;
        for file in picture.files.iter().filter(|file| !shared.contains(&file.name)) {
            self.output.delete(&file.name).await?;
        }

        // If the picture was added again in the meantime, its files are about to be made again.
        let _originals = self.originals.write().await;
        let Some(picture) = self.get_if_removing(hash).await? else { return Ok(()) };
        disk::remove_if_present(&self.store.originals.join(hash)).await?;
        self.store.delete(&picture).await?;

        let mut removed = self.removed.lock();
        removed.push_front(picture.number);
        removed.truncate(MAX_REMOVED);
        Ok(())
    }

    async fn get_if_removing(&self, hash: &str) -> Result<Option<Picture>> {
        let picture = self.store.get(hash).await?;
        Ok(picture.filter(|picture| picture.step == Step::Removing))
    }

    /// Drops the leases of workers that have stopped sending heartbeats, which requeues their jobs.
    async fn expire_silent_workers(&self) -> Infallible {
        loop {
            sleep(CHECK_INTERVAL).await;
            let mut assignments = self.assignments.lock();
            assignments.retain(|_, assignment| assignment.last_heartbeat.elapsed() < LEASE);
        }
    }

    /// Runs a write. Then it wakes the live page and, after an error, the task that recovers.
    async fn run_write<T>(&self, write: impl Future<Output = Result<T>>) -> Result<T> {
        let result = write.await;
        self.changed.notify_one();
        if result.is_err() {
            self.write_failed.notify_one();
        }
        result
    }

    /// Resumes unfinished pictures at startup, and again whenever writing works after a failure.
    async fn recover_from_failures(&self) -> Infallible {
        loop {
            self.is_paused.send_replace(false);
            match self.resume().await {
                // `Notify` remembers a failure that happened during `resume`.
                Ok(()) => self.write_failed.notified().await,
                Err(error) => log(format!("cannot resume unfinished pictures: {error:#}")),
            }

            self.is_paused.send_replace(true);
            log("a write has failed, so conversions are paused");
            sleep(CHECK_INTERVAL).await;
            while self.check_writable().await.is_err() {
                sleep(CHECK_INTERVAL).await;
            }
            log("conversions are resumed");
        }
    }

    async fn check_writable(&self) -> Result<()> {
        health::check_free_space(&self.store.originals).await?;
        self.output.check_writable().await
    }

    /// Finishes the interrupted removals, and queues a job for every other unfinished picture.
    async fn resume(&self) -> Result<()> {
        for picture in self.store.unfinished().await? {
            if picture.step == Step::Removing {
                self.run_write(self.finish_removal(&picture.hash)).await?;
            } else {
                self.store.enqueue(&picture).await?;
            }
        }
        Ok(())
    }
}
