//! Runs the first examples of some pages with the faults that `build.rs` has edited into them.
//!
//! Each test has a thread of its own, on which all of its tasks run.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::time::Duration;

use event_log::EventLog;
use tokio::time::timeout;

const BURST: usize = 12_000;
const HOUR: Duration = Duration::from_hours(1);

thread_local! {
    static PRINTED: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    static HAS_HUNG: Cell<bool> = const { Cell::new(false) };
}

#[allow(unused, unreachable_pub, clippy::pedantic, clippy::disallowed_methods)]
mod pages {
    macro_rules! println {
        ($($line:tt)*) => { crate::record(format!($($line)*)) };
    }
    macro_rules! eprintln {
        ($($line:tt)*) => { println!($($line)*) };
    }
    include!(concat!(env!("OUT_DIR"), "/examples.rs"));
}

/// Behaves like a peer that never answers the first request.
async fn hang_once() {
    let has_hung = HAS_HUNG.replace(true);
    if !has_hung {
        pending::<()>().await;
    }
}

fn record(line: String) {
    PRINTED.with_borrow_mut(|lines| lines.push(line));
}

fn times_printed(expected: &str) -> usize {
    PRINTED.with_borrow(|lines| lines.iter().filter(|line| *line == expected).count())
}

#[tokio::test(start_paused = true)]
async fn the_actor_continues_after_a_save_that_hangs() {
    timeout(HOUR, pages::actor::main()).await.unwrap().unwrap();
    assert_eq!(PRINTED.take(), ["adding 2 timed out", "the total is 3", "stopped at 3"]);
}

#[tokio::test(start_paused = true)]
async fn single_flight_releases_all_callers_of_a_query_that_hangs() {
    timeout(HOUR, pages::single_flight::main()).await.unwrap();
    assert_eq!(PRINTED.take(), ["0 of 100 requests got the user"]);
}

#[tokio::test(start_paused = true)]
async fn the_holder_of_the_lease_continues_after_an_import_that_hangs() {
    timeout(HOUR, pages::lease::import_orders_forever()).await.unwrap_err();
    assert!(times_printed("importing orders") > 50);
}

#[tokio::test(start_paused = true)]
async fn the_keyed_queue_handles_a_whole_burst_behind_a_job_that_hangs() {
    timeout(HOUR, pages::keyed_queue::main()).await.unwrap();
    assert_eq!(times_printed("alice: deposit 100"), BURST);
}

#[tokio::test(start_paused = true)]
async fn the_subscriber_reports_what_it_missed_of_a_burst() {
    timeout(HOUR, pages::pub_sub::main()).await.unwrap().unwrap();
    assert_eq!(times_printed("3 apples"), 10_000);
    assert_eq!(times_printed("missed 2000 orders"), 1);
}

#[test]
fn the_event_log_is_read_to_its_end_after_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("orders.db");
    pages::event_log::main(&path).unwrap();
    EventLog::open(&path).unwrap().append("order 8", 0, &vec!["changed"; BURST]).unwrap();

    pages::event_log::main(&path).unwrap();
    assert_eq!(times_printed("order 8: changed"), BURST);
}

#[tokio::test(start_paused = true)]
async fn reports_are_sent_from_the_start_until_a_signal_after_90_seconds() {
    timeout(HOUR, pages::shutdown::main()).await.unwrap();
    assert_eq!(times_printed("sending a report"), 2);
}
