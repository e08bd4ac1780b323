//! Compares the RW lock's variants with crossbeam's and `parking_lot`'s locks and with a mutex.

use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use benches::{Caller, Contender, Scenario, is_in_percent, race};
use criterion::Criterion;
use rw_lock::{channel, lock};

pub(crate) fn run(criterion: &mut Criterion) {
    readers(criterion);
    short(criterion);
    long(criterion);
}

/// `rw-lock/readers` by threads: every call reads two numbers, and there are no writes.
fn readers(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "rw-lock/readers");
    for threads in [1, 2, 4] {
        let workload = Workload { threads, writes_in_100: 0, steps: 0 };
        scenario.compare(threads, contenders(workload));
    }
}

/// `rw-lock/short` by writes in 100 calls: two threads read or update two numbers.
fn short(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "rw-lock/short");
    for writes_in_100 in [1, 10, 50] {
        let workload = Workload { threads: 2, writes_in_100, steps: 0 };
        scenario.compare(writes_in_100, contenders(workload));
    }
}

/// `rw-lock/long` by writes in 100 calls: two threads hold the lock for microseconds per call.
fn long(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "rw-lock/long");
    for writes_in_100 in [1, 10] {
        let workload = Workload { threads: 2, writes_in_100, steps: 20_000 };
        scenario.compare(writes_in_100, contenders(workload));
    }
}

fn contenders(workload: Workload) -> Vec<Contender<'static>> {
    let read = move |pair: &Pair| workload.read(pair);
    let write = move |pair: &mut Pair| workload.write(pair);
    vec![
        workload.contender(
            "lock",
            lock::RwLock::new(Pair::default()),
            move |lock| lock.read(read),
            move |lock| lock.write(write),
        ),
        workload.contender(
            "channel",
            channel::RwLock::new(Pair::default()),
            move |lock| lock.read(read),
            move |lock| lock.write(write),
        ),
        #[cfg(feature = "competitors")]
        workload.contender(
            "crossbeam",
            crossbeam_utils::sync::ShardedLock::new(Pair::default()),
            move |lock| read(&lock.read().unwrap()),
            move |lock| write(&mut lock.write().unwrap()),
        ),
        #[cfg(feature = "competitors")]
        workload.contender(
            "parking_lot",
            parking_lot::RwLock::new(Pair::default()),
            move |lock| read(&lock.read()),
            move |lock| write(&mut lock.write()),
        ),
        #[cfg(feature = "competitors")]
        workload.contender(
            "mutex",
            parking_lot::Mutex::new(Pair::default()),
            move |mutex| read(&mutex.lock()),
            move |mutex| write(&mut mutex.lock()),
        ),
    ]
}

/// Two numbers that are equal except during a write.
#[derive(Default)]
struct Pair {
    first: u64,
    second: u64,
}

#[derive(Clone, Copy)]
struct Workload {
    threads: usize,
    writes_in_100: usize,
    /// The number of loop iterations that each call spends holding the lock.
    steps: u64,
}

impl Workload {
    fn read(self, pair: &Pair) -> Pair {
        let first = pair.first;
        self.work();
        Pair { first, second: black_box(pair).second }
    }

    fn write(self, pair: &mut Pair) {
        pair.first += 1;
        self.work();
        black_box(pair).second += 1;
    }

    fn work(self) {
        for step in 0..self.steps {
            black_box(step);
        }
    }

    /// Measures one lock, and checks that no read sees a partial write and no write is lost.
    fn contender<L: Sync + 'static>(
        self,
        name: &'static str,
        lock: L,
        read: impl Fn(&L) -> Pair + Sync + 'static,
        write: impl Fn(&L) + Sync + 'static,
    ) -> Contender<'static> {
        let total_writes = AtomicU64::new(0);
        Contender::new(name, move |operations| {
            let run_thread = |caller: &mut Caller| {
                let mut writes = 0;
                while caller.next_call() {
                    if is_in_percent(caller.calls(), self.writes_in_100) {
                        write(&lock);
                        writes += 1;
                    } else {
                        let pair = read(&lock);
                        assert!(pair.first == pair.second, "a read saw a partial write");
                    }
                }
                total_writes.fetch_add(writes, Relaxed);
            };

            let result = race(self.threads, Duration::from_millis(25), run_thread);
            assert_eq!(read(&lock).first, total_writes.load(Relaxed), "a write was lost");
            result.time_of(operations)
        })
    }
}
