//! Judges the exercise `expired-lease`: the owner of the lease must be able to write, but an
//! earlier owner must not overwrite its data.
//!
//! The runner compiles this file with the reader's `expired_lease.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use std::thread;
use std::time::Duration;

use exercises::{Judge, note, role, together};

use super::expired_lease::{LockService, Storage};

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Node 1 has the lease and writes 'old'. After a minute, node 2 gets the lease and \
         writes 'new'. Node 1 may be paused for any length of time.",
        || {
            let mut service = LockService::default();
            let storage = Storage::default();
            let first_lease = service.acquire().expect("node 1 does not get the lease");

            together([
                role("node-1", || storage.write(&first_lease, "old".to_owned())),
                role("node-2", || {
                    thread::sleep(Duration::from_secs(61));
                    let lease =
                        service.acquire().expect("node 2 does not get the lease after a minute");
                    note!("gets the lease after a minute");
                    storage.write(&lease, "new".to_owned());
                }),
            ]);

            let text = storage.read();
            assert!(text == "new", "node 2 has written 'new', but the storage has '{text}'");
        },
    );

    judge.check("One node has the lease, and writes twice.", || {
        let mut service = LockService::default();
        let storage = Storage::default();
        let lease = service.acquire().expect("the node does not get the lease");
        assert!(service.acquire().is_none(), "a second node gets the lease too");
        for text in ["first", "second"] {
            storage.write(&lease, text.to_owned());
            assert!(storage.read() == text, "the owner's {text} write is ignored");
        }
    });
}
