//! Compares plain ways to share a number, for the page "Channel or lock?".
//!
//! The number is in an atomic, behind a lock, or in an *owner*: a thread that receives requests
//! through a bounded channel. A call's work is its critical section.

use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Mutex, RwLock};
use std::thread;
use std::time::Duration;

use benches::{Group, Load, Run, Sweep, time_threads, work};
use criterion::{Bencher, BenchmarkId};

const CALLERS: Sweep = Sweep { values: &[1.0, 2.0, 8.0], unit: "threads" };
const WORK: Sweep = Sweep { values: &[0.1, 1.0, 10.0, 100.0], ..benches::WORK };
const WRITES: Sweep = Sweep { values: &[0.1, 1.0, 10.0, 50.0], unit: "percent writes" };

/// The number of requests that can wait for an owner.
const CAPACITY: usize = 1_024;

fn main() {
    let mut run = Run::start("shared_state", "call");
    run.sweep("counter", COUNTER, CALLERS, counter);
    run.sweep("updates", UPDATES, WORK, updates);
    run.sweep("reads", READS, WRITES, reads);
    run.finish();
}

const COUNTER: &str = "Threads add one to a counter, and get its new value back.";

fn counter(group: &mut Group<'_>, threads: f64) {
    let id = |name| BenchmarkId::new(name, threads);
    let mix =
        Mix { load: Load { callers: threads as usize, ..Load::UNCONTENDED }, calls_per_write: 1 };
    group.bench_with_input(id("atomic"), &mix, on_threads::<AtomicU64>);
    group.bench_with_input(id("Mutex"), &mix, on_threads::<Mutex<_>>);
    group.bench_with_input(id("owner"), &mix, on_threads::<Owner>);
}

const UPDATES: &str = "Four threads per core, up to 32, update the state, and wait for the result.";

fn updates(group: &mut Group<'_>, micros: f64) {
    let id = |name| BenchmarkId::new(name, micros);
    let mix = Mix { load: Load::contended_threads(micros), calls_per_write: 1 };
    group.bench_with_input(id("Mutex"), &mix, on_threads::<Mutex<_>>);
    group.bench_with_input(id("owner"), &mix, on_threads::<Owner>);
}

const READS: &str = "Four threads per core, up to 32, read or update the state for 0.1 µs.";

fn reads(group: &mut Group<'_>, percent: f64) {
    let id = |name| BenchmarkId::new(name, percent);
    let calls_per_write = (100.0 / percent).round() as u64;
    let mix = Mix { load: Load::contended_threads(0.1), calls_per_write };
    group.bench_with_input(id("Mutex"), &mix, on_threads::<Mutex<_>>);
    group.bench_with_input(id("RwLock"), &mix, on_threads::<RwLock<_>>);
}

/// A load in which only some of the calls write.
struct Mix {
    load: Load,
    calls_per_write: u64,
}

fn on_threads<S: State>(bencher: &mut Bencher<'_>, &Mix { load, calls_per_write }: &Mix) {
    bencher.iter_custom(|calls| {
        let state = S::default();
        let timed = time_threads(load.callers, |_| {
            for number in 0..calls {
                let is_write = number.is_multiple_of(calls_per_write);
                black_box(state.call(Call { is_write, work_time: load.work_time }));
            }
        });
        let writes = load.callers as u64 * calls.div_ceil(calls_per_write);
        assert_eq!(state.call(Call::READ), writes, "a write was lost");
        timed.per_caller()
    });
}

/// A call works, adds one to the number if it is a write, and returns the number.
#[derive(Clone, Copy)]
struct Call {
    is_write: bool,
    work_time: Duration,
}

impl Call {
    const READ: Self = Self { is_write: false, work_time: Duration::ZERO };

    fn apply(self, number: &mut u64) -> u64 {
        work(self.work_time);
        *number += u64::from(self.is_write);
        *number
    }
}

/// A number that threads share.
trait State: Default + Sync {
    fn call(&self, call: Call) -> u64;
}

// An atomic has no critical section, so it competes only where calls do no work.
impl State for AtomicU64 {
    fn call(&self, call: Call) -> u64 {
        if call.is_write { self.fetch_add(1, Relaxed) + 1 } else { self.load(Relaxed) }
    }
}

impl State for Mutex<u64> {
    fn call(&self, call: Call) -> u64 {
        call.apply(&mut self.lock().unwrap())
    }
}

impl State for RwLock<u64> {
    fn call(&self, call: Call) -> u64 {
        if call.is_write {
            return call.apply(&mut self.write().unwrap());
        }
        let number = self.read().unwrap();
        work(call.work_time);
        *number
    }
}

struct Request {
    call: Call,
    reply: SyncSender<u64>,
}

struct Owner(SyncSender<Request>);

impl Default for Owner {
    fn default() -> Self {
        let (sender, requests) = sync_channel(CAPACITY);
        thread::spawn(move || {
            let mut number = 0;
            for Request { call, reply } in requests {
                reply.send(call.apply(&mut number)).expect("the caller is waiting");
            }
        });
        Self(sender)
    }
}

impl State for Owner {
    fn call(&self, call: Call) -> u64 {
        let (reply, response) = sync_channel(1);
        self.0.send(Request { call, reply }).expect("the owner is running");
        response.recv().expect("the owner replies")
    }
}
