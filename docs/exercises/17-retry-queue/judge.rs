//! Judges the exercise `retry-queue`: `send_all` must try each email until it is sent, never send
//! one twice, and then return.
//!
//! The runner compiles this file with the reader's `retry_queue.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::sync::Arc;

use exercises::{Judge, Tally, note, until_others_wait};

use super::retry_queue::send_all;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "worker";
    judge.check(
        "There are three emails. The first two attempts to send the first one fail.",
        || {
            let attempts = Arc::new([Tally::default(), Tally::default(), Tally::default()]);
            let counts = Arc::clone(&attempts);
            // Each email's text is its index in `attempts`.
            let emails = ["0", "1", "2"].map(String::from).to_vec();

            send_all(emails, move |email| {
                let index: usize = email.parse().unwrap();
                until_others_wait(); // An attempt takes long enough for the queue to fill.
                let attempt = counts[index].increment();
                let is_sent = index > 0 || attempt > 2;
                note!("email {} {}", index + 1, if is_sent { "is sent" } else { "fails" });
                is_sent
            });

            let attempts = attempts.each_ref().map(Tally::get);
            assert!(
                attempts == [3, 1, 1],
                "the emails need [3, 1, 1] attempts, but get {attempts:?}"
            );
        },
    );
}
