//! Compares single-flight with moka's `get_with`.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Instant;

use benches::{Contender, Scenario};
use criterion::Criterion;
use single_flight::SingleFlight;
use tokio::runtime::Builder;
use tokio::task::{JoinSet, LocalSet, yield_now};

pub(crate) fn run(criterion: &mut Criterion) {
    stampede(criterion);
}

/// `single-flight/stampede` by callers: tasks on one thread all ask for the same new key; the time
/// includes spawning them, and moka also stores the result.
fn stampede(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "single-flight/stampede");
    for callers in [1, 100] {
        let group = SingleFlight::new();
        #[cfg(feature = "competitors")]
        let moka = moka::future::Cache::new(1000);
        let contenders = vec![
            contender("single-flight", callers, async move |round| {
                group.run(round.key, || round.work()).await
            }),
            #[cfg(feature = "competitors")]
            contender("moka", callers, async move |round| {
                moka.get_with(round.key, round.work()).await
            }),
        ];
        scenario.compare(callers as usize, contenders);
    }
}

/// The calls for one key.
struct Round {
    key: u64,
    missing_callers: Cell<u64>,
    executions: Cell<u64>,
}

impl Round {
    /// Returns the number of executions so far, once all callers have arrived.
    async fn work(&self) -> u64 {
        self.executions.set(self.executions.get() + 1);
        while self.missing_callers.get() > 0 {
            yield_now().await;
        }
        self.executions.get()
    }
}

fn contender(
    name: &'static str,
    callers: u64,
    call: impl AsyncFn(&Round) -> u64 + 'static,
) -> Contender<'static> {
    let call = Rc::new(call);
    // Keys are never reused, because moka would answer from its cache.
    let next_key = Cell::new(0_u64);

    Contender::new(name, move |operations| {
        let runtime = Builder::new_current_thread().build().expect("no I/O driver is started");
        let rounds = operations.div_ceil(callers);

        let start = Instant::now();
        LocalSet::new().block_on(&runtime, async {
            for _ in 0..rounds {
                let key = next_key.get();
                next_key.update(|key| key + 1);
                let missing_callers = Cell::new(callers);
                let round = Rc::new(Round { key, missing_callers, executions: Cell::new(0) });

                let mut tasks = JoinSet::new();
                for _ in 0..callers {
                    let call = Rc::clone(&call);
                    let round = Rc::clone(&round);
                    tasks.spawn_local(async move {
                        round.missing_callers.set(round.missing_callers.get() - 1);
                        call(&round).await
                    });
                }
                let results = tasks.join_all().await;
                assert!(results.iter().all(|executions| *executions == 1));
            }
        });
        start.elapsed().mul_f64(operations as f64 / (rounds * callers) as f64)
    })
}
