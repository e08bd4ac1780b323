//! Judges the exercise `connection-limit`: the limit must never be exceeded, and a connection must
//! be free again after a success, an error or a panic.
//!
//! The runner compiles this file with the reader's `connection_limit.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use std::sync::Barrier;

use exercises::{
    Judge, Tally, calm, catch_handler_panic, handler_panics, note, role, take_time, together,
    until_others_wait,
};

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

    judge.check("There is one connection. Alice's request panics, and Bob's succeeds.", || {
        let limit = Limit::new(1);
        let bob = || assert!(limit.run(|| Ok(OK_STATUS)).is_ok(), "Bob's request fails");
        together([role("alice", || run_panicking(&limit)), role("bob", bob)]);
    });

    judge.check(
        "There is one connection. After a success, an error and a panic, two requests come.",
        || {
            let limit = Limit::new(1);
            calm(|| {
                _ = limit.run(|| Ok(OK_STATUS));
                _ = limit.run(|| Err("timeout".to_owned()));
                run_panicking(&limit);
            });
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

    judge.preemptions = 0;
    judge.check("There are two connections and four requests, which end only in pairs.", || {
        let limit = Limit::new(2);
        let both_open = Barrier::new(2);
        let request = || {
            until_others_wait();
            both_open.wait();
            Ok(OK_STATUS)
        };
        let callers = ["alice", "bob", "carol", "dave"];
        _ = together(callers.map(|name| role(name, || limit.run(request))));
    });
}

fn run_panicking(limit: &Limit) {
    _ = catch_handler_panic(|| limit.run(|| handler_panics("the request")));
}
