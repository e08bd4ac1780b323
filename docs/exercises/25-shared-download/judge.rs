//! Judges the exercise `shared-download`: a failed download must affect only its own caller, and
//! the file must not be downloaded again after a success.
//!
//! The runner compiles this file with the reader's `shared_download.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, Tally, note, role, take_time, together};

use super::shared_download::SharedFile;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Alice and Bob need the file. The first download fails, and the second succeeds.",
        || get_together(["alice", "bob"], 1),
    );

    judge.preemptions = 1;
    judge.check(
        "Three threads need the file. The first download fails, and the second succeeds.",
        || get_together(["alice", "bob", "carol"], 1),
    );

    judge.check("Alice and Bob need the file, and the download succeeds.", || {
        get_together(["alice", "bob"], 0);
    });
    judge.check("Three threads need the file. The first two downloads fail.", || {
        get_together(["alice", "bob", "carol"], 2);
    });
}

/// Lets a thread for each name call `get`. The first `failures` downloads fail.
fn get_together<const N: usize>(threads: [&str; N], failures: usize) {
    let file = SharedFile::default();
    let downloads = Tally::default();
    let running = Tally::default();
    let download = || {
        assert!(running.increment() == 1, "the file is downloaded again while a download runs");
        take_time();
        running.decrement();
        let attempt = downloads.increment();
        let succeeds = attempt > failures;
        note!("the download {}", if succeeds { "succeeds" } else { "fails" });
        succeeds.then(|| "text".to_owned())
    };

    let results = together(threads.map(|name| role(name, || file.get(download))));

    let successes = results.iter().flatten().filter(|text| *text == "text").count();
    assert!(successes == N - failures, "the callers get {results:?}");
    assert!(downloads.get() == failures + 1, "the file is downloaded again after a success");
}
