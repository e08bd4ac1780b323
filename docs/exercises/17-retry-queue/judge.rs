//! Judges the exercise `retry-queue`: `send_all` must try each email until it is sent, never send
//! one twice, and then return.
//!
//! The runner compiles this file with the reader's `retry_queue.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::sync::Arc;

use exercises::{Judge, Tally, calm, note, until_others_wait};

use super::retry_queue::send_all;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "worker";
    judge.check(
        "There are three emails. The first two attempts to send the first one fail.",
        || {
            send(&[3, 1, 1]);
        },
    );
    judge.preemptions = 0;
    judge.check("There are four emails, and each fails at least once.", || {
        calm(|| send(&[2, 2, 3, 120]));
    });
    judge.check("There are no emails.", || send(&[]));
    judge.check("There are 40 emails, and each fails once.", || calm(|| send(&[2; 40])));
}

/// Sends one email for each number, which says how many attempts it needs.
fn send(needed: &'static [usize]) {
    let attempts: Arc<[_]> = needed.iter().map(|_| Tally::default()).collect();
    let counts = Arc::clone(&attempts);
    // Each email's text is its index in `attempts`.
    let emails = (0..needed.len()).map(|index| index.to_string()).collect();

    send_all(emails, move |email| {
        let index: usize = email.parse().unwrap();
        until_others_wait(); // An attempt takes long enough for the queue to fill.
        let is_sent = counts[index].increment() >= needed[index];
        note!("email {} {}", index + 1, if is_sent { "is sent" } else { "fails" });
        is_sent
    });

    let attempts: Vec<_> = attempts.iter().map(Tally::get).collect();
    assert!(attempts == needed, "the emails need {needed:?} attempts, but get {attempts:?}");
}
