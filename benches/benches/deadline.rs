//! Compares `Deadline::run` with tokio's `timeout`.

use std::future::ready;
use std::time::{Duration, Instant};

use benches::{Contender, Scenario};
use criterion::Criterion;
use deadline::Deadline;
use tokio::runtime::Builder;
use tokio::task::yield_now;
#[cfg(feature = "competitors")]
use tokio::time::timeout;

const HOUR: Duration = Duration::from_hours(1);

pub(crate) fn run(criterion: &mut Criterion) {
    already_ready(criterion);
    waits(criterion);
}

/// `deadline/ready` by tasks: a task runs a future that is ready at once.
fn already_ready(criterion: &mut Criterion) {
    let contenders = vec![
        contender("deadline", async |deadline| deadline.run(ready(())).await.is_ok()),
        #[cfg(feature = "competitors")]
        contender("tokio", async |_| timeout(HOUR, ready(())).await.is_ok()),
    ];
    Scenario::new(criterion, "deadline/ready").compare(1, contenders);
}

/// `deadline/waits` by tasks: a task runs a future that yields once.
fn waits(criterion: &mut Criterion) {
    let contenders = vec![
        contender("deadline", async |deadline| deadline.run(yield_now()).await.is_ok()),
        #[cfg(feature = "competitors")]
        contender("tokio", async |_| timeout(HOUR, yield_now()).await.is_ok()),
    ];
    Scenario::new(criterion, "deadline/waits").compare(1, contenders);
}

fn contender<'a>(name: &'static str, run: impl AsyncFn(Deadline) -> bool + 'a) -> Contender<'a> {
    let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime");
    Contender::new(name, move |operations| {
        runtime.block_on(async {
            let deadline = Deadline::after(HOUR);
            let start = Instant::now();
            for _ in 0..operations {
                assert!(run(deadline).await);
            }
            start.elapsed()
        })
    })
}
