//! The background task that does all the database work of one queue.
//!
//! It runs all requests that arrived during the previous transaction in the next one (group
//! commit), because syncing a hundred jobs to disk takes about as long as syncing one. Statements
//! are safe to repeat, so after an error it reconnects and runs the batch again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use sqlx::any::AnyRow;
use sqlx::{Error, Row as _};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, timeout};

use super::database::{Claim, Policy, Result, Update};
use super::sql::{self, Connection, millis};

/// A larger batch might not finish before the transaction times out.
const MAX_BATCH: usize = 1_000;
const RECONNECT_DELAY: Duration = Duration::from_millis(100);
/// A job can look ready while another process is claiming it. This keeps us from spinning on it.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(10);
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);
/// A full sweep also runs the statements that scan all waiting jobs.
const SWEEPS_PER_FULL_SWEEP: u32 = 60;
/// A timeout of about 30 years is as good as none, and adding it to an `Instant` cannot overflow.
const MAX_TIMEOUT: Duration = Duration::from_hours(30 * 365 * 24);

/// Sends requests to the writer, which exits when all handles are gone and its work is done.
#[derive(Clone, Debug)]
pub(super) struct WriterHandle {
    pub(super) policy: Policy,
    requests: mpsc::UnboundedSender<Request>,
}

impl WriterHandle {
    /// Connects to the database and spawns the writer.
    pub(super) async fn spawn(url: &str, policy: Policy) -> Result<Self> {
        let (requests, inbox) = mpsc::unbounded_channel();
        let mut writer = Writer {
            url: url.to_owned(),
            policy,
            requests: requests.downgrade(),
            connection: None,
            calls: Vec::new(),
            idle_workers: Vec::new(),
            keys_to_advance: BTreeSet::new(),
            last_sweep: Instant::now(),
            sweeps: 0,
        };

        let connection = with_timeout(policy.call_timeout(), writer.connect()).await?;
        writer.connection = Some(connection);
        tokio::spawn(writer.run(inbox));
        Ok(Self { policy, requests })
    }

    /// Queues one row for a statement. It is retried until `timeout` has passed, whether or not
    /// the returned future is polled.
    pub(super) fn submit(
        &self,
        statement: &'static str,
        row: Value,
        timeout: Duration,
    ) -> impl Future<Output = Result<Vec<String>>> + use<> {
        let (reply, receiver) = oneshot::channel();
        let deadline = Instant::now() + timeout.min(MAX_TIMEOUT);

        // If the writer is gone, this drops `reply`, which the receiver reports.
        let _ = self.requests.send(Request::Call(Call { statement, row, deadline, reply }));
        async { receiver.await.unwrap_or_else(|_| Err(Error::WorkerCrashed.into())) }
    }

    /// Waits until the writer has leased a job for this caller.
    pub(super) async fn claim(&self) -> Claim {
        let (reply, receiver) = oneshot::channel();
        let _ = self.requests.send(Request::Claim(reply));
        receiver.await.expect("a job queue must not outlive the runtime that it was opened in")
    }
}

#[derive(Debug)]
enum Request {
    Call(Call),
    Claim(oneshot::Sender<Claim>),
    /// Another process may have added a job.
    Wake,
}

/// One row for a statement. The reply has the output that the statement returned for the row.
#[derive(Debug)]
struct Call {
    statement: &'static str,
    row: Value,
    deadline: Instant,
    reply: oneshot::Sender<Result<Vec<String>>>,
}

/// The output of a batch, by statement and by the `id` of the input row as JSON text.
type Outputs = BTreeMap<(&'static str, String), Vec<String>>;

struct Writer {
    url: String,
    policy: Policy,
    /// Weak, so that the writer does not keep its own inbox open.
    requests: mpsc::WeakUnboundedSender<Request>,
    /// `None` after an error.
    connection: Option<Connection>,
    /// Calls stay here until their transaction has committed.
    calls: Vec<Call>,
    idle_workers: Vec<oneshot::Sender<Claim>>,
    /// Ordering keys that may have no active job, in which case their next job can start.
    keys_to_advance: BTreeSet<String>,
    last_sweep: Instant,
    /// The number of sweeps so far. Resetting it to 0 forces a full sweep right away.
    sweeps: u32,
}

impl Writer {
    async fn run(mut self, mut inbox: mpsc::UnboundedReceiver<Request>) {
        // A connection that hangs is replaced while there is still time to renew a lease.
        let step_timeout =
            (self.policy.lease / 3).clamp(Duration::from_secs(1), Duration::from_secs(5));
        let mut idle_time = Duration::ZERO;

        loop {
            let mut requests = Vec::new();
            let received = timeout(idle_time, inbox.recv_many(&mut requests, MAX_BATCH)).await;
            let is_closed = received == Ok(0);
            if is_closed && self.calls.is_empty() {
                return;
            }

            for request in requests {
                match request {
                    Request::Call(call) => self.calls.push(call),
                    Request::Claim(worker) => self.idle_workers.push(worker),
                    Request::Wake => {}
                }
            }
            self.idle_workers.retain(|worker| !worker.is_closed());

            let was_woken = received.is_ok();
            match with_timeout(step_timeout, self.step(was_woken)).await {
                Ok(time) => idle_time = time,
                Err(error) => {
                    self.fail_expired_calls(&Arc::new(error));
                    sleep(RECONNECT_DELAY).await;
                    idle_time = Duration::ZERO;
                }
            }
        }
    }

    /// Runs a transaction if one is needed. Returns how long to wait unless a request arrives.
    async fn step(&mut self, was_woken: bool) -> Result<Duration, Error> {
        // The connection is only put back on success, so an error or a timeout discards it.
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };

        let has_work =
            !self.calls.is_empty() || !self.keys_to_advance.is_empty() || self.is_sweep_due();
        let idle_time = if has_work {
            self.run_transaction(&mut connection).await?;
            Duration::ZERO
        } else if self.idle_workers.is_empty() {
            Duration::MAX
        } else {
            // Polling only reads, which is much cheaper than a transaction that finds nothing.
            let next_job_in =
                if was_woken { Duration::ZERO } else { connection.time_until_next_poll().await? };
            if next_job_in.is_zero() {
                self.run_transaction(&mut connection).await?;
            }
            next_job_in.max(MIN_POLL_INTERVAL)
        };

        self.connection = Some(connection);
        Ok(idle_time)
    }

    async fn run_transaction(&mut self, connection: &mut Connection) -> Result<(), Error> {
        let batch_size = self.calls.len().min(MAX_BATCH);

        connection.query(sql::BEGIN, None).await?;
        let dead_letter_keys = self.maintain(connection).await?;
        let outputs = run_calls(&self.calls[..batch_size], connection).await?;
        let claimed_rows = self.claim_jobs(connection).await?;
        connection.query("COMMIT", None).await?;

        // Keys are advanced in the next transaction, which sees what other processes committed
        // during this one.
        self.keys_to_advance = dead_letter_keys;
        self.complete_calls(batch_size, &outputs);
        self.hand_out_jobs(&claimed_rows)?;

        if batch_size > 0 {
            connection.notify_other_processes().await?;
        }
        Ok(())
    }

    /// Makes jobs ready whose time or turn has come. Returns the ordering keys of the jobs that
    /// became dead letters because their last lease expired.
    async fn maintain(&mut self, connection: &mut Connection) -> Result<BTreeSet<String>, Error> {
        let is_sweep_due = self.is_sweep_due();
        if is_sweep_due {
            self.sweep(connection).await?;
        }

        if !self.keys_to_advance.is_empty() {
            let rows = self.keys_to_advance.iter().map(|key| json!({ "line": key }));
            let rows = Value::Array(rows.collect());
            connection.query(sql::ADVANCE_ORDERING_KEYS, Some(rows.to_string())).await?;
        }

        let mut dead_letter_keys = BTreeSet::new();
        if is_sweep_due || !self.idle_workers.is_empty() {
            let max_attempts = self.policy.max_attempts.to_string();
            let statement = sql::RELEASE_DUE_JOBS.replace("MAX_ATTEMPTS", &max_attempts);
            for row in connection.query(&statement, None).await? {
                let key: Option<String> = row.try_get(0)?;
                dead_letter_keys.extend(key);
            }
        }
        Ok(dead_letter_keys)
    }

    fn is_sweep_due(&self) -> bool {
        self.sweeps == 0 || self.last_sweep.elapsed() > SWEEP_INTERVAL
    }

    async fn sweep(&mut self, connection: &mut Connection) -> Result<(), Error> {
        connection.query(sql::DELETE_FINISHED_JOBS, None).await?;

        if self.sweeps.is_multiple_of(SWEEPS_PER_FULL_SWEEP) {
            connection.query(sql::CORRECT_FOR_CLOCK_JUMP, None).await?;
            // Another process may have crashed before it advanced its ordering keys.
            for row in connection.query(sql::LIST_BLOCKED_KEYS, None).await? {
                self.keys_to_advance.insert(row.try_get(0)?);
            }
        }

        self.last_sweep = Instant::now();
        self.sweeps += 1;
        Ok(())
    }

    /// Leases at most one job for each idle worker.
    async fn claim_jobs(&mut self, connection: &mut Connection) -> Result<Vec<AnyRow>, Error> {
        if self.idle_workers.is_empty() {
            return Ok(Vec::new());
        }
        let statement = sql::CLAIM_JOBS.replace("LEASE", &millis(self.policy.lease).to_string());
        connection.query(&statement, Some(self.idle_workers.len().to_string())).await
    }

    fn complete_calls(&mut self, batch_size: usize, outputs: &Outputs) {
        for call in self.calls.drain(..batch_size) {
            if let Some(key) = call.row["line"].as_str() {
                self.keys_to_advance.insert(key.to_owned());
            }
            // A statement without input, such as a replay, may affect any ordering key.
            if call.row == json!({}) {
                self.sweeps = 0;
            }

            let output = outputs.get(&(call.statement, call.row["id"].to_string()));
            let _ = call.reply.send(Ok(output.cloned().unwrap_or_default()));
        }
    }

    fn fail_expired_calls(&mut self, error: &Arc<Error>) {
        let now = Instant::now();
        for call in self.calls.extract_if(.., |call| call.deadline <= now) {
            let _ = call.reply.send(Err(Arc::clone(error)));
        }
    }

    fn hand_out_jobs(&mut self, rows: &[AnyRow]) -> Result<(), Error> {
        let Some(requests) = self.requests.upgrade() else { return Ok(()) };
        let writer = WriterHandle { policy: self.policy, requests };

        // `RETURNING` yields rows in no particular order, so they are sorted again here.
        let mut claims = BTreeMap::new();
        for row in rows {
            let turn: i64 = row.try_get("turn")?;
            let attempt: i64 = row.try_get("tries")?;
            let claim = Claim {
                id: row.try_get("id")?,
                attempt: attempt as u32,
                fencing_token: row.try_get("token")?,
                ordering_key: row.try_get("line")?,
                json: row.try_get("body")?,
                on_drop: Some(Update::Unclaim),
                writer: writer.clone(),
            };
            claims.insert((turn, claim.id), claim);
        }

        let workers = self.idle_workers.drain(..claims.len());
        for (worker, claim) in workers.zip(claims.into_values()) {
            // If the worker has stopped waiting, the claim is dropped, which returns the job.
            let _ = worker.send(claim);
        }
        Ok(())
    }

    async fn connect(&mut self) -> Result<Connection, Error> {
        let requests = self.requests.clone();
        let wake_writer = move || {
            if let Some(requests) = requests.upgrade() {
                let _ = requests.send(Request::Wake);
            }
        };
        Connection::open(&self.url, wake_writer).await
    }
}

/// Runs each statement once, in order of first use, with the rows of all its calls.
async fn run_calls(calls: &[Call], connection: &mut Connection) -> Result<Outputs, Error> {
    let mut statements = Vec::new();
    for call in calls {
        if !statements.contains(&call.statement) {
            statements.push(call.statement);
        }
    }

    let mut outputs = Outputs::new();
    for statement in statements {
        // Rows keep their order, except that a job's last update replaces its earlier ones. One
        // `UPDATE` would apply an arbitrary one of them.
        let mut rows = BTreeMap::new();
        for (position, call) in (0..).zip(calls) {
            if call.statement == statement {
                rows.insert(call.row["id"].as_i64().unwrap_or(position), &call.row);
            }
        }
        let rows: Vec<_> = rows.into_values().collect();

        for row in connection.query(statement, Some(json!(rows).to_string())).await? {
            let id = row.try_get(0)?;
            let output = row.try_get(1)?;
            outputs.entry((statement, id)).or_default().push(output);
        }
    }
    Ok(outputs)
}

async fn with_timeout<T>(
    limit: Duration,
    operation: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    timeout(limit, operation).await.map_err(|elapsed| Error::Io(elapsed.into()))?
}
