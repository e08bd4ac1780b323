//! Compares the cost of picking a server with tower's balancer.

use std::convert::Infallible;
use std::future::ready;
use std::time::Duration;

use benches::{Contender, Scenario, race_in_batches};
use criterion::Criterion;
use futures_util::FutureExt;
use load_balancer::LoadBalancer;
use tokio::runtime::Runtime;

pub(crate) fn run(criterion: &mut Criterion) {
    servers(criterion);
    threads(criterion);
}

/// `load-balancer/servers` by servers: one thread picks a server and makes a call that completes
/// immediately.
fn servers(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "load-balancer/servers");
    for servers in [5, 1_000] {
        compare(&mut scenario, servers, Setup { threads: 1, servers });
    }
}

/// `load-balancer/threads` by threads: several threads pick from five servers, with tower's
/// balancer behind a mutex because it serves one caller at a time.
fn threads(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "load-balancer/threads");
    for threads in [1, 2] {
        compare(&mut scenario, threads, Setup { threads, servers: 5 });
    }
}

#[derive(Clone, Copy)]
struct Setup {
    threads: usize,
    servers: usize,
}

/// Measures both balancers, and reports the result under `parameter`.
fn compare(scenario: &mut Scenario<'_>, parameter: usize, setup: Setup) {
    let Setup { threads, servers } = setup;
    let runtime = Runtime::new().expect("the runtime starts");
    let _context = runtime.enter();

    let balancer = LoadBalancer::new(0..servers, Duration::from_hours(1), async |_| true);
    let call_balancer = || {
        let server = balancer.pick();
        // This stands for the call, which tower makes as part of picking a server.
        let response = ready(Ok::<_, Infallible>(())).now_or_never();
        server.is_ok() && response.is_some()
    };

    let contenders = vec![
        Contender::new("balancer", timer(threads, call_balancer)),
        #[cfg(feature = "competitors")]
        Contender::new("tower", timer(threads, competitors::tower(servers))),
    ];
    scenario.compare(parameter, contenders);
}

/// Returns a function that measures the time for a given number of calls.
fn timer(threads: usize, call: impl Fn() -> bool + Sync) -> impl Fn(u64) -> Duration {
    move |operations| {
        race_in_batches::<100>(threads, operations, |_| {
            let succeeded = call();
            assert!(succeeded);
        })
    }
}

#[cfg(feature = "competitors")]
mod competitors {
    use std::convert::Infallible;
    use std::future::ready;
    use std::task::{Context, Waker};

    use futures_util::FutureExt;
    use parking_lot::Mutex;
    use tower::balance::p2c::Balance;
    use tower::discover::ServiceList;
    use tower::load::{CompleteOnResponse, PendingRequests};
    use tower::{Service, service_fn};

    /// Returns a function that makes one call through tower's balancer.
    pub(super) fn tower(servers: usize) -> impl Fn() -> bool + Sync {
        let services = (0..servers).map(|_| {
            let service = service_fn(|()| ready(Ok::<_, Infallible>(())));
            PendingRequests::new(service, CompleteOnResponse::default())
        });
        let tower = Mutex::new(Balance::new(ServiceList::new(services)));
        move || {
            let mut tower = tower.lock();
            let is_ready = tower.poll_ready(&mut Context::from_waker(Waker::noop())).is_ready();
            let call = tower.call(());
            drop(tower);
            let response = call.now_or_never();
            is_ready && matches!(response, Some(Ok(())))
        }
    }
}
