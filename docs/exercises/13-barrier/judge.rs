use exercises::{Judge, Tally, note, role, together};

use super::barrier::Barrier;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("Two workers run two rounds, and call `wait` after each.", || {
        run(["worker-1", "worker-2"]);
    });
    judge.preemptions = 1;
    judge.check("Three workers run two rounds, and call `wait` after each.", || {
        run(["worker-1", "worker-2", "worker-3"]);
    });
}

fn run<const N: usize>(workers: [&str; N]) {
    let barrier = Barrier::new(N);
    let arrivals = [Tally::default(), Tally::default()];
    let work = || {
        for (round, arrivals) in (1..).zip(&arrivals) {
            note!("finishes round {round}");
            arrivals.increment();
            barrier.wait();
            assert!(arrivals.get() == N, "a worker leaves round {round} before all have finished");
        }
    };
    together(workers.map(|name| role(name, work)));
}
