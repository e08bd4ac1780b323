//! A load balancer that picks two servers at random and uses the less busy one.
//!
//! The list of servers is behind a mutex. Each pick is a guard that counts as one call in flight
//! until it is dropped, so the count stays right when a call panics or is cancelled.
//!
//! Reports about a server's health come from callers and from a task that checks all servers
//! periodically. Either can be wrong, so a server is only ruled out for sure if both agree. They
//! can arrive out of order, so each has a timestamp.

use std::mem;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// Spreads calls over a list of servers. `S` is an address, or any type that can make a call.
///
/// Clones share the list. Dropping the last clone stops the health checks.
#[derive(Clone, Debug)]
pub struct LoadBalancer<S> {
    state: Arc<Mutex<State<S>>>,
    /// Dropping the set aborts the task that runs the health checks.
    _health_checks: Arc<JoinSet<()>>,
}

/// The server that was picked for a call. It counts as busy until this guard is dropped.
///
/// Dropping the guard says nothing about whether the call succeeded.
#[derive(Debug)]
#[must_use = "keep the guard until the call has finished"]
pub struct ServerGuard<S> {
    server: Arc<Server<S>>,
    state: Arc<Mutex<State<S>>>,
}

/// The reason why [`LoadBalancer::pick`] found no server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoServer {
    /// The list of servers is empty.
    #[error("the list of servers is empty")]
    EmptyList,
    /// Every server has failed its last health check, and a call since then.
    #[error("all servers have failed; try again after the next health check")]
    AllFailed,
}

#[derive(Debug)]
struct State<S> {
    entries: Vec<Entry<S>>,
    /// The indices of the entries that may be picked, so that `pick` need not scan the list.
    candidates: Vec<usize>,
}

#[derive(Debug)]
struct Entry<S> {
    server: Arc<Server<S>>,
    status: Status,
}

#[derive(Debug)]
struct Server<S> {
    address: S,
    in_flight: AtomicUsize,
}

/// What is known about a server's health.
#[derive(Clone, Copy, Debug)]
struct Status {
    last_check: Check,
    /// When a caller last reported a failure, unless a later check has finished.
    failed_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct Check {
    started_at: Instant,
    passed: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Health {
    Healthy,
    /// Either the last health check or a call since then has failed.
    Unhealthy,
    /// Both have failed.
    Failed,
}

impl<S: Clone + Send + Sync + 'static> LoadBalancer<S> {
    /// Creates a balancer that calls `is_healthy` for every server once per `interval`.
    ///
    /// A check that panics or takes longer than `interval` counts as `false`. Servers are assumed
    /// to be healthy until their first check has finished.
    ///
    /// List each server only once, here and in [`set_servers`](Self::set_servers). A duplicate
    /// counts as another server, so it keeps getting calls after a failure of the first.
    ///
    /// # Panics
    ///
    /// If `interval` is zero, or if called outside a tokio runtime.
    #[track_caller]
    pub fn new<F: Future<Output = bool> + Send + 'static>(
        servers: impl IntoIterator<Item = S>,
        interval: Duration,
        is_healthy: impl Fn(S) -> F + Send + Sync + 'static,
    ) -> Self {
        assert!(!interval.is_zero(), "the health check interval must be greater than zero");

        let servers: Vec<_> = servers.into_iter().map(Server::new).collect();
        let state = Arc::new(Mutex::new(State::new(&servers, &[])));

        let mut task = JoinSet::new();
        task.spawn(run_health_checks(Arc::clone(&state), interval, is_healthy));
        Self { state, _health_checks: Arc::new(task) }
    }
}

impl<S> LoadBalancer<S> {
    /// Picks two servers at random and returns the healthier one, or else the less busy one.
    ///
    /// # Errors
    ///
    /// If no server is available. It does not wait for one.
    pub fn pick(&self) -> Result<ServerGuard<S>, NoServer> {
        let state = self.state.lock();
        if state.entries.is_empty() {
            return Err(NoServer::EmptyList);
        }
        if state.candidates.is_empty() {
            return Err(NoServer::AllFailed);
        }

        let [first, second] = choose_two(&state.candidates).map(|index| &state.entries[index]);
        let best = if second.is_better_than(first) { second } else { first };
        best.server.in_flight.fetch_add(1, Relaxed);
        Ok(ServerGuard { server: Arc::clone(&best.server), state: Arc::clone(&self.state) })
    }

    /// Replaces the list of servers without disturbing the calls in flight.
    ///
    /// A server that equals one in the current list keeps its health and its count of calls. If two
    /// threads add the same server at the same time, the second may reset them.
    pub fn set_servers(&self, addresses: impl IntoIterator<Item = S>)
    where
        S: PartialEq,
    {
        // Comparing and dropping addresses runs user code, so neither happens under the lock.
        let known = self.state.lock().servers();
        let reuse_or_create = |address| {
            let existing = known.iter().find(|server| server.address == address);
            existing.cloned().unwrap_or_else(|| Server::new(address))
        };
        let servers: Vec<_> = addresses.into_iter().map(reuse_or_create).collect();

        let mut state = self.state.lock();
        let new_state = State::new(&servers, &state.entries);
        let old_state = mem::replace(&mut *state, new_state);
        drop(state);
        drop(old_state);
    }
}

impl<S> ServerGuard<S> {
    /// Ends the call, and marks the server as unhealthy until it passes a later health check.
    pub fn report_failure(self) {
        self.state.lock().update(&self.server, |status| status.failed_at = Some(Instant::now()));
    }
}

impl<S> Deref for ServerGuard<S> {
    type Target = S;

    fn deref(&self) -> &S {
        &self.server.address
    }
}

impl<S> Drop for ServerGuard<S> {
    fn drop(&mut self) {
        self.server.in_flight.fetch_sub(1, Relaxed);
    }
}

impl<S> State<S> {
    /// Builds the state for `servers`. Those that are in `previous` keep their health.
    fn new(servers: &[Arc<Server<S>>], previous: &[Entry<S>]) -> Self {
        let last_check = Check { started_at: Instant::now(), passed: true };
        let unchecked = Status { last_check, failed_at: None };
        let mut state = Self { entries: Vec::new(), candidates: Vec::new() };
        for server in servers {
            let existing = previous.iter().find(|entry| Arc::ptr_eq(&entry.server, server));
            let status = existing.map_or(unchecked, |entry| entry.status);
            state.entries.push(Entry { server: Arc::clone(server), status });
        }
        state.update_candidates();
        state
    }

    fn servers(&self) -> Vec<Arc<Server<S>>> {
        self.entries.iter().map(|entry| Arc::clone(&entry.server)).collect()
    }

    /// Changes the status of a server, unless it has left the list.
    fn update(&mut self, server: &Arc<Server<S>>, change: impl Fn(&mut Status)) {
        let mut changed = false;
        for entry in &mut self.entries {
            if Arc::ptr_eq(&entry.server, server) {
                let before = entry.status.health();
                change(&mut entry.status);
                changed |= entry.status.health() != before;
            }
        }
        if changed {
            self.update_candidates();
        }
    }

    fn update_candidates(&mut self) {
        // If most servers look unhealthy, the reports may be at fault, and the remaining servers
        // could not take the whole load anyway.
        let healthy = self.entries.iter().filter(|entry| entry.is_healthy()).count();
        let use_unhealthy = healthy * 2 < self.entries.len();

        let is_candidate = |index: &usize| match self.entries[*index].status.health() {
            Health::Healthy => true,
            Health::Unhealthy => use_unhealthy,
            Health::Failed => false,
        };
        self.candidates = (0..self.entries.len()).filter(is_candidate).collect();
    }
}

impl<S> Entry<S> {
    fn is_healthy(&self) -> bool {
        self.status.health() == Health::Healthy
    }

    fn is_better_than(&self, other: &Self) -> bool {
        if self.is_healthy() != other.is_healthy() {
            return self.is_healthy();
        }
        self.server.in_flight.load(Relaxed) < other.server.in_flight.load(Relaxed)
    }
}

impl Status {
    fn health(&self) -> Health {
        match (self.last_check.passed, self.failed_at) {
            (true, None) => Health::Healthy,
            (true, Some(_)) | (false, None) => Health::Unhealthy,
            (false, Some(_)) => Health::Failed,
        }
    }

    /// Stores the result of a check, which replaces only what was known when it started.
    fn record_check(&mut self, check: Check) {
        if self.last_check.started_at <= check.started_at {
            self.last_check = check;
            self.failed_at = self.failed_at.filter(|time| *time > check.started_at);
        }
    }
}

impl<S> Server<S> {
    fn new(address: S) -> Arc<Self> {
        Arc::new(Self { address, in_flight: AtomicUsize::new(0) })
    }
}

/// Returns two different random elements, or the only element twice.
fn choose_two(items: &[usize]) -> [usize; 2] {
    let first = fastrand::usize(..items.len());
    let distance = if items.len() == 1 { 0 } else { fastrand::usize(1..items.len()) };
    let second = (first + distance) % items.len();
    [items[first], items[second]]
}

/// Checks all servers concurrently, once per `interval`.
async fn run_health_checks<S, F>(
    state: Arc<Mutex<State<S>>>,
    interval: Duration,
    is_healthy: impl Fn(S) -> F + Send + Sync + 'static,
) where
    S: Clone + Send + Sync + 'static,
    F: Future<Output = bool> + Send + 'static,
{
    let is_healthy = Arc::new(is_healthy);
    loop {
        let mut checks = JoinSet::new();
        let servers = state.lock().servers();
        for server in servers {
            let state = Arc::clone(&state);
            let is_healthy = Arc::clone(&is_healthy);
            let check = Check { started_at: Instant::now(), passed: false };
            checks.spawn(async move {
                // The guard records the result even if the check panics or is aborted.
                let mut check = scopeguard::guard(check, |check| {
                    state.lock().update(&server, |status| status.record_check(check));
                });
                check.passed = is_healthy(server.address.clone()).await;
            });
        }

        // If the whole process is paused, one long sleep would expire before the checks get to read
        // their responses. With two halves, a pause early in the round leaves them the second half.
        for _ in 0..2 {
            sleep(interval / 2).await;
        }

        // This aborts the checks that have not finished.
        drop(checks);
    }
}
