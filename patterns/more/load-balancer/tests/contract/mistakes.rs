//! Well-known mistakes in load balancing. Each test passes by showing the damage, and several run
//! `LoadBalancer` next to the wrong version for comparison.

use std::cell::Cell;
use std::panic::catch_unwind;
use std::time::Duration;

use load_balancer::{LoadBalancer, ServerGuard};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// Takes the servers in turn, whatever happens to the calls.
struct RoundRobin {
    servers: Vec<&'static str>,
    next: usize,
}

impl RoundRobin {
    fn pick(&mut self) -> &'static str {
        let server = self.servers[self.next];
        self.next = (self.next + 1) % self.servers.len();
        server
    }
}

/// Round robin does not know that one of its five servers is dead.
///
/// A fifth of all calls fail. Check the servers' health, and skip those that do not pass.
#[tokio::test(start_paused = true)]
async fn round_robin_keeps_calling_a_dead_server() {
    let servers = vec!["a", "b", "dead", "c", "d"];
    let balancer = LoadBalancer::new(servers.clone(), SECOND, async |server| server != "dead");
    sleep(SECOND / 2).await;

    let mut round_robin = RoundRobin { servers, next: 0 };
    let mut failed_calls = 0;
    for _ in 0..1_000 {
        assert_ne!(*balancer.pick().unwrap(), "dead");
        let server = round_robin.pick();
        if server == "dead" {
            failed_calls += 1;
        }
    }
    assert_eq!(failed_calls, 200);
}

/// One server responds immediately, and the other has not finished a single call.
///
/// Round robin still sends it half of the calls. Count the calls in flight, and prefer the server
/// that has fewer.
#[tokio::test]
async fn round_robin_overloads_a_slow_server() {
    let balancer = LoadBalancer::new(["fast", "slow"], SECOND, async |_| true);
    let mut round_robin = RoundRobin { servers: vec!["fast", "slow"], next: 0 };

    let mut stuck_with_balancer = Vec::new();
    let mut stuck_with_round_robin = Vec::new();
    for _ in 0..1_000 {
        // Calls to the fast server finish at once.
        stuck_with_balancer.push(balancer.pick().unwrap());
        stuck_with_balancer.retain(|server| **server == "slow");
        stuck_with_round_robin.push(round_robin.pick());
        stuck_with_round_robin.retain(|server| *server == "slow");
    }
    assert_eq!(stuck_with_balancer.len(), 1);
    assert_eq!(stuck_with_round_robin.len(), 500);
}

/// Service discovery returns no servers, and round robin indexes the empty list.
///
/// The caller panics. Return an error instead.
#[test]
fn round_robin_panics_on_an_empty_list() {
    let mut round_robin = RoundRobin { servers: Vec::new(), next: 0 };
    assert!(catch_unwind(move || round_robin.pick()).is_err());
}

/// A hundred clients see the same load, and each picks the least busy of all servers.
///
/// A server that has just recovered is idle, so it gets all their calls at once. Choosing between
/// two random servers sends it only some of them.
#[tokio::test]
async fn all_clients_rush_to_the_least_busy_server() {
    let balancer = LoadBalancer::new(["a", "b", "c", "d"], SECOND, async |_| true);

    // Each of the four servers gets about nine calls, and then an idle one joins them.
    let mut in_flight = Vec::new();
    for _ in 0..36 {
        in_flight.push(balancer.pick().unwrap());
    }
    balancer.set_servers(["a", "b", "c", "d", "recovered"]);
    let load = [("a", 9), ("b", 9), ("c", 9), ("d", 9), ("recovered", 0)];

    fastrand::seed(7);
    let mut with_two_choices = 0;
    let mut with_least_busy = 0;
    for _client in 0..100 {
        let picked = balancer.pick().unwrap();
        if *picked == "recovered" {
            with_two_choices += 1;
        }

        let (least_busy, _) = load.iter().min_by_key(|(_, calls)| calls).unwrap();
        if *least_busy == "recovered" {
            with_least_busy += 1;
        }
    }

    assert!((30..50).contains(&with_two_choices));
    assert_eq!(with_least_busy, 100);
}

/// One of five servers refuses every call immediately, and the callers do not report it.
///
/// It is never busy, so it wins every comparison and gets twice its share. Call `report_failure`.
#[tokio::test]
async fn a_server_that_fails_fast_attracts_calls() {
    fn count_refused_calls(on_refusal: fn(ServerGuard<&'static str>)) -> usize {
        let balancer = LoadBalancer::new(["a", "b", "c", "d", "dead"], SECOND, async |_| true);
        fastrand::seed(7);

        let mut in_flight = Vec::new();
        let mut refused = 0;
        for _ in 0..1_000 {
            let server = balancer.pick().unwrap();
            if *server != "dead" {
                in_flight.push(server);
                continue;
            }
            refused += 1;
            on_refusal(server);
        }
        refused
    }

    assert_eq!(count_refused_calls(ServerGuard::report_failure), 1);
    assert!(count_refused_calls(drop) > 350);
}

/// A call increments a counter when it starts, and decrements it when it has finished.
///
/// A cancelled call never gets that far, so its server looks busy forever. Decrement the counter in
/// a guard's `drop`.
#[tokio::test(start_paused = true)]
async fn a_cancelled_call_is_counted_forever() {
    let in_flight = Cell::new(0);
    let call = async {
        in_flight.set(in_flight.get() + 1);
        sleep(SECOND * 60).await;
        in_flight.set(in_flight.get() - 1);
    };

    timeout(SECOND, call).await.unwrap_err();
    assert_eq!(in_flight.get(), 1);
}
