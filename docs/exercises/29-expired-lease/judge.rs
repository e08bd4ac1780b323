//! Judges the exercise `expired-lease`: the owner of the lease must be able to write, but an
//! earlier owner must not overwrite its data, whatever the machines' clocks show.
//!
//! The runner compiles this file with the reader's `expired_lease.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use std::thread;
use std::time::Duration;

use exercises::{Judge, note, on_another_machine, role, set_clock_back, together};

use super::expired_lease::{Lease, LockService, Storage};

/// A lease has expired after this time.
const EXPIRY: Duration = Duration::from_secs(61);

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
                    thread::sleep(EXPIRY);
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
        thread::sleep(Duration::from_secs(59));
        assert!(service.acquire().is_none(), "a second node gets the lease too");
        for text in ["first", "second"] {
            storage.write(&lease, text.to_owned());
            assert!(storage.read() == text, "the owner's {text} write is ignored");
        }
    });

    judge.check(
        "Nodes 1, 2 and 3 get the lease one after the other, and their writes arrive in that \
         order. The lock service's date is set back by an hour after each grant.",
        || {
            let mut service = LockService::default();
            let storage = Storage::default();
            for node in ["node 1", "node 2", "node 3"] {
                let lease = service.acquire().expect("a node does not get an expired lease");
                storage.write(&lease, node.to_owned());
                assert!(storage.read() == node, "{node} has the lease, but its write is ignored");
                set_clock_back(Duration::from_hours(1));
                thread::sleep(EXPIRY);
            }
        },
    );

    judge.check(
        "Nodes 1, 2 and 3 get the lease one after the other. The storage's clock is two minutes \
         behind the lock service's. The write of node 3 arrives first, and then the delayed ones.",
        || {
            let [first, second, third] = on_another_machine(grant_three_leases);
            let storage = Storage::default();
            storage.write(&third, "from node 3".to_owned());
            storage.write(&first, "from node 1".to_owned());
            storage.write(&second, "from node 2".to_owned());
            let text = storage.read();
            assert!(text == "from node 3", "the storage has '{text}', which is an earlier owner");
        },
    );

    judge.check("A node has just got the lease. The storage's clock is an hour ahead.", || {
        let lease = on_another_machine(|| LockService::default().acquire()).unwrap();
        thread::sleep(Duration::from_hours(1));
        let storage = Storage::default();
        storage.write(&lease, "new".to_owned());
        assert!(storage.read() == "new", "the owner's write is ignored");
    });

    judge.check("Node 1 writes after node 2 has got the lease, but before node 2 writes.", || {
        let [first, _, _] = on_another_machine(grant_three_leases);
        let storage = Storage::default();
        storage.write(&first, "old".to_owned());
        let text = storage.read();
        assert!(text == "old", "the storage knows of node 2, but it cannot ask the lock service");
    });
}

fn grant_three_leases() -> [Lease; 3] {
    let mut service = LockService::default();
    [(); 3].map(|()| {
        let lease = service.acquire().expect("a node does not get an expired lease");
        thread::sleep(EXPIRY);
        lease
    })
}
