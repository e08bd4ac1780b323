//! Tests of when the default policy opens the circuit, for quiet and for busy services.
//!
//! Calls arrive at a fixed rate on a paused clock, whether or not the earlier ones have finished.

use std::future::pending;
use std::time::Duration;

use circuit_breaker::{CircuitBreaker, Policy, State};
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
        fastrand::seed(7);
        Self { breaker: CircuitBreaker::new(Policy::default()), interval }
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
    for interval in [SECOND, BUSY * 4, BUSY] {
        for percent in [99, 95, 70] {
            let traffic = Traffic::new(interval);
            let has_opened = traffic.opens_within(SECOND * 30, Service::Hangs { percent }).await;
            assert!(has_opened, "{percent}% hang, with a call every {interval:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_service_that_fails_one_call_in_ten_does_not_open_the_circuit() {
    for interval in [QUIET, SECOND, BUSY] {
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
async fn an_outage_of_a_quiet_service_opens_the_circuit_after_ten_calls() {
    let traffic = Traffic::new(QUIET);
    assert!(!traffic.opens_within(QUIET * 100, Service::Healthy).await);

    let down = Service::Fails { percent: 100 };
    assert!(!traffic.opens_within(QUIET * 9, down).await);
    assert!(traffic.opens_within(QUIET, down).await);
}

/// Workers that all wait for the same timeout finish their calls in bursts, with nothing between.
#[tokio::test(start_paused = true)]
async fn workers_that_time_out_together_open_the_circuit() {
    let traffic = Traffic::new(BUSY);
    assert!(!traffic.opens_within(SECOND * 30, Service::Healthy).await);

    for _ in 0..64 {
        let breaker = traffic.breaker.clone();
        let hang = || respond(Service::Hangs { percent: 100 });
        tokio::spawn(async move {
            while breaker.state() == State::Closed {
                let _ = breaker.call(hang(), Result::is_err).await;
            }
        });
    }
    sleep(SECOND * 11).await;
    assert_eq!(traffic.breaker.state(), State::Open);
}
