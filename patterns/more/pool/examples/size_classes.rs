//! Pools buffers in three size classes, and measures whether that is faster than allocating them.
//!
//! Usually it is not: an allocator is itself a pool with size classes, and keeps small blocks per
//! thread. The pool wins for buffers so large that the allocator returns them to the operating
//! system, which must then map and zero every page again.
//!
//! `cargo run --release -p pool --example size_classes`

use std::convert::Infallible;
use std::future::ready;
use std::hint::black_box;
use std::sync::Barrier;
use std::thread;
use std::time::{Duration, Instant};

use pool::Pool;
use tokio::runtime::Builder;

const CLASSES: [usize; 3] = [4 * 1024, 1024 * 1024, 64 * 1024 * 1024];
const BUFFERS_PER_CLASS: usize = 2;
const ROUNDS: usize = 5;

/// One pool for each of the [`CLASSES`].
struct Buffers([Pool<Vec<u8>, Infallible>; CLASSES.len()]);

impl Buffers {
    fn new() -> Self {
        Self(CLASSES.map(|capacity| {
            let create = move || ready(Ok(Vec::with_capacity(capacity)));
            // A buffer that has grown no longer belongs to this class.
            let check = move |idle: Vec<u8>| ready((idle.capacity() == capacity).then_some(idle));
            Pool::new(BUFFERS_PER_CLASS, create, check, |_| true)
        }))
    }

    /// Lends `work` an empty buffer from the smallest class that can hold `size` bytes.
    async fn run(&self, size: usize, work: impl FnOnce(&mut Vec<u8>)) {
        let Some(class) = CLASSES.iter().position(|capacity| size <= *capacity) else {
            return work(&mut Vec::with_capacity(size));
        };
        let clear_and_work = async |buffer: &mut Vec<u8>| {
            buffer.clear();
            work(buffer);
            Ok(())
        };
        let Ok(()) = self.0[class].run(clear_and_work).await;
    }
}

fn main() {
    #[cfg(debug_assertions)]
    println!("This is a debug build, which is unfair to the pool. Add --release.\n");
    println!("Time to get a buffer and fill it, as the median (and range) of {ROUNDS} rounds:");

    let buffers = Buffers::new();
    for size in [1_000, 500_000, 40_000_000] {
        let message = vec![1; size];
        let fill = |buffer: &mut Vec<u8>| black_box(buffer).extend_from_slice(&message);
        let pooled = async || buffers.run(size, fill).await;
        let allocated = async || fill(&mut Vec::with_capacity(size));
        let calls = 10_000_000_usize.div_ceil(size);

        for threads in [1, 2] {
            let mut pool = [Duration::ZERO; ROUNDS];
            let mut allocator = [Duration::ZERO; ROUNDS];
            for round in 0..ROUNDS {
                pool[round] = time_per_call(threads, &pooled, calls);
                allocator[round] = time_per_call(threads, &allocated, calls);
            }
            println!("\n{size} bytes, threads: {threads}");
            print_times("pool", pool);
            print_times("allocator", allocator);
        }
    }
}

/// Lets all threads repeat `call` at the same time, and returns how long it takes in the slowest.
fn time_per_call(threads: usize, call: &(impl AsyncFn() + Sync), calls: usize) -> Duration {
    let barrier = Barrier::new(threads);
    let measure = || {
        let runtime = Builder::new_current_thread().build().expect("no I/O driver is started");
        barrier.wait();
        let start = Instant::now();
        runtime.block_on(async {
            for _ in 0..calls {
                call().await;
            }
        });
        start.elapsed().div_f64(calls as f64)
    };
    thread::scope(|scope| {
        let running: Vec<_> = (0..threads).map(|_| scope.spawn(measure)).collect();
        running.into_iter().map(|thread| thread.join().unwrap()).max().unwrap()
    })
}

fn print_times(name: &str, mut times: [Duration; ROUNDS]) {
    times.sort();
    let [fastest, _, median, _, slowest] = times;
    println!("  {name:9} {median:9.1?} ({fastest:.1?} to {slowest:.1?})");
}
