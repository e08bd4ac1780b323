//! Common ways to get an event log wrong. Each test passes by showing the problem.
//!
//! A view is state that is computed from the events, and a snapshot is a saved copy of a view.

use std::sync::mpsc::sync_channel;
use std::sync::{Arc, Mutex};
use std::thread;

/// Two views receive from one channel, so each event reaches only one of them.
///
/// Let each view read the log from a position of its own.
#[test]
fn views_that_share_a_channel_miss_events() {
    let (sender, receiver) = sync_channel(100);
    for event in 0..100 {
        sender.send(event).unwrap();
    }
    drop(sender);

    let receiver = Mutex::new(receiver);
    let run_view = || {
        let mut seen = 0;
        while let Ok(_event) = receiver.lock().unwrap().recv() {
            seen += 1;
        }
        seen
    };
    let seen_in_total = thread::scope(|scope| {
        let first = scope.spawn(run_view);
        let second = scope.spawn(run_view);
        first.join().unwrap() + second.join().unwrap()
    });
    assert_eq!(seen_in_total, 100, "the views split the events instead of each seeing all");
}

/// Positions come from a counter, such as a PostgreSQL sequence, and the writer with the later
/// position commits first.
///
/// The reader moves past the earlier position and never returns to it. Make writers hold a lock
/// from taking a position until they commit.
#[test]
fn an_event_that_commits_late_is_never_read() {
    let mut committed = Vec::new();
    let mut seen = Vec::new();

    for position in [2, 1] {
        committed.push(position);

        // After each commit, the reader fetches everything after the last position it has seen.
        let last_seen = seen.last().copied().unwrap_or(0);
        seen.extend(committed.iter().copied().filter(|position| *position > last_seen));
    }
    assert_eq!(seen, [2], "event 1 appeared after the reader had passed its position");
}

/// Every tenth event saves a copy of the whole state, and old copies are never deleted.
///
/// The snapshots outgrow the log. Keep only the latest one.
#[test]
fn keeping_every_snapshot_takes_quadratic_space() {
    let mut state = Vec::new();
    let mut snapshots = Vec::new();
    for event in 1..=1_000 {
        state.push(event);
        if event % 10 == 0 {
            snapshots.push(state.clone());
        }
    }

    let stored: usize = snapshots.iter().map(Vec::len).sum();
    assert_eq!(stored, 50_500, "the log itself has only 1,000 events");
}

/// A snapshot copies a struct that only points to its data, as a Go struct with a map does.
///
/// Later events change the snapshot too, so restoring it and replaying them applies them twice.
#[test]
fn a_shallow_snapshot_changes_with_the_state() {
    #[derive(Clone, Default)]
    struct View {
        position: usize,
        total: Arc<Mutex<i64>>,
    }

    fn catch_up(view: &mut View, log: &[i64]) {
        for payment in &log[view.position..] {
            *view.total.lock().unwrap() += payment;
            view.position += 1;
        }
    }

    let mut view = View::default();
    catch_up(&mut view, &[3]);
    let mut snapshot = view.clone();
    catch_up(&mut view, &[3, 4]);

    catch_up(&mut snapshot, &[3, 4]);
    assert_eq!(*snapshot.total.lock().unwrap(), 11, "the payments add up to 7");
}
