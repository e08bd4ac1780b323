//! A stress test of the load balancer, on real threads.
//!
//! Callers pick servers, report failures and replace the list at random, while health checks fail,
//! hang and panic. Every pick must find a server, and afterwards the counts of calls in flight must
//! still be right. `STRESS_SECONDS=180` makes the run longer.

use std::env;
use std::future::pending;
use std::panic::resume_unwind;
use std::time::{Duration, Instant};

use load_balancer::LoadBalancer;
use tokio::task::{JoinSet, yield_now};
use tokio::time::timeout;

/// These servers are in every list, and no failure of theirs is reported.
const STABLE: [&str; 2] = ["stable 1", "stable 2"];
/// These servers come and go, and fail at random.
const UNSTABLE: [&str; 3] = ["a", "b", "c"];

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_always_find_a_server_and_keep_the_counts_right() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);
    while Instant::now() < end {
        timeout(Duration::from_mins(1), run_round()).await.expect("a task hangs");
    }
}

async fn run_round() {
    let balancer = LoadBalancer::new(STABLE, Duration::from_millis(2), check_health);
    let mut callers = JoinSet::new();
    for _ in 0..4 {
        callers.spawn(run_operations(balancer.clone()));
    }
    callers.join_all().await;

    // Both servers are idle, so two concurrent calls go to different ones. A check that times out
    // on a busy machine can prevent that for a while, but only a wrong count can do so forever.
    balancer.set_servers(STABLE);
    loop {
        let calls = [balancer.pick().unwrap(), balancer.pick().unwrap()];
        if *calls[0] != *calls[1] {
            break;
        }
        drop(calls);
        yield_now().await;
    }
}

/// Passes for the stable servers. For the others it hangs, panics, passes or fails at random.
async fn check_health(server: &str) -> bool {
    if STABLE.contains(&server) {
        return true;
    }
    match fastrand::u8(..4) {
        0 => pending().await,
        // Unlike `panic!`, this prints nothing.
        1 => resume_unwind(Box::new(())),
        _ => fastrand::bool(),
    }
}

/// Makes calls, and before every tenth call on average replaces the list of servers.
async fn run_operations(balancer: LoadBalancer<&'static str>) {
    for _ in 0..500 {
        if fastrand::u8(..10) == 0 {
            let skipped = fastrand::usize(..=UNSTABLE.len());
            let extra = &UNSTABLE[skipped..];
            let mut servers = [&STABLE, extra].concat();
            fastrand::shuffle(&mut servers);
            balancer.set_servers(servers);
        }

        let server = balancer.pick().expect("the stable servers have not failed");
        yield_now().await;
        if !STABLE.contains(&*server) && fastrand::bool() {
            server.report_failure();
        }
    }
}
