use std::panic::{AssertUnwindSafe, catch_unwind};

use exercises::{Judge, Tally, calm, note, role, take_time, together};

use super::connection_limit::Limit;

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
                role("bob", || limit.run(|| Ok(200))),
            ]);
            assert!(alice.is_err() && bob == Ok(200), "they get {alice:?} and {bob:?}");
        },
    );
    judge.check(
        "There is one connection. The first request panics, and its caller catches the panic. \
         Then comes a second request.",
        || {
            let limit = Limit::new(1);
            _ = catch_unwind(AssertUnwindSafe(|| limit.run(|| panic!("a bug in the request"))));
            assert!(limit.run(|| Ok(200)) == Ok(200), "the second request fails");
        },
    );
    judge.check(
        "There is one connection. After a first request, Alice and Bob each make one.",
        || {
            let limit = Limit::new(1);
            calm(|| limit.run(|| Ok(200))).unwrap();
            let open = Tally::default();
            let request = || {
                assert!(open.increment() == 1, "two requests are open at the same time");
                take_time();
                open.decrement();
                Ok(200)
            };
            _ = together([
                role("alice", || limit.run(request)),
                role("bob", || limit.run(request)),
            ]);
        },
    );
}
