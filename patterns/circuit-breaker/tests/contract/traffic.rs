//! Tests of when the circuit opens under realistic traffic, and of where it does not.
//!
//! The clock is paused. In `Traffic`, calls arrive at a fixed rate, whether or not the earlier ones
//! have finished.

use std::future::pending;
use std::time::Duration;

use circuit_breaker::{CircuitBreaker, Policy, State};
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_mins(1);

/// The time between two calls to a busy service, which makes 200 calls per second.
const BUSY: Duration = Duration::from_millis(5);
/// The time between two calls to a quiet service.
const QUIET: Duration = MINUTE;

/// How the service behaves. The calls that it does not name succeed at once.
#[derive(Clone, Copy, Debug)]
enum Service {
    Healthy,
    Fails { percent: u32 },
    Hangs { percent: u32 },
}

struct Traffic {
    breaker: CircuitBreaker,
    interval: Duration,
}

impl Traffic {
    fn new(interval: Duration) -> Self {
        Self::with_policy(interval, Policy::default())
    }

    fn with_policy(interval: Duration, policy: Policy) -> Self {
        fastrand::seed(7);
        Self { breaker: CircuitBreaker::new(policy), interval }
    }

    /// Makes calls for `duration`, or until the circuit is open. Returns whether it is.
    async fn opens_within(&self, duration: Duration, service: Service) -> bool {
        let start = Instant::now();
        while start.elapsed() < duration && self.breaker.state() != State::Open {
            let breaker = self.breaker.clone();
            tokio::spawn(async move { breaker.call(respond(service), Result::is_err).await });
            sleep(self.interval).await;
        }
        self.breaker.state() == State::Open
    }
}

async fn respond(service: Service) -> Result<(), ()> {
    let draw = fastrand::u32(..100);
    match service {
        Service::Fails { percent } if draw < percent => Err(()),
        Service::Hangs { percent } if draw < percent => pending().await,
        _ => Ok(()),
    }
}

/// The few successes arrive at once, and the failures only after the call timeout.
#[tokio::test(start_paused = true)]
async fn a_service_that_mostly_hangs_opens_the_circuit() {
    for interval in [SECOND / 4, BUSY * 4, BUSY] {
        for percent in [99, 95, 70] {
            let traffic = Traffic::new(interval);
            let has_opened = traffic.opens_within(SECOND * 30, Service::Hangs { percent }).await;
            assert!(has_opened, "{percent}% hang, with a call every {interval:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_service_that_fails_one_call_in_ten_does_not_open_the_circuit() {
    for interval in [SECOND / 4, BUSY * 4, BUSY] {
        for service in [Service::Fails { percent: 10 }, Service::Hangs { percent: 10 }] {
            let has_opened = Traffic::new(interval).opens_within(interval * 3_000, service).await;
            assert!(!has_opened, "{service:?}, with a call every {interval:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_a_busy_service_opens_the_circuit_after_half_a_window() {
    let traffic = Traffic::new(BUSY);
    assert!(!traffic.opens_within(SECOND * 30, Service::Healthy).await);

    let down = Service::Fails { percent: 100 };
    assert!(!traffic.opens_within(SECOND * 4, down).await, "a short outage opened it");
    assert!(traffic.opens_within(SECOND * 2, down).await, "the healthy past hides the outage");
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_a_quiet_service_opens_the_circuit_only_with_a_longer_window() {
    let down = Service::Fails { percent: 100 };
    for interval in [SECOND, QUIET] {
        assert!(!Traffic::new(interval).opens_within(interval * 100, down).await);
    }

    let policy = Policy { window: MINUTE * 10, min_calls: 5, ..Policy::default() };
    let traffic = Traffic::with_policy(QUIET, policy);
    assert!(!traffic.opens_within(QUIET * 100, Service::Healthy).await);
    assert!(!traffic.opens_within(QUIET * 4, down).await);
    assert!(traffic.opens_within(QUIET, down).await);
}

/// Workers that all wait for the same timeout finish their calls in bursts, with nothing between.
/// They are so few that the circuit opens only when the successes have left the window.
#[tokio::test(start_paused = true)]
async fn workers_that_time_out_together_open_the_circuit_after_one_window() {
    for workers in [10, 64] {
        let opened_after = hang_workers(workers, Policy::default()).await;
        assert_eq!(opened_after, Some(SECOND * 10), "{workers} workers");
    }
}

#[tokio::test(start_paused = true)]
async fn fewer_than_ten_workers_that_time_out_open_the_circuit_only_with_a_longer_window() {
    assert_eq!(hang_workers(9, Policy::default()).await, None);

    let policy = Policy { window: MINUTE, min_calls: 10, ..Policy::default() };
    assert!(hang_workers(1, policy).await.is_some_and(|opened_after| opened_after <= MINUTE));
}

/// Lets a busy service hang from one moment to the next, while each worker makes one call at a
/// time. Returns how long the circuit took to open, or `None` if it is closed after ten minutes.
async fn hang_workers(workers: u32, policy: Policy) -> Option<Duration> {
    let traffic = Traffic::with_policy(BUSY, policy);
    assert!(!traffic.opens_within(policy.window * 2, Service::Healthy).await);

    let start = Instant::now();
    let hang = || traffic.breaker.call(pending::<()>(), |()| false);
    while start.elapsed() < MINUTE * 10 {
        join_all((0..workers).map(|_| hang())).await;
        if traffic.breaker.state() == State::Open {
            return Some(start.elapsed());
        }
    }
    None
}

/// A periodic job makes 1,000 calls at once, of which 30 succeed quickly and the others fail later.
#[tokio::test(start_paused = true)]
async fn a_burst_that_mostly_fails_opens_the_circuit_although_its_first_results_are_good() {
    for latency in [SECOND / 5, SECOND * 3] {
        let breaker = CircuitBreaker::new(Policy::default());
        burst(&breaker, Ok(()), Ok(()), latency).await;
        sleep(SECOND * 30).await;

        burst(&breaker, Ok(()), Err(()), latency).await;
        assert_eq!(breaker.state(), State::Open, "the failures take {latency:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_burst_whose_few_failures_come_first_opens_the_circuit_unless_min_calls_is_higher() {
    for (min_calls, expected) in [(20, State::Open), (100, State::Closed)] {
        let breaker = CircuitBreaker::new(Policy { min_calls, ..Policy::default() });
        burst(&breaker, Err(()), Ok(()), SECOND).await;
        assert_eq!(breaker.state(), expected);
    }
}

/// Makes 1,000 calls at once. 30 return `early` after 20 ms, and the others `late` after `latency`.
async fn burst(
    breaker: &CircuitBreaker,
    early: Result<(), ()>,
    late: Result<(), ()>,
    latency: Duration,
) {
    let service = async |number| {
        let is_early = number < 30;
        sleep(if is_early { SECOND / 50 } else { latency }).await;
        if is_early { early } else { late }
    };
    join_all((0..1_000).map(|number| breaker.call(service(number), Result::is_err))).await;
}
