//! A stress test of the resource pool on real threads.
//!
//! More threads than there are connections call `run`. Creating, checking and using a connection
//! all fail at random, and calls are cancelled at random.
//!
//! It repeats short rounds for 0.1 seconds. Set `STRESS_SECONDS` for a longer run.

use std::panic::{AssertUnwindSafe, resume_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{env, thread};

use futures_util::FutureExt;
use pool::Pool;
use tokio::runtime::Builder;
use tokio::task::yield_now;
use tokio_test::task::spawn;

const MAX_SIZE: usize = 2;
const THREADS: usize = 4;
const CALLS_PER_THREAD: usize = 50;

/// How many connections exist now, and the most that ever existed at once.
#[derive(Default)]
struct Counts {
    live: AtomicUsize,
    peak: AtomicUsize,
}

struct Connection {
    counts: Arc<Counts>,
    /// False if the previous work was cancelled, panicked or failed fatally.
    is_clean: bool,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.counts.live.fetch_sub(1, SeqCst);
    }
}

#[derive(PartialEq)]
enum Error {
    Fatal,
    Harmless,
    /// The pool handed out a connection that it should have dropped.
    Dirty,
}

#[test]
fn random_operations_never_exceed_the_size_or_reuse_a_broken_resource() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    // Short rounds, because a lost wakeup only shows once the other threads have stopped.
    while Instant::now() < end {
        let counts = Arc::new(Counts::default());
        let shared = Arc::clone(&counts);
        let create = move || connect(Arc::clone(&shared));
        let pool = Pool::new(MAX_SIZE, create, check, |error| *error == Error::Fatal);

        let (done, finished) = crossbeam_channel::bounded(THREADS);
        for _ in 0..THREADS {
            let pool = pool.clone();
            let done = done.clone();
            thread::spawn(move || {
                run_operations(&pool);
                done.send(()).unwrap();
            });
        }

        drop(done);
        for _ in 0..THREADS {
            finished.recv_timeout(Duration::from_mins(1)).expect("a thread panicked or hangs");
        }

        assert!(counts.peak.load(SeqCst) <= MAX_SIZE);
        assert_eq!(pool.size(), counts.live.load(SeqCst));
        assert_eq!(pool.in_use(), 0);
    }
}

fn run_operations(pool: &Pool<Connection, Error>) {
    let runtime = Builder::new_current_thread().build().unwrap();
    for _ in 0..CALLS_PER_THREAD {
        let call = AssertUnwindSafe(pool.run(work)).catch_unwind();
        if fastrand::bool() {
            let outcome = runtime.block_on(call);
            assert!(!matches!(outcome, Ok(Err(Error::Dirty))));
        } else {
            // Poll the call once or twice, and drop it. Depending on the other threads, this
            // cancels the wait, the check, the creation or the work.
            let mut cancelled = spawn(call.fuse());
            for _ in 0..fastrand::u8(1..=2) {
                let _ = cancelled.poll();
                thread::yield_now();
            }
        }

        assert!(pool.size() <= MAX_SIZE);
        assert!(pool.in_use() <= MAX_SIZE);
    }
}

async fn connect(counts: Arc<Counts>) -> Result<Connection, Error> {
    let others = counts.live.fetch_add(1, SeqCst);
    counts.peak.fetch_max(others + 1, SeqCst);
    let connection = Connection { counts, is_clean: true };

    yield_now().await;
    if one_in(8) { Err(Error::Fatal) } else { Ok(connection) }
}

async fn check(connection: Connection) -> Option<Connection> {
    yield_now().await;
    if one_in(8) { None } else { Some(connection) }
}

async fn work(connection: &mut Connection) -> Result<(), Error> {
    if !connection.is_clean {
        return Err(Error::Dirty);
    }
    connection.is_clean = false;
    yield_now().await;

    let result = match fastrand::u8(0..8) {
        // Unlike `panic!`, `resume_unwind` prints nothing.
        0 => resume_unwind(Box::new(())),
        1 => return Err(Error::Fatal),
        2 => Err(Error::Harmless),
        _ => Ok(()),
    };
    connection.is_clean = true;
    result
}

/// Returns `true` on one call in `calls`, on average.
fn one_in(calls: u8) -> bool {
    fastrand::u8(..calls) == 0
}
