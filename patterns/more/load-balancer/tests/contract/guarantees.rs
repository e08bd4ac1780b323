//! One test per guarantee of the load balancer.
//!
//! Servers are just names, and a call is in flight for as long as a test keeps its `ServerGuard`. Most
//! tests run on a paused clock, which only advances when no task can run, so sleeping lets an exact
//! number of health checks happen.

use std::collections::BTreeMap;
use std::future::pending;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, Mutex, OnceLock, mpsc};
use std::time::Duration;

use load_balancer::{LoadBalancer, NoServer, ServerGuard};
use tokio::runtime::Handle;
use tokio::task::yield_now;
use tokio::time::{advance, sleep, timeout};

/// Health checks start at multiples of this, so tests look at the results between two rounds.
const INTERVAL: Duration = Duration::from_secs(1);

type Balancer = LoadBalancer<&'static str>;

/// Controls how long each server takes to pass its health check. The default is no time at all.
#[derive(Clone, Default)]
struct Servers {
    delays: Arc<Mutex<BTreeMap<&'static str, Duration>>>,
}

impl Servers {
    fn respond_after(&self, server: &'static str, millis: u64) {
        self.delays.lock().unwrap().insert(server, Duration::from_millis(millis));
    }

    fn hang(&self, server: &'static str) {
        self.respond_after(server, u64::MAX);
    }

    fn balancer(&self, servers: &[&'static str]) -> Balancer {
        let delays = Arc::clone(&self.delays);
        LoadBalancer::new(servers.iter().copied(), INTERVAL, move |server| {
            let delay = delays.lock().unwrap().get(server).copied().unwrap_or_default();
            async move {
                sleep(delay).await;
                true
            }
        })
    }
}

/// Returns how many of 1,000 concurrent calls each server gets.
fn spread(balancer: &Balancer) -> BTreeMap<&'static str, usize> {
    fastrand::seed(7);
    let mut in_flight = Vec::new();
    let mut counts = BTreeMap::new();
    for _ in 0..1_000 {
        let server = balancer.pick().unwrap();
        *counts.entry(*server).or_default() += 1;
        in_flight.push(server);
    }
    counts
}

/// Returns the servers that get calls, in alphabetical order.
fn in_use(balancer: &Balancer) -> Vec<&'static str> {
    spread(balancer).into_keys().collect()
}

/// Picks until it gets the server `name`.
fn pick_server(balancer: &Balancer, name: &str) -> ServerGuard<&'static str> {
    for _ in 0..1_000 {
        let server = balancer.pick().unwrap();
        if *server == name {
            return server;
        }
    }
    panic!("{name} is never picked");
}

#[tokio::test(start_paused = true)]
async fn calls_are_spread_evenly() {
    let balancer = Servers::default().balancer(&["a", "b", "c", "d", "e"]);
    let counts = spread(&balancer);
    assert_eq!(counts.len(), 5);
    assert!(counts.values().all(|count| (190..=210).contains(count)), "{counts:?}");
}

#[tokio::test(start_paused = true)]
async fn the_less_busy_of_two_servers_is_picked() {
    let balancer = Servers::default().balancer(&["a", "b"]);
    let _busy = pick_server(&balancer, "a");
    assert_eq!(spread(&balancer).len(), 2);

    // The calls of `spread` have ended, so only the first one still counts.
    for _ in 0..100 {
        assert_eq!(*balancer.pick().unwrap(), "b");
    }
}

/// Server `a` has one call in flight, so `b` is only picked every time if its count returns to
/// zero.
#[tokio::test(start_paused = true)]
async fn a_call_that_panics_or_is_cancelled_stops_counting() {
    let balancer = Servers::default().balancer(&["a", "b"]);
    let _busy = pick_server(&balancer, "a");

    for _ in 0..10 {
        let panicking_call = AssertUnwindSafe(|| {
            let _server = balancer.pick().unwrap();
            panic!("this panic is expected");
        });
        catch_unwind(panicking_call).unwrap_err();

        let hanging_call = async {
            let server = balancer.pick().unwrap();
            assert_eq!(*server, "b");
            pending::<()>().await;
        };
        timeout(INTERVAL, hanging_call).await.unwrap_err();
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_server_gets_no_calls_until_a_check_passes() {
    let servers = Servers::default();
    let balancer = servers.balancer(&["a", "b", "c"]);
    sleep(INTERVAL / 2).await;

    servers.hang("a");
    pick_server(&balancer, "a").report_failure();
    for _ in 0..5 {
        assert_eq!(in_use(&balancer), ["b", "c"]);
        sleep(INTERVAL).await;
    }

    servers.respond_after("a", 0);
    sleep(INTERVAL).await;
    assert_eq!(in_use(&balancer), ["a", "b", "c"]);
}

#[tokio::test(start_paused = true)]
async fn a_server_whose_check_times_out_gets_no_calls() {
    let servers = Servers::default();
    let balancer = servers.balancer(&["hanging", "healthy", "slow"]);
    servers.hang("hanging");
    servers.respond_after("slow", 400);

    sleep(INTERVAL * 5 / 2).await;
    assert_eq!(in_use(&balancer), ["healthy", "slow"]);
}

#[tokio::test(start_paused = true)]
async fn a_check_that_panics_or_fails_affects_only_its_own_server() {
    let servers = ["panics", "panics later", "down", "up 1", "up 2", "up 3"];
    let balancer = LoadBalancer::new(servers, INTERVAL, |server| {
        assert_ne!(server, "panics", "this panic is expected");
        async move {
            assert_ne!(server, "panics later", "this panic is expected");
            server.starts_with("up")
        }
    });

    for _ in 0..3 {
        sleep(INTERVAL / 2).await;
        assert_eq!(in_use(&balancer), ["up 1", "up 2", "up 3"]);
    }
}

#[tokio::test(start_paused = true)]
async fn unhealthy_servers_get_calls_while_they_are_the_majority() {
    let servers = Servers::default();
    let all = ["a", "b", "c", "d", "e"];
    let balancer = servers.balancer(&all);
    for server in all {
        servers.hang(server);
    }
    sleep(INTERVAL * 5 / 2).await;
    assert_eq!(in_use(&balancer), all);

    servers.respond_after("a", 0);
    sleep(INTERVAL).await;
    assert_eq!(in_use(&balancer), all);
    // It wins whenever it is one of the two random choices, which is 2 times out of 5.
    let calls = spread(&balancer)["a"];
    assert!((350..450).contains(&calls), "the healthy server is preferred");

    servers.respond_after("b", 0);
    servers.respond_after("c", 0);
    sleep(INTERVAL).await;
    assert_eq!(in_use(&balancer), ["a", "b", "c"]);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_fails_its_check_and_a_call_gets_no_calls_even_if_most_are_unhealthy() {
    let servers = Servers::default();
    let all = ["a", "b", "c"];
    let balancer = servers.balancer(&all);
    for server in all {
        servers.hang(server);
    }
    sleep(INTERVAL * 5 / 2).await;

    pick_server(&balancer, "a").report_failure();
    assert_eq!(in_use(&balancer), ["b", "c"]);

    sleep(INTERVAL * 2).await;
    assert_eq!(in_use(&balancer), all, "after its next check it is as unhealthy as the others");
}

/// At 1,000 calls per second, every server has a failure reported early in each interval.
#[tokio::test(start_paused = true)]
async fn rare_failures_of_busy_servers_do_not_take_them_all_out_of_service() {
    let balancer = Servers::default().balancer(&["a", "b", "c"]);
    for call in 1..=3_000 {
        let server = balancer.pick().expect("99 calls in 100 would have succeeded");
        if call % 100 == 0 {
            server.report_failure();
        }
        sleep(INTERVAL / 1_000).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_that_started_before_a_failure_does_not_undo_it() {
    let servers = Servers::default();
    servers.respond_after("a", 400);
    let balancer = servers.balancer(&["a", "b"]);
    sleep(INTERVAL / 5).await;
    pick_server(&balancer, "a").report_failure();

    // The first check has passed by now, but only the second one started after the failure.
    sleep(INTERVAL / 2).await;
    assert_eq!(in_use(&balancer), ["b"]);

    sleep(INTERVAL).await;
    assert_eq!(in_use(&balancer), ["a", "b"]);
}

/// A single tokio worker runs the most recently spawned task first. The second check of `b`
/// therefore passes before the first, which timed out, is dropped and records its result.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_check_that_timed_out_does_not_overrule_the_next_one() {
    // The health check needs the balancer, which does not exist yet.
    let slot = Arc::new(OnceLock::<Balancer>::new());
    let shared = Arc::clone(&slot);
    let checks_of_b = AtomicUsize::new(0);
    let (sender, results) = mpsc::sync_channel(1);

    let balancer = LoadBalancer::new(["a", "b"], INTERVAL / 50, move |server| {
        let round = if server == "b" { Some(checks_of_b.fetch_add(1, SeqCst)) } else { None };
        // The first check of `b` hangs, the second passes, and the third reports what is in use.
        if round == Some(2) {
            let _ = sender.send(in_use(shared.wait()));
        }
        async move { if round == Some(0) { pending().await } else { true } }
    });
    slot.set(balancer).unwrap();

    assert_eq!(results.recv_timeout(Duration::from_mins(1)).unwrap(), ["a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn pick_says_why_there_is_no_server() {
    let balancer = Balancer::new([], INTERVAL, async |_| false);
    assert_eq!(balancer.pick().unwrap_err(), NoServer::EmptyList);

    balancer.set_servers(["a"]);
    sleep(INTERVAL / 2).await;
    balancer.pick().unwrap().report_failure();
    assert_eq!(balancer.pick().unwrap_err(), NoServer::AllFailed);

    sleep(INTERVAL).await;
    assert_eq!(in_use(&balancer), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn servers_that_stay_in_the_list_keep_their_health_and_load() {
    let servers = Servers::default();
    let balancer = servers.balancer(&["down", "busy", "idle"]);
    servers.hang("down");
    sleep(INTERVAL * 3 / 2).await;
    let _call = pick_server(&balancer, "busy");

    balancer.set_servers(["idle", "down", "busy"]);
    for _ in 0..100 {
        assert_eq!(*balancer.pick().unwrap(), "idle");
    }
}

/// A server is removed while a call and a health check are in flight, and both report afterwards.
#[tokio::test(start_paused = true)]
async fn a_late_report_does_not_bring_back_a_removed_server() {
    let servers = Servers::default();
    servers.respond_after("removed", 900);
    let balancer = servers.balancer(&["removed", "kept"]);
    sleep(INTERVAL / 2).await;
    let removed = pick_server(&balancer, "removed");
    let kept = pick_server(&balancer, "kept");

    balancer.set_servers(["kept", "new"]);
    removed.report_failure();
    kept.report_failure();
    assert_eq!(in_use(&balancer), ["new"]);

    sleep(INTERVAL * 2).await;
    assert_eq!(in_use(&balancer), ["kept", "new"]);
}

#[tokio::test(start_paused = true)]
async fn a_paused_process_does_not_mark_servers_unhealthy() {
    let balancer = LoadBalancer::new(["a", "b"], INTERVAL, async |server| {
        if server == "a" {
            return true;
        }
        // As in most HTTP clients, the response passes through several tasks.
        let response = tokio::spawn(sleep(INTERVAL / 100));
        tokio::spawn(tokio::spawn(response)).await.is_ok()
    });
    sleep(INTERVAL / 2).await;

    for _ in 0..5 {
        // The clock jumps, as if the machine had been suspended.
        advance(INTERVAL * 10).await;
        for _ in 0..10 {
            yield_now().await;
            assert_eq!(in_use(&balancer), ["a", "b"]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn dropping_the_last_clone_stops_the_health_checks() {
    let balancer = Servers::default().balancer(&["a"]);
    let last_clone = balancer.clone();
    let server = balancer.pick().unwrap();

    drop(balancer);
    sleep(INTERVAL / 2).await;
    assert_eq!(Handle::current().metrics().num_alive_tasks(), 1);

    drop(last_clone);
    sleep(INTERVAL / 2).await;
    assert_eq!(Handle::current().metrics().num_alive_tasks(), 0);

    // A guard may outlive the balancer.
    server.report_failure();
}

#[tokio::test(start_paused = true)]
async fn the_maximum_interval_checks_only_once() {
    let balancer = LoadBalancer::new(["a"], Duration::MAX, async |_| false);
    sleep(INTERVAL).await;
    balancer.pick().unwrap().report_failure();

    sleep(Duration::from_hours(24)).await;
    assert_eq!(balancer.pick().unwrap_err(), NoServer::AllFailed);
}

#[tokio::test]
#[should_panic(expected = "must be greater than zero")]
async fn an_interval_of_zero_panics() {
    LoadBalancer::new(["a"], Duration::ZERO, async |_| true);
}
