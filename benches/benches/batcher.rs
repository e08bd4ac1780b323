//! Compares the batcher's variants with each other and with tokio-stream's `chunks_timeout`.

use std::time::Duration;

use batcher::{channel, lock};
use benches::{Group, Load, Run, Sweep, time_tasks, work};
use criterion::{Bencher, BenchmarkId};
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use tokio::runtime::Runtime;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

// The limits of a batch. Only the number of items is low enough to be reached.
const ITEMS: usize = 100;
const BYTES: usize = 1 << 20;
const AGE: Duration = Duration::from_secs(1);

type Batches = BoxStream<'static, Vec<u64>>;

const WORK: Sweep = Sweep { values: &[0.1, 1.0, 10.0, 100.0], ..benches::WORK };

fn main() {
    let mut run = Run::start("batcher", "item");
    run.group("uncontended", UNCONTENDED, uncontended);
    run.sweep("contended", CONTENDED, WORK, contended);
    run.finish();
}

const UNCONTENDED: &str = "One task adds items, and another takes them in batches of 100.";

fn uncontended(group: &mut Group<'_>) {
    group.bench_with_input("channel", &Load::UNCONTENDED, add_items::<channel::Batcher<_>>);
    group.bench_with_input("lock", &Load::UNCONTENDED, add_items::<lock::Batcher<_>>);
    group.bench_with_input("tokio-stream", &Load::UNCONTENDED, add_items::<mpsc::Sender<_>>);
}

const CONTENDED: &str =
    "Four tasks per core work on items and add them, and another takes them in batches of 100.";

fn contended(group: &mut Group<'_>, micros: f64) {
    let id = |name| BenchmarkId::new(name, micros);
    let load = Load::contended(micros);
    group.bench_with_input(id("channel"), &load, add_items::<channel::Batcher<_>>);
    group.bench_with_input(id("lock"), &load, add_items::<lock::Batcher<_>>);
    group.bench_with_input(id("tokio-stream"), &load, add_items::<mpsc::Sender<_>>);
}

fn add_items<B: Batcher>(bencher: &mut Bencher<'_>, load: &Load) {
    let runtime = Runtime::new().expect("the threads start");
    let _context = runtime.enter();
    bencher.iter_custom(|items| {
        let (batcher, batches) = B::open();
        let mut tasks =
            vec![batches.map(|batch| batch.len()).collect::<Vec<_>>().map(Some).boxed()];
        for batcher in vec![batcher; load.callers] {
            tasks.push(produce(batcher, items, load.work_time).map(|()| None).boxed());
        }
        let timed = time_tasks(&runtime, tasks);

        let sizes = timed.results.iter().flatten().next().expect("the consumer has a result");
        assert_eq!(sizes.iter().sum::<usize>(), load.callers * items as usize, "an item was lost");
        assert!(sizes.iter().all(|&size| size <= ITEMS), "a batch was too large");
        timed.elapsed.div_f64(load.callers as f64)
    });
}

async fn produce(batcher: impl Batcher, items: u64, work_time: Duration) {
    for item in 0..items {
        work(work_time);
        batcher.push(item).await;
    }
}

/// What the benchmarks need from a batcher. The batches end when its last clone is dropped.
trait Batcher: Clone + Send + Sync + 'static {
    fn open() -> (Self, Batches);
    fn push(&self, item: u64) -> impl Future<Output = ()> + Send;
}

macro_rules! impl_batcher {
    ($variant:ident) => {
        impl Batcher for $variant::Batcher<u64> {
            fn open() -> (Self, Batches) {
                let limits = $variant::Limits { items: ITEMS, bytes: BYTES, age: AGE };
                let (batcher, batches) = $variant::batcher(limits, |_| size_of::<u64>());
                let batches = stream::unfold(batches, |mut batches| async {
                    let batch = batches.next().await?;
                    Some((batch, batches))
                });
                (batcher, batches.boxed())
            }

            async fn push(&self, item: u64) {
                self.add(item).await.expect("the consumer is running");
            }
        }
    };
}

impl_batcher!(channel);
impl_batcher!(lock);

impl Batcher for mpsc::Sender<u64> {
    fn open() -> (Self, Batches) {
        let (sender, receiver) = mpsc::channel(ITEMS);
        let items = ReceiverStream::new(receiver);
        (sender, tokio_stream::StreamExt::chunks_timeout(items, ITEMS, AGE).boxed())
    }

    async fn push(&self, item: u64) {
        self.send(item).await.expect("the consumer is running");
    }
}
