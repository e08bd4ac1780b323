//! Runs the log on a simulated disk under every schedule with up to two preemptions, and shows how a
//! naive group commit fails.
//!
//! The two `extern crate` lines replace the threads and locks in the source files with interleave's.
//! `holds(n, scenario)` tries every schedule with up to `n` preemptions and returns their number,
//! which each test checks to be sure that it explored something. `fails` returns a schedule in which
//! its scenario panics.

extern crate interleave as parking_lot;
extern crate interleave as std;

#[path = "../memory/mod.rs"]
mod memory;

use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::io::ErrorKind;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Condvar, Mutex};
use std::thread;

use interleave::{assert_explored, fails, holds, note};
use memory::disk::{Disk, Fault};
use memory::format::Record;

#[test]
fn acknowledged_records_are_durable_and_callers_share_fsyncs() {
    // This atomic is from `core`, so the checker ignores it and it keeps counting across schedules.
    static SCHEDULES_WITH_SHARED_FSYNC: AtomicUsize = AtomicUsize::new(0);
    let schedules = holds(2, || {
        let disk = Disk::default();
        let (log, _) = disk.open(|_| ()).unwrap();
        let syncs = || disk.calls().iter().filter(|call| **call == "sync").count();
        log.force(&[Record::new(1, b"prepares the free space")]).unwrap();
        let syncs_before = syncs();
        let force = |body| {
            log.force(&[Record::new(1, body)]).unwrap();
            assert!(disk.is_durable(body), "the record was acknowledged too early");
        };

        thread::scope(|scope| {
            scope.spawn(|| force(b"first"));
            scope.spawn(|| force(b"second"));
            force(b"third");
        });

        // Three callers with fewer than three syncs must have shared one.
        if syncs() - syncs_before < 3 {
            SCHEDULES_WITH_SHARED_FSYNC.fetch_add(1, Relaxed);
        }
    });
    assert_explored(schedules, 1_001..);
    let shared = SCHEDULES_WITH_SHARED_FSYNC.load(Relaxed);
    assert!(shared > 100, "the callers share an fsync in only {shared} of {schedules} schedules");
}

#[test]
fn concurrent_forces_and_a_release_all_return() {
    let schedules = holds(2, || {
        let (log, _) = Disk::default().open(|_| ()).unwrap();
        thread::scope(|scope| {
            scope.spawn(|| log.force(&[Record::new(1, b"")]).unwrap());
            scope.spawn(|| log.release(1).unwrap());
            log.force(&[Record::new(1, b"")]).unwrap();
        });
        assert_eq!(log.force(&[]).unwrap(), 2);
    });
    assert_explored(schedules, 101..);
}

#[test]
fn a_commit_that_fails_or_panics_wakes_all_waiters() {
    // The first two system calls of a commit are a write and a sync.
    let write_fails = Fault::Error { at_call: 0, kind: ErrorKind::Other };
    let sync_panics = Fault::Panic { at_call: 1 };

    for fault in [write_fails, sync_panics] {
        let schedules = holds(2, move || {
            let disk = Disk::default();
            let (log, _) = disk.open(|_| ()).unwrap();
            disk.inject(fault);

            thread::scope(|scope| {
                for _ in 0..2 {
                    scope.spawn(|| log.force(&[Record::new(1, b"")]).unwrap_err());
                }
            });
            log.force(&[]).unwrap_err();
        });
        assert_explored(schedules, 51..);
    }
}

/// A naive group commit: one caller syncs, and the others wait until it has finished.
#[derive(Default)]
struct NaiveLog {
    state: Mutex<State>,
    sync_finished: Condvar,
}

/// Records are numbered from 1. `written` and `durable` are the last record in each state.
#[derive(Default)]
struct State {
    written: u64,
    durable: u64,
    is_syncing: bool,
}

/// Writes a record and returns its number once it is believed to be durable. `fsync` is given the
/// last record that it covers.
fn force(log: &NaiveLog, fsync: impl Fn(u64)) -> u64 {
    let mut state = log.state.lock().unwrap();
    state.written += 1;
    let record = state.written;
    note!("writes {record}");

    while state.durable < record {
        if state.is_syncing {
            state = log.sync_finished.wait(state).unwrap();
            continue;
        }

        state.is_syncing = true;
        let written = state.written;
        drop(state);
        fsync(written);

        state = log.state.lock().unwrap();
        state.durable = state.written; // The bug: this should be `written`.
        state.is_syncing = false;
        log.sync_finished.notify_all();
    }
    record
}

/// An fsync does not cover a record that is written while it runs. The fix is to acknowledge only the
/// records that had been written when the fsync started.
#[test]
fn a_record_written_during_the_fsync_is_acknowledged_too_early() {
    let schedule = fails(|| {
        let log = NaiveLog::default();
        let on_disk = AtomicU64::new(0);
        let write = || {
            let record = force(&log, |written| {
                note!("syncs up to {written}");
                on_disk.store(written, SeqCst);
            });
            assert!(on_disk.load(SeqCst) >= record, "{record} is not durable");
        };
        thread::scope(|scope| {
            scope.spawn(write);
            write();
        });
    });
    assert_eq!(
        schedule.notes(),
        "main writes 1
main syncs up to 1
    T1 writes 2      <- 2 is not durable"
    );
    schedule
        .matches("tests/schedules/a_record_written_during_the_fsync_is_acknowledged_too_early.txt");
}
