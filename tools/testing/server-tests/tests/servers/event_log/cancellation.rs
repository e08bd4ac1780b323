//! Tests the cancel safety of the event log.
//!
//! Each test runs once for every point at which the call in `cancel_anywhere` can be dropped, which
//! then returns `None`. `.transpose().unwrap()` accepts that, but not a call that finished with an
//! error. `holds_on_each_backend` repeats all this for every SQL database.

use std::time::Duration;

use cancel_anywhere::cancel_anywhere;
use event_log::database::EventLog;
use test_support::sql::holds_on_each_backend;

use crate::chaos::RETRY_DELAY;

#[test]
#[ignore = "slow, so `.ci/nightly cancel` runs it"]
fn a_cancelled_open_leaves_an_event_log_that_can_be_opened() {
    holds_on_each_backend(async |url| {
        cancel_anywhere(EventLog::open(&url)).await.transpose().unwrap();

        let log = EventLog::open(&url).await.unwrap();
        log.append("order 1", 0, &["placed"]).await.unwrap();
    });
}

#[test]
fn a_cancelled_append_writes_all_of_its_events_or_none() {
    holds_on_each_backend(async |url| {
        let log = EventLog::open(&url).await.unwrap();
        cancel_anywhere(log.append("order 1", 0, &["placed", "paid"])).await.transpose().unwrap();

        // This waits for the cancelled transaction to end, and may reuse its connection.
        log.append("order 2", 0, &["placed"]).await.unwrap();

        // Another process sees only what has been committed.
        let other = EventLog::open(&url).await.unwrap();
        let events = other.read_after(0, Duration::ZERO).await.unwrap();
        let bodies: Vec<_> = events.iter().map(|event| event.body.as_str()).collect();
        assert!(bodies == ["placed"] || bodies == ["placed", "paid", "placed"], "{bodies:?}");
    });
}

#[test]
#[ignore = "slow, so `.ci/nightly cancel` runs it"]
fn a_cancelled_read_of_the_event_log_affects_no_later_read() {
    holds_on_each_backend(async |url| {
        let log = EventLog::open(&url).await.unwrap();
        log.append("order 1", 0, &["placed"]).await.unwrap();

        cancel_anywhere(log.read_stream("order 2")).await.transpose().unwrap();
        let events = log.read_stream("order 1").await.unwrap();
        assert_eq!(events.len(), 1);

        // No event follows the first one, so this call also waits for its timeout.
        cancel_anywhere(log.read_after(events[0].position, RETRY_DELAY)).await.transpose().unwrap();
        assert_eq!(log.read_after(0, Duration::ZERO).await.unwrap().len(), 1);
    });
}
