//! Accepts pictures, leases their jobs to workers, and stores what the workers report.
//!
//! A picture's life is five durable writes, always in this order:
//!
//! 1. its original,
//! 2. its job, after which the upload is acknowledged,
//! 3. its converted files,
//! 4. the record that names those files,
//! 5. the end of its job.
//!
//! Each write refers only to earlier ones, so a crash or a cancelled request between any two does no
//! harm. Before 2, the client has no answer and must upload again. After 2, the job stays in the
//! queue until 5, and repeating 3 and 4 writes the same content under the same names. That is why
//! there is no recovery code, and no lock around the writes.

use std::collections::{HashMap, VecDeque};
use std::mem;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result};
use axum::body::Bytes;
use futures_util::future::try_join_all;
use job_queue::database::{Lease, Priority};
use parking_lot::Mutex;
use tracing::warn;

use crate::protocol::{Jpeg, LEASE, Report};
use crate::sleep;
use crate::store::{Job, Outcome, Record, Store};

/// How many finished pictures the page shows.
const MAX_RECENT: usize = 24;
const EXPIRY_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Coordinator {
    pub(crate) store: Store,
    /// The jobs that workers have, by ticket.
    assignments: Mutex<HashMap<String, Assignment>>,
    /// The pictures that were finished last, newest first.
    recent: Mutex<VecDeque<Record>>,
}

/// A job that a worker has.
///
/// Workers cannot reach the database, so the coordinator holds the lease for them. It renews itself
/// until it is dropped, which returns the job to the queue.
struct Assignment {
    lease: Lease<Job>,
    last_heartbeat: Instant,
}

/// What a worker needs for a job.
pub(crate) struct Task {
    pub(crate) ticket: String,
    pub(crate) original: Bytes,
}

pub(crate) enum Status {
    Unknown,
    Unfinished,
    Finished(Outcome),
}

impl Coordinator {
    pub(crate) async fn new(store: Store) -> Result<Self> {
        let recent = store.newest_records(MAX_RECENT).await?;
        Ok(Self { store, assignments: Mutex::default(), recent: Mutex::new(recent.into()) })
    }

    /// Adds a picture and returns its ID. Once this has returned, the picture survives a crash.
    pub(crate) async fn add(&self, name: String, original: Bytes) -> Result<String> {
        // IDs start with the time, so that they sort by age.
        let milliseconds = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis();
        let id = format!("{milliseconds:012x}{:016x}", fastrand::u64(..));

        self.store.originals.write(&id, original).await?;
        self.store.queue.push(Priority::Normal, Job { id: id.clone(), name }).await?;
        Ok(id)
    }

    /// Waits for a job, and assigns it to the calling worker.
    ///
    /// # Cancel safety
    ///
    /// Cancelling this loses no job, because a dropped lease returns its job to the queue.
    pub(crate) async fn assign(&self) -> Result<Task> {
        let lease = self.store.queue.next().await?;
        let original = self.store.originals.read(&lease.id).await?;
        let original = original.with_context(|| format!("the original {} is missing", lease.id))?;

        let ticket = format!("{:032x}", fastrand::u128(..));
        let assignment = Assignment { lease, last_heartbeat: Instant::now() };
        self.assignments.lock().insert(ticket.clone(), assignment);
        Ok(Task { ticket, original })
    }

    /// Records a heartbeat and returns the ticket's job, or `None` if the lease has ended.
    pub(crate) fn renew(&self, ticket: &str) -> Option<Job> {
        let mut assignments = self.assignments.lock();
        let assignment = assignments.get_mut(ticket)?;
        assignment.last_heartbeat = Instant::now();
        Some(Job::clone(&assignment.lease))
    }

    /// Stores a worker's report, and ends its job. Returns `false` if the lease had already ended.
    ///
    /// If a file cannot be stored, the worker keeps its lease and can send the report again.
    pub(crate) async fn finish(&self, ticket: &str, report: Report) -> Result<bool> {
        let Some(Job { id, name }) = self.renew(ticket) else { return Ok(false) };
        let outcome = match report {
            Ok(jpegs) => {
                let writes = jpegs.into_iter().map(|jpeg| self.write_file(&id, jpeg));
                Outcome::Converted { files: try_join_all(writes).await? }
            }
            Err(reason) => Outcome::Failed { reason },
        };
        let record = Record { id, name, outcome };
        self.store.write_record(&record).await?;
        self.remember(record);

        // If the lease has expired during the writes, another worker will repeat them.
        let assignment = self.assignments.lock().remove(ticket);
        if let Some(Assignment { lease, .. }) = assignment {
            lease.done().await?;
        }
        Ok(true)
    }

    /// Takes the jobs away from workers that have stopped sending heartbeats. It never returns.
    pub(crate) async fn expire_leases(&self) {
        loop {
            sleep(EXPIRY_INTERVAL).await;
            let expired: Vec<_> = self
                .assignments
                .lock()
                .extract_if(|_, assignment| assignment.last_heartbeat.elapsed() > LEASE)
                .collect();
            for (_, Assignment { lease, .. }) in expired {
                warn!(picture = lease.id, attempt = lease.attempt(), "a worker has gone silent");
                lease.fail("its worker went silent");
            }
        }
    }

    /// Gives all jobs back at shutdown, so that a restart does not use up one of their attempts.
    pub(crate) async fn release_leases(&self) {
        let assignments = mem::take(&mut *self.assignments.lock());
        for Assignment { lease, .. } in assignments.into_values() {
            lease.retry_after(Duration::ZERO);
        }
        // The queue answers this only after it has written the calls above.
        let _ = self.store.queue.stats().await;
    }

    pub(crate) async fn status(&self, id: &str) -> Result<Status> {
        if let Some(record) = self.store.read_record(id).await? {
            return Ok(Status::Finished(record.outcome));
        }
        for letter in self.store.queue.dead_letters().await? {
            let job: Job = serde_json::from_str(&letter.body)?;
            if job.id == id {
                let reason = format!("every attempt has failed: {}", letter.last_error);
                return Ok(Status::Finished(Outcome::Failed { reason }));
            }
        }
        let is_known = self.store.originals.contains(id).await?;
        Ok(if is_known { Status::Unfinished } else { Status::Unknown })
    }

    /// Returns the jobs that workers have, newest first.
    pub(crate) fn leased(&self) -> Vec<Job> {
        let assignments = self.assignments.lock();
        let mut jobs: Vec<_> = assignments.values().map(|held| Job::clone(&held.lease)).collect();
        jobs.sort_unstable_by(|left, right| right.id.cmp(&left.id));
        jobs
    }

    pub(crate) fn recent(&self) -> VecDeque<Record> {
        self.recent.lock().clone()
    }

    /// Writes a converted file, and returns its name.
    async fn write_file(&self, id: &str, jpeg: Jpeg) -> Result<String> {
        let name = format!("{id}-{}.jpg", jpeg.width);
        self.store.output.write(&name, jpeg.content.into()).await?;
        Ok(name)
    }

    fn remember(&self, record: Record) {
        let mut recent = self.recent.lock();
        // A job can run twice.
        recent.retain(|other| other.id != record.id);
        recent.push_front(record);
        recent.truncate(MAX_RECENT);
    }
}
