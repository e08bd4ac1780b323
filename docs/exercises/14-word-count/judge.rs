//! Judges the exercise `word-count`: `count_words` must return the total number of words, even if
//! there are no texts.
//!
//! The runner compiles this file with the reader's `word_count.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::Judge;

use super::word_count::count_words;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "worker";
    judge.preemptions = 1;
    judge.check("There are three texts with five words in all, and one is empty.", || {
        let total = count_words(vec!["to be".to_owned(), String::new(), "or not to".to_owned()]);
        assert!(total == 5, "it counts {total} words");
    });

    judge.check("There are no texts.", || {
        let total = count_words(Vec::new());
        assert!(total == 0, "it counts {total} words");
    });
}
