//! Judges the exercise `replica-updates`: all replicas must end up with the value that was written
//! last, in whichever order the updates arrive.
//!
//! The runner compiles this file with the reader's `replica_updates.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, note, role, together};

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
        "The primary writes 'red' and then 'blue'. They may arrive in either order.",
        || {
            let [value, _] = replicate();
            assert!(value == "blue", "both replicas have {value:?} instead of the last value");
        },
    );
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
