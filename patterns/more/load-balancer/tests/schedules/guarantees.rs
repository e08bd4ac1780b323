//! Checks the load balancer for race conditions between failure reports and updates of the list.
//!
//! `holds(n, scenario)` runs a scenario under every schedule with up to `n` preemptions, and fails
//! on a panic or a deadlock. It returns the number of schedules, which the tests check to be sure
//! that it explored something. `calm` runs a set-up step without preemptions, which keeps that
//! number small.

use std::future::ready;
use std::thread;
use std::time::Duration;

use interleave::{assert_explored, calm, holds};

use crate::balancer::{LoadBalancer, NoServer};

/// Returns a balancer with the server `a`, whose only health check has failed.
fn checked_balancer() -> LoadBalancer<&'static str> {
    calm(|| {
        let balancer = LoadBalancer::new(["a"], Duration::MAX, |_| ready(false));
        // The checker runs tasks as threads, so yielding a few times lets the check finish.
        for _ in 0..9 {
            thread::yield_now();
        }
        balancer
    })
}

#[test]
fn a_caller_that_reports_a_failure_does_not_get_that_server_again() {
    let schedules = holds(2, || {
        let balancer = checked_balancer();
        let first = balancer.pick().unwrap();
        let second = balancer.pick().unwrap();
        let other = thread::spawn(move || first.report_failure());

        second.report_failure();
        assert_eq!(balancer.pick().err(), Some(NoServer::AllFailed));
        other.join().unwrap();
    });
    assert_explored(schedules, 3..);
}

#[test]
fn a_failure_that_races_with_set_servers_is_not_forgotten() {
    let schedules = holds(2, || {
        let balancer = checked_balancer();
        let shared = balancer.clone();
        let updater = thread::spawn(move || shared.set_servers(["a"]));

        balancer.pick().unwrap().report_failure();
        updater.join().unwrap();
        assert_eq!(balancer.pick().err(), Some(NoServer::AllFailed));
    });
    assert_explored(schedules, 3..);
}

#[test]
fn concurrent_updates_keep_the_health_of_a_server_that_is_in_both() {
    let schedules = holds(2, || {
        let balancer = checked_balancer();
        balancer.pick().unwrap().report_failure();
        let shared = balancer.clone();
        let updater = thread::spawn(move || shared.set_servers(["a", "b"]));

        balancer.set_servers(["a", "c"]);
        updater.join().unwrap();
        assert_ne!(*balancer.pick().unwrap(), "a");
    });
    assert_explored(schedules, 3..);
}
