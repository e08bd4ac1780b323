//! Compares the pool's variants with deadpool, and a pool of buffers with the allocator.

use std::convert::Infallible;
use std::hint::black_box;
use std::time::{Duration, Instant};

use benches::{Contender, Scenario};
use criterion::Criterion;
use pool::{channel, lock};
use tokio::runtime::Runtime;
use tokio::task::{JoinSet, yield_now};

const MAX_SIZE: usize = 4;

pub(crate) fn run(criterion: &mut Criterion) {
    borrow(criterion);
    buffers(criterion);
}

/// Measures one of this recipe's variants. They have the same methods but no trait in common.
macro_rules! measure_variant {
    ($variant:ident, $runtime:expr, $tasks:expr) => {{
        let create = async || Ok::<_, Infallible>(0);
        let pool = $variant::Pool::new(MAX_SIZE, create, async |number| Some(number), |_| true);
        measure($runtime, $tasks, move |iterations| {
            let pool = pool.clone();
            async move {
                for _ in 0..iterations {
                    pool.run(work).await.expect("nothing fails");
                }
            }
        })
    }};
}

/// `pool/borrow` by tasks: each task repeatedly borrows one of four resources, yields once and
/// returns it.
fn borrow(criterion: &mut Criterion) {
    let runtime = Runtime::new().expect("the runtime starts");
    let mut scenario = Scenario::new(criterion, "pool/borrow");
    for tasks in [1, 64] {
        let contenders = vec![
            Contender::new("lock", measure_variant!(lock, &runtime, tasks)),
            Contender::new("channel", measure_variant!(channel, &runtime, tasks)),
            #[cfg(feature = "competitors")]
            Contender::new("deadpool", competitors::measure_deadpool(&runtime, tasks)),
        ];
        scenario.compare(tasks as usize, contenders);
    }
}

/// `pool/buffers` by KiB: one task repeatedly gets a buffer and writes one byte into it.
fn buffers(criterion: &mut Criterion) {
    let runtime = Runtime::new().expect("the runtime starts");
    let mut scenario = Scenario::new(criterion, "pool/buffers");
    for kib in [4, 64] {
        let create = move || async move { Ok::<_, Infallible>(vec![0_u8; kib * 1024]) };
        let pool = lock::Pool::new(MAX_SIZE, create, async |buffer| Some(buffer), |_| true);
        let pooled = measure(&runtime, 1, move |iterations| {
            let pool = pool.clone();
            async move {
                for _ in 0..iterations {
                    let write = async |buffer: &mut Vec<u8>| {
                        black_box(buffer)[0] = 1;
                        Ok(())
                    };
                    pool.run(write).await.expect("nothing fails");
                }
            }
        });

        let contenders = vec![
            Contender::new("lock", pooled),
            #[cfg(feature = "competitors")]
            Contender::new("with_capacity", competitors::measure_allocator(&runtime, kib)),
        ];
        scenario.compare(kib, contenders);
    }
}

/// Yields while it holds the resource, like a task that waits for a response.
async fn work(number: &mut u64) -> Result<(), Infallible> {
    yield_now().await;
    *number += 1;
    Ok(())
}

/// Returns a function that splits a number of operations among `tasks` tasks, and times them.
fn measure<Task: Future<Output = ()> + Send + 'static>(
    runtime: &Runtime,
    tasks: u64,
    new_task: impl Fn(u64) -> Task,
) -> impl Fn(u64) -> Duration {
    move |operations| {
        runtime.block_on(async {
            let start = Instant::now();
            let mut running = JoinSet::new();
            for _ in 0..tasks {
                running.spawn(new_task(operations.div_ceil(tasks)));
            }
            running.join_all().await;
            start.elapsed()
        })
    }
}

#[cfg(feature = "competitors")]
mod competitors {
    use std::convert::Infallible;
    use std::hint::black_box;
    use std::time::Duration;

    use deadpool::managed::{self, Manager, Metrics, RecycleResult};
    use tokio::runtime::Runtime;

    use super::{MAX_SIZE, measure, work};

    pub(super) fn measure_allocator(runtime: &Runtime, kib: usize) -> impl Fn(u64) -> Duration {
        measure(runtime, 1, move |iterations| async move {
            for _ in 0..iterations {
                let mut buffer = Vec::with_capacity(kib * 1024);
                buffer.push(1_u8);
                black_box(buffer);
            }
        })
    }

    pub(super) fn measure_deadpool(runtime: &Runtime, tasks: u64) -> impl Fn(u64) -> Duration {
        let builder = managed::Pool::<Numbers>::builder(Numbers).max_size(MAX_SIZE);
        let pool = builder.build().expect("the configuration is valid");
        measure(runtime, tasks, move |iterations| {
            let pool = pool.clone();
            async move {
                for _ in 0..iterations {
                    let mut number = pool.get().await.expect("nothing fails");
                    work(&mut number).await.expect("nothing fails");
                }
            }
        })
    }

    struct Numbers;

    impl Manager for Numbers {
        type Type = u64;
        type Error = Infallible;

        async fn create(&self) -> Result<u64, Infallible> {
            Ok(0)
        }

        async fn recycle(&self, _: &mut u64, _: &Metrics) -> RecycleResult<Infallible> {
            Ok(())
        }
    }
}
