//! Judges the exercise `login`: another request on the same thread must be answered while a
//! password is being hashed.
//!
//! The runner compiles this file with the reader's `login.rs`. Each scenario runs under many thread
//! schedules, and fails if one of them panics or deadlocks.

use std::sync::Arc;

use exercises::{
    Judge, Signal, block_on, catch_handler_panic, handler_panics, note, threads_may_panic,
    until_tasks_wait,
};
use tokio::sync::Notify;
use tokio::time::{Duration, timeout};

use super::login::log_in;
use crate::require_send;

pub(crate) fn scenarios(judge: &mut Judge) {
    for (password, is_right) in [("secret", true), ("guess", false)] {
        judge.check(
            "A user logs in. Another request arrives during the hashing, which ends only after \
             that request is answered.",
            move || {
                let result = log_in_during_request(password);
                assert!(result == is_right, "`log_in` returns {result} for '{password}'");
            },
        );
    }
    for stored_hash in [0, u64::MAX] {
        judge.check("A user logs in, and the hashing panics.", move || {
            threads_may_panic();
            let login =
                require_send(log_in("guess".to_owned(), stored_hash, |_| handler_panics("`hash`")));
            let result = catch_handler_panic(|| block_on(login));
            assert!(!matches!(result, Ok(true)), "the user is logged in without a hash");
        });
    }
    judge.check("A login is cancelled. The hashing ends only after its task has moved on.", || {
        let has_moved_on = Arc::new(Signal::default());
        let signal = Arc::clone(&has_moved_on);
        let login = log_in("guess".to_owned(), 0, move |_| {
            signal.wait("for the hash");
            1
        });
        threads_may_panic(); // A thread may find that its result is no longer wanted.
        _ = block_on(timeout(Duration::from_secs(1), login));
        has_moved_on.set();
    });
}

/// Runs a login and another request on one thread, and returns the result of the login.
fn log_in_during_request(password: &str) -> bool {
    let hashing_started = Arc::new(Notify::new());
    let answered = Arc::new(Signal::default());
    let request = async {
        hashing_started.notified().await;
        note!("answers the other request");
        answered.set();
    };
    let hashing_started = Arc::clone(&hashing_started);
    let answered = Arc::clone(&answered);
    let hash = move |password: &str| {
        hashing_started.notify_one();
        answered.wait("for the hash");
        until_tasks_wait();
        u64::from(password == "secret")
    };

    block_on(async { tokio::join!(log_in(password.to_owned(), 1, hash), request).0 })
}
