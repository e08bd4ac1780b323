//! Judges the exercise `replica-updates`: all replicas must end up with the value that was written
//! last, in whichever order the updates arrive.
//!
//! The runner compiles this file with the reader's `replica_updates.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use std::thread;
use std::time::Duration;

use exercises::{Judge, note, role, set_clock_back, together};

use super::replica_updates::{Primary, Replica, Update};

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "The primary writes 'red' and then 'blue'. Each update travels to two replicas on a \
         connection of its own.",
        || {
            let values = replicate();
            assert!(values[0] == values[1], "the replicas have different values: {values:?}");
        },
    );

    judge.check(
        "The primary writes 'blue', 'yellow' and 'green'. They arrive in any order.",
        || {
            let mut primary = Primary::default();
            let replica = &Replica::default();
            together(["blue", "yellow", "green"].map(|value| {
                let update = primary.write(value.to_owned());
                role(value, move || replica.receive(update))
            }));
            assert_has(replica, "green");
        },
    );

    judge.check(
        "The primary writes 'red', and a minute later 'blue'. Then its clock is set back by an \
         hour, and it writes 'red' again. The updates arrive in order.",
        || {
            let mut primary = Primary::default();
            let first = primary.write("red".to_owned());
            thread::sleep(Duration::from_mins(1));
            let second = primary.write("blue".to_owned());
            set_clock_back(Duration::from_hours(1));
            let third = primary.write("red".to_owned());

            let replica = Replica::default();
            for (update, value) in [(first, "red"), (second, "blue"), (third, "red")] {
                replica.receive(update);
                assert_has(&replica, value);
            }
        },
    );

    judge.check("The primary writes the numbers up to 300. They arrive in reverse order.", || {
        let mut primary = Primary::default();
        let updates: Vec<_> = (1..=300).map(|number| primary.write(number.to_string())).collect();
        let replica = Replica::default();
        for update in updates.into_iter().rev() {
            replica.receive(update);
        }
        assert_has(&replica, "300");
    });
}

fn assert_has(replica: &Replica, expected: &str) {
    let value = replica.read().unwrap_or_default();
    assert!(value == expected, "the replica has '{value}' instead of '{expected}'");
}

/// Delivers two updates concurrently to two replicas, which they visit in opposite orders. Returns
/// the values with which the replicas end up.
fn replicate() -> [String; 2] {
    let mut primary = Primary::default();
    let red = primary.write("red".to_owned());
    let blue = primary.write("blue".to_owned());
    let replicas = [Replica::default(), Replica::default()];
    let deliver = |update: Update, order: [usize; 2]| {
        for index in order {
            replicas[index].receive(update.clone());
            note!("has reached replica {}", index + 1);
        }
    };

    together([role("red", || deliver(red, [0, 1])), role("blue", || deliver(blue, [1, 0]))]);
    replicas.map(|replica| replica.read().unwrap_or_default())
}
