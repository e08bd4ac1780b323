//! A lease stored as one row in SQLite or PostgreSQL.
//!
//! The holder regularly increments a heartbeat counter in the row. Candidates watch the row, and
//! if it has not changed for the duration of the lease, one of them takes it over with a
//! conditional update.
//!
//! The holder starts its timer before it sends a heartbeat, and a candidate starts its timer after
//! it has seen that heartbeat, so the holder always gives up first. Both only measure elapsed time,
//! so their clocks do not need to agree.

use std::io;
use std::time::Duration;

use sqlx::any::install_default_drivers;
use sqlx::{AnyConnection, Connection as _, Error, Row as _, query};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

/// `token` is the fencing token. `count` counts heartbeats, and is 0 while the lease is free.
const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS leases (
        name TEXT PRIMARY KEY,
        token BIGINT NOT NULL,
        count BIGINT NOT NULL
    )";

// Each of the following statements takes the name and a `Version`, and returns the row's version
// if its condition matched.

/// Takes the lease if it is new or free, or if it still has the given version.
const ACQUIRE: &str = "
    INSERT INTO leases VALUES ($1, 1, 1)
    ON CONFLICT (name) DO UPDATE SET token = leases.token + 1, count = 1
    WHERE leases.count = 0 OR (leases.token = $2 AND leases.count = $3)
    RETURNING token, count";
const READ_IF_CHANGED: &str = "
    SELECT token, count FROM leases
    WHERE name = $1 AND (token <> $2 OR count <> $3)";
const RENEW: &str = "
    UPDATE leases SET count = count + 1
    WHERE name = $1 AND token = $2 AND count > $3
    RETURNING token, count";
const RELEASE: &str = "
    UPDATE leases SET count = 0
    WHERE name = $1 AND token = $2 AND count > $3
    RETURNING token, count";

/// A named lock that one process at a time can hold, and that expires if the holder goes silent.
#[derive(Clone, Debug)]
pub struct Lease {
    url: String,
    name: String,
    duration: Duration,
}

/// A lease that this process has acquired. It is renewed in the background and released on drop.
///
/// Unlike a mutex, a lease can be lost while its guard exists. Do the work in [`run`](Self::run).
#[derive(Debug)]
#[must_use = "dropping the guard releases the lease"]
pub struct LeaseGuard {
    fencing_token: i64,
    /// When the lease expires. The channel closes when the lease is known to be lost.
    expiry: watch::Receiver<Instant>,
}

impl Lease {
    /// Opens the lease `name` at `sqlite:app.db` or `postgres://user:password@host/database`.
    ///
    /// `duration` is how long a silent holder keeps the lease. All processes must pass the same
    /// value. The table `leases` is created if it is missing.
    ///
    /// # Errors
    ///
    /// If the database is unavailable.
    ///
    /// # Panics
    ///
    /// If `duration` is zero.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn open(url: &str, name: &str, duration: Duration) -> Result<Self, Error> {
        assert!(!duration.is_zero(), "a lease must last for several database round trips");

        install_default_drivers();
        let mut url = url.to_owned();
        if url.starts_with("sqlite:") && !url.contains('?') {
            // This makes SQLite create the file if it is missing.
            url += "?mode=rwc";
        }

        let mut connection = AnyConnection::connect(&url).await?;
        let created = query(SCHEMA).execute(&mut connection).await;
        if created.is_err() {
            // If two processes create the table at once, one fails despite `IF NOT EXISTS`.
            query(SCHEMA).execute(&mut connection).await?;
        }
        connection.close().await?;

        Ok(Self { url, name: name.to_owned(), duration })
    }

    /// Waits until the lease is free or has expired, and takes it. Database errors are retried.
    ///
    /// # Panics
    ///
    /// If the runtime shuts down.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: if the lease was just being acquired, it is released again.
    pub async fn acquire(&self) -> LeaseGuard {
        let (sender, receiver) = oneshot::channel();
        let keeper = Keeper { lease: self.clone(), connection: None };
        tokio::spawn(keeper.run(sender));
        receiver.await.expect("the runtime is running")
    }
}

impl LeaseGuard {
    /// Returns the fencing token, which is greater than that of every earlier holder.
    ///
    /// Send it with every write, and make the storage reject tokens below the highest it has seen.
    pub fn fencing_token(&self) -> i64 {
        self.fencing_token
    }

    /// Completes as soon as another process may have the lease.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn lost(&self) {
        let mut expiry = self.expiry.clone();
        loop {
            let deadline = *expiry.borrow_and_update();
            tokio::select! {
                biased;
                renewed = expiry.changed() => {
                    if renewed.is_err() {
                        return;
                    }
                }
                () = sleep_until(deadline) => return,
            }
        }
    }

    /// Runs `work` while the lease is held. If the lease is lost, drops `work` and returns `None`.
    ///
    /// # Cancel safety
    ///
    /// This method is as cancel safe as `work`.
    pub async fn run<F: Future>(&self, work: F) -> Option<F::Output> {
        tokio::select! {
            // The lease is checked first, so that `work` is not polled after it has been lost.
            biased;
            () = self.lost() => None,
            output = work => Some(output),
        }
    }
}

/// The state of the row, which changes with every heartbeat and every new holder.
#[derive(Clone, Copy)]
struct Version {
    token: i64,
    heartbeats: i64,
}

impl Version {
    /// No row has this version, because tokens start at 1.
    const NONE: Self = Self { token: 0, heartbeats: 0 };
}

struct Acquired {
    token: i64,
    expiry: Instant,
}

/// The background task that acquires, renews and releases the lease for one guard.
struct Keeper {
    lease: Lease,
    /// `None` at first and after an error.
    connection: Option<AnyConnection>,
}

impl Keeper {
    async fn run(mut self, mut caller: oneshot::Sender<LeaseGuard>) {
        let Some(acquired) = self.acquire(&mut caller).await else { return };

        let (expiry, receiver) = watch::channel(acquired.expiry);
        // If the caller has stopped waiting, this drops the guard, which releases the lease.
        let _ = caller.send(LeaseGuard { fencing_token: acquired.token, expiry: receiver });

        // This matches the row for as long as it has our token and has not been released.
        let ours = Version { token: acquired.token, heartbeats: 0 };
        self.keep_renewing(ours, &expiry).await;

        // The guard must learn of the loss before another process can acquire the lease.
        drop(expiry);
        self.release(ours).await;
    }

    /// Polls the row until the lease is ours. Returns `None` if the caller stops waiting first.
    async fn acquire(&mut self, caller: &mut oneshot::Sender<LeaseGuard>) -> Option<Acquired> {
        let duration = self.lease.duration;
        // The extra tenth allows for clocks that run at slightly different speeds.
        let takeover_after = duration + duration / 10;
        let mut last_seen = Version::NONE;
        let mut last_change = Instant::now();

        loop {
            let sent_at = Instant::now();
            let has_expired = last_change.elapsed() > takeover_after;
            let replace = if has_expired { last_seen } else { Version::NONE };
            if let Ok(Some(version)) = self.execute(ACQUIRE, replace).await {
                return Some(Acquired { token: version.token, expiry: sent_at + duration });
            }

            if let Ok(Some(version)) = self.execute(READ_IF_CHANGED, last_seen).await {
                last_seen = version;
                last_change = Instant::now();
            }

            let cancelled = timeout(self.retry_interval(), caller.closed()).await;
            if cancelled.is_ok() {
                return None;
            }
        }
    }

    /// Sends heartbeats until the guard is dropped or the lease is lost.
    async fn keep_renewing(&mut self, ours: Version, expiry: &watch::Sender<Instant>) {
        let duration = self.lease.duration;
        let heartbeat_interval = duration / 3;
        let mut delay = heartbeat_interval;

        loop {
            let guard_dropped = timeout(delay, expiry.closed()).await;
            let deadline = *expiry.borrow();
            let sent_at = Instant::now();
            if guard_dropped.is_ok() || sent_at >= deadline {
                return;
            }

            match timeout_at(deadline, self.execute(RENEW, ours)).await {
                Ok(Ok(Some(_))) => {
                    expiry.send_replace(sent_at + duration);
                    delay = heartbeat_interval;
                }
                // Another process has taken over.
                Ok(Ok(None)) => return,
                Ok(Err(_)) | Err(_) => delay = self.retry_interval(),
            }
        }
    }

    /// Marks the lease as free, unless it has a new holder. Gives up once it has expired anyway.
    async fn release(&mut self, ours: Version) {
        let duration = self.lease.duration;
        let retry_until_released = async {
            while let Err(_error) = self.execute(RELEASE, ours).await {
                sleep(self.retry_interval()).await;
            }
        };
        let _ = timeout(duration, retry_until_released).await;
    }

    fn retry_interval(&self) -> Duration {
        self.lease.duration / 20
    }

    /// Runs one statement. It times out early enough to try a new connection within the lease.
    async fn execute(
        &mut self,
        statement: &'static str,
        version: Version,
    ) -> Result<Option<Version>, Error> {
        let limit = self.lease.duration / 4;
        let attempt = async {
            // The connection is only put back on success, so an error or a timeout discards it.
            let mut connection = match self.connection.take() {
                Some(connection) => connection,
                None => AnyConnection::connect(&self.lease.url).await?,
            };
            let row = query(statement)
                .bind(&self.lease.name)
                .bind(version.token)
                .bind(version.heartbeats)
                .fetch_optional(&mut connection)
                .await?;
            self.connection = Some(connection);

            let Some(row) = row else { return Ok(None) };
            Ok(Some(Version { token: row.try_get("token")?, heartbeats: row.try_get("count")? }))
        };
        timeout(limit, attempt).await.map_err(io::Error::from)?
    }
}
