//! Judges the exercise `lazy-config`: the file must be read only once, and every caller must get
//! its text.
//!
//! The runner compiles this file with the reader's `lazy_config.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, Tally, calm, role, take_time, together};

use super::lazy_config::Config;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Two workers need the configuration at the same time, and `main` needs it later.",
        || {
            let config = Config::default();
            let reads = Tally::default();
            let get = || {
                let text = config.get(|| {
                    reads.increment();
                    take_time();
                    "port = 80".to_owned()
                });
                assert!(text == "port = 80", "a caller gets {text:?} instead of the file's text");
            };

            together([role("worker-1", get), role("worker-2", get)]);
            calm(get); // `calm` explores only one schedule of this call.

            assert!(reads.get() == 1, "the file is read {} times", reads.get());
        },
    );
    judge.check("The file is empty, and is needed twice.", || {
        let config = Config::default();
        config.get(String::new);
        config.get(|| panic!("the file is read again"));
    });
}
