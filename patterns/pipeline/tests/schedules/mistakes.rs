//! Well-known ways to deadlock a pipeline. `fails` finds a schedule that breaks each one, and
//! `matches` compares its trace with the stored one that the book shows. `note!` adds a line to it.

use std::sync::mpsc::sync_channel;
use std::thread;

use interleave::{fails, note, threads_may_panic};

/// The caller sends all its jobs, and only then reads the results.
///
/// That works only while the channels can hold the whole input. Send from another thread while you
/// read, and a capacity of one is enough.
#[test]
fn sending_all_jobs_first_deadlocks() {
    let schedule = fails(|| {
        let (job_sender, jobs) = sync_channel(1);
        let (result_sender, results) = sync_channel(1);
        thread::spawn(move || {
            for job in jobs {
                note!("processes job {job}");
                result_sender.send(job).unwrap();
            }
        });

        for job in 1..=4 {
            note!("sends job {job}");
            job_sender.send(job).unwrap();
        }
        drop(job_sender);
        assert_eq!(results.iter().count(), 4);
    });
    assert!(schedule.message().starts_with("deadlock"));
    schedule.matches("tests/schedules/sending_all_jobs_first_deadlocks.txt");
}

/// The caller counts results until it has as many as there were jobs.
///
/// A worker that panics sends no result, so the caller blocks forever. Drop your own sender and
/// read until the channel closes, then join the workers to learn about the panic.
#[test]
fn counting_results_hangs_after_a_panic() {
    let schedule = fails(|| {
        threads_may_panic();
        let (sender, results) = sync_channel(2);
        for photo in ["a good photo", "a corrupt photo"] {
            let sender = sender.clone();
            thread::spawn(move || {
                note!("shrinks {photo}");
                assert!(photo != "a corrupt photo");
                sender.send(photo).unwrap();
            });
        }

        // The original sender is still alive, so the channel never closes.
        for _ in 0..2 {
            results.recv().unwrap();
        }
    });
    assert!(schedule.message().starts_with("deadlock"));
    schedule.matches("tests/schedules/counting_results_hangs_after_a_panic.txt");
}

/// The last stage fails and stops reading, and then waits for the first stage to finish.
///
/// The first stage is blocked on a full channel, and nothing tells it about the error. Drop the
/// receiver before you join, so that its `send` fails.
#[test]
fn a_failed_loader_leaves_the_extractor_blocked() {
    let schedule = fails(|| {
        let (sender, rows) = sync_channel(1);
        let extractor = thread::spawn(move || {
            for row in 1..=3 {
                note!("extracts row {row}");
                sender.send(row).unwrap();
            }
        });

        let row = rows.recv().unwrap();
        note!("fails to load row {row} and stops reading");
        extractor.join().unwrap();
    });
    assert!(schedule.message().starts_with("deadlock"));
    schedule.matches("tests/schedules/a_failed_loader_leaves_the_extractor_blocked.txt");
}
