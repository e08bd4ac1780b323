//! A circuit breaker: a small state machine behind a mutex, which is never held during a call.
//!
//! Consecutive failures open the circuit, and calls are then rejected. After each cooldown one call
//! is let through as a probe, and its result closes the circuit or opens it again.
//!
//! Calls overlap, so a result can be out of date when it arrives. Each call therefore carries a
//! ticket that records what the breaker knew when the call started.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use thiserror::Error;
use tokio::sync::watch;
use tokio::task::coop::consume_budget;
use tokio::time::{Instant, timeout};

/// Stops calling a service that keeps failing. Clones share the same circuit.
#[derive(Clone, Debug)]
pub struct CircuitBreaker {
    policy: Policy,
    circuit: Arc<Mutex<Circuit>>,
}

/// When a [`CircuitBreaker`] opens, and for how long.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// The number of consecutive failures that opens the circuit.
    ///
    /// Calls that were running at the same time count as one failure, so that a single stall of a
    /// busy service does not open it.
    pub failure_threshold: u32,
    /// How long a call may take before it is cancelled and counted as a failure.
    ///
    /// `Duration::MAX` turns the timeout off, for calls that have their own.
    pub call_timeout: Duration,
    /// How long an open circuit rejects calls before it lets a probe through.
    ///
    /// It is also the time between probes. If it is shorter than `call_timeout`, a probe can start
    /// while an earlier one is still running, and the first to finish decides.
    pub cooldown: Duration,
}

/// Whether a [`CircuitBreaker`] lets calls through.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// All calls go through.
    Closed,
    /// Calls are rejected until the cooldown is over.
    Open,
    /// A probe has been let through, and other calls are rejected until it finishes. If it has not
    /// finished after another cooldown, the next call becomes a probe too.
    HalfOpen,
}

/// The reason why [`CircuitBreaker::call`] has no result from the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum CallError {
    /// The circuit is open, so the service was not called.
    #[error("the circuit is open, so the service was not called")]
    Open,
    /// The call was cancelled after [`Policy::call_timeout`]. It may still have had an effect.
    #[error("the call timed out")]
    TimedOut,
}

impl CircuitBreaker {
    /// Creates a breaker with a closed circuit. Use one for each service.
    ///
    /// # Panics
    ///
    /// If the failure threshold or the call timeout is zero.
    pub fn new(policy: Policy) -> Self {
        assert!(policy.failure_threshold > 0, "the failure threshold must be at least 1");
        assert!(!policy.call_timeout.is_zero(), "the call timeout must be longer than zero");

        let (published, _) = watch::channel(State::Closed);
        let circuit = Circuit {
            phase: Phase::Closed { consecutive_failures: 0 },
            generation: 0,
            total_failures: 0,
            published,
        };
        Self { policy, circuit: Arc::new(Mutex::new(circuit)) }
    }

    /// Runs `future` unless the circuit is open, and returns its output, good or bad.
    ///
    /// `is_failure` decides whether that output means that the service is unhealthy.
    ///
    /// # Errors
    ///
    /// If the circuit is open, in which case `future` is never polled, or if the call times out.
    ///
    /// # Panics
    ///
    /// If called outside a tokio runtime with timers enabled.
    ///
    /// # Cancel safety
    ///
    /// This is as cancel safe as `future` is. A cancelled call counts as neither success nor
    /// failure. If it was a probe, the next one is let through after another cooldown.
    pub async fn call<F: Future>(
        &self,
        future: F,
        is_failure: impl FnOnce(&F::Output) -> bool,
    ) -> Result<F::Output, CallError> {
        // Without this, a loop of rejected calls would never yield to other tasks.
        consume_budget().await;

        let ticket = self.circuit.lock().admit(self.policy.cooldown).ok_or(CallError::Open)?;
        let result = timeout(self.policy.call_timeout, future).await;

        let failed = result.as_ref().map_or(true, is_failure);
        if failed {
            self.circuit.lock().record_failure(ticket, self.policy.failure_threshold);
        } else {
            self.circuit.lock().record_success(ticket);
        }
        result.map_err(|_| CallError::TimedOut)
    }

    /// Returns the current state of the circuit.
    pub fn state(&self) -> State {
        self.circuit.lock().phase.state()
    }

    /// Returns a receiver that is notified when the state changes.
    ///
    /// Copy the value out of `borrow` right away, because a change has to wait for the borrow.
    pub fn subscribe(&self) -> watch::Receiver<State> {
        self.circuit.lock().published.subscribe()
    }
}

#[derive(Debug)]
struct Circuit {
    phase: Phase,
    /// The number of state changes so far.
    generation: u64,
    /// The number of failures that were counted so far. It is never reset.
    total_failures: u64,
    published: watch::Sender<State>,
}

/// A [`State`] with its data.
#[derive(Clone, Copy, Debug)]
enum Phase {
    Closed { consecutive_failures: u32 },
    Open { since: Instant },
    HalfOpen { last_probe: Instant },
}

/// The circuit's counters at the start of a call.
#[derive(Clone, Copy)]
struct Ticket {
    generation: u64,
    total_failures: u64,
}

impl Circuit {
    /// Returns a ticket if a call may start.
    fn admit(&mut self, cooldown: Duration) -> Option<Ticket> {
        match self.phase {
            Phase::Closed { .. } => {}
            // A probe may be cancelled and never report back, so each cooldown allows a new one.
            Phase::Open { since } | Phase::HalfOpen { last_probe: since } => {
                if since.elapsed() < cooldown {
                    return None;
                }
                self.enter(Phase::HalfOpen { last_probe: Instant::now() });
            }
        }
        Some(Ticket { generation: self.generation, total_failures: self.total_failures })
    }

    fn record_success(&mut self, ticket: Ticket) {
        // A call from before the last state change says nothing about how the service is doing.
        if ticket.generation == self.generation {
            self.enter(Phase::Closed { consecutive_failures: 0 });
        }
    }

    fn record_failure(&mut self, ticket: Ticket, threshold: u32) {
        let is_outdated = ticket.generation != self.generation;
        let overlaps_counted_failure = ticket.total_failures != self.total_failures;
        if is_outdated || overlaps_counted_failure {
            return;
        }

        self.total_failures += 1;
        match self.phase {
            Phase::Closed { consecutive_failures } if consecutive_failures + 1 < threshold => {
                self.enter(Phase::Closed { consecutive_failures: consecutive_failures + 1 });
            }
            _ => self.enter(Phase::Open { since: Instant::now() }),
        }
    }

    fn enter(&mut self, phase: Phase) {
        if phase.state() != self.phase.state() {
            self.generation += 1;
            // Published under the lock, so that subscribers never see changes out of order.
            self.published.send_replace(phase.state());
        }
        self.phase = phase;
    }
}

impl Phase {
    fn state(self) -> State {
        match self {
            Self::Closed { .. } => State::Closed,
            Self::Open { .. } => State::Open,
            Self::HalfOpen { .. } => State::HalfOpen,
        }
    }
}
