//! Judges the exercise `barrier`: no worker may leave a round before all have finished it, and the
//! barrier must work again in the next round.
//!
//! The runner compiles this file with the reader's `barrier.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, Tally, note, role, together};

use super::barrier::Barrier;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("Two workers run four rounds, and call `wait` after each.", || {
        run(4, ["worker-1", "worker-2"]);
    });

    judge.preemptions = 1;
    judge.check("Three workers run two rounds, and call `wait` after each.", || {
        run(2, ["worker-1", "worker-2", "worker-3"]);
    });
    judge.check("A single worker runs two rounds.", || run(2, ["worker"]));
}

/// Starts a thread for each name. After each `wait`, all of them must have finished that round.
fn run<const N: usize>(rounds: usize, workers: [&str; N]) {
    let barrier = Barrier::new(N);
    let arrivals_per_round: Vec<_> = (0..rounds).map(|_| Tally::default()).collect();
    let work = || {
        for (round, arrivals) in (1..).zip(&arrivals_per_round) {
            note!("finishes round {round}");
            arrivals.increment();
            barrier.wait();
            assert!(arrivals.get() == N, "a worker leaves round {round} before all have finished");
        }
    };
    together(workers.map(|name| role(name, work)));
}
