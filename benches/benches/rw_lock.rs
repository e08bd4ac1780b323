//! Compares the RW lock's variants with std's, crossbeam's and `parking_lot`'s, and with a mutex.

use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use benches::{Caller, Contender, Suite, is_in_percent, race};
use rw_lock::{channel, lock};

const NOTE: &str = "the channel variant wakes another thread for each call, and that is its cost.";

pub(crate) fn run(suite: &mut Suite) {
    readers(suite);
    short(suite);
    long(suite);
}

fn readers(suite: &mut Suite) {
    let about = "every call reads two numbers, and there are no writes.";
    let mut scenario = suite.scenario("rw-lock/readers", "threads", about).note(NOTE);
    for threads in scenario.with_cores(&[1]) {
        let workload = Workload { threads, writes_in_100: 0, steps: 0 };
        scenario.compare(threads, contenders(workload));
    }
}

fn short(suite: &mut Suite) {
    let about = "two threads read or update two numbers.";
    let mut scenario = suite.scenario("rw-lock/short", "% writes", about).note(NOTE);
    let workload = Workload { threads: 2, writes_in_100: 10, steps: 0 };
    scenario.compare(workload.writes_in_100, contenders(workload));
}

fn long(suite: &mut Suite) {
    let about = "two threads hold the lock for microseconds per call.";
    let mut scenario = suite.scenario("rw-lock/long", "% writes", about).note(NOTE);
    let workload = Workload { threads: 2, writes_in_100: 2, steps: 20_000 };
    scenario.compare(workload.writes_in_100, contenders(workload));
}

fn contenders(workload: Workload) -> Vec<Contender<'static>> {
    let read = move |pair: &Pair| workload.read(pair);
    let write = move |pair: &mut Pair| workload.write(pair);
    vec![
        workload.contender(
            "lock",
            lock::RwLock::new(Pair::default()),
            move |lock| read(&lock.read()),
            move |lock| write(&mut lock.write()),
        ),
        workload.contender(
            "channel",
            channel::RwLock::new(Pair::default()),
            move |lock| read(&lock.read()),
            move |lock| write(&mut lock.write()),
        ),
        workload.contender(
            "std",
            std::sync::RwLock::new(Pair::default()),
            move |lock| read(&lock.read().unwrap()),
            move |lock| write(&mut lock.write().unwrap()),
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

    /// All contenders run this one copy, because a loop's speed depends on where it is in memory.
    #[inline(never)]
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
