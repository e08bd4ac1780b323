//! Judges the exercise `connection-limit`: the limit must never be exceeded, and a connection must
//! be free again after a success, an error or a panic.
//!
//! The runner compiles this file with the reader's `connection_limit.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use std::panic::{AssertUnwindSafe, catch_unwind};

use exercises::{Judge, Tally, calm, note, role, take_time, together};

use super::connection_limit::Limit;

/// The HTTP status that a successful request returns.
const OK_STATUS: u32 = 200;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "There is one connection. Alice's request returns an error, and Bob's succeeds.",
        || {
            let limit = Limit::new(1);
            let failing_request = || {
                note!("the request returns an error");
                Err("timeout".to_owned())
            };
            let [alice, bob] = together([
                role("alice", || limit.run(failing_request)),
                role("bob", || limit.run(|| Ok(OK_STATUS))),
            ]);
            assert!(alice.is_err() && bob == Ok(OK_STATUS), "they get {alice:?} and {bob:?}");
        },
    );

    judge.check(
        "There is one connection. The first request panics, and its caller catches the panic. \
         Then comes a second request.",
        || {
            let limit = Limit::new(1);
            _ = catch_unwind(AssertUnwindSafe(|| limit.run(|| panic!("a bug in the request"))));
            let second = limit.run(|| Ok(OK_STATUS));
            assert!(second == Ok(OK_STATUS), "the second request fails");
        },
    );

    judge.check(
        "There is one connection. After a first request, Alice and Bob each make one.",
        || {
            let limit = Limit::new(1);
            calm(|| limit.run(|| Ok(OK_STATUS))).unwrap();
            let open = Tally::default();
            let request = || {
                let now_open = open.increment();
                assert!(now_open == 1, "two requests are open at the same time");
                take_time();
                open.decrement();
                Ok(OK_STATUS)
            };
            _ = together([
                role("alice", || limit.run(request)),
                role("bob", || limit.run(request)),
            ]);
        },
    );
}
