//! Judges the exercise `user-ids`: `id` must return, with the same ID for the same name and
//! different IDs for different names.
//!
//! The runner compiles this file with the reader's `user_ids.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, note, role, together};

use super::user_ids::Registry;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("A single thread asks for the ID of a new name, and then asks again.", || {
        let registry = Registry::default();
        let first = registry.id("ada");
        let second = registry.id("ada");
        assert!(first == second, "the name first gets {first} and then {second}");
    });

    judge.check("Two workers ask for the ID of the same new name at the same time.", || {
        let registry = Registry::default();
        let ask = || {
            let id = registry.id("ada");
            note!("gets the ID {id}");
            id
        };
        let [first, second] = together([role("worker-1", ask), role("worker-2", ask)]);
        assert!(first == second, "the name gets two IDs, {first} and {second}");
        assert!(registry.id("ada") == first, "the name gets another ID afterwards");
        assert!(registry.id("grace") != first, "the next name gets the same ID");
    });

    judge.check("Two workers ask for the IDs of two different new names at the same time.", || {
        let registry = Registry::default();
        let [first, second] = together([
            role("worker-1", || registry.id("ada")),
            role("worker-2", || registry.id("grace")),
        ]);
        assert!(first != second, "both names get the ID {first}");
        let later = [registry.id("grace"), registry.id("ada")];
        assert!(later == [second, first], "a name gets another ID afterwards");
    });
}
