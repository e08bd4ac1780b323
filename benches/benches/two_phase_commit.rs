//! Measures the cost of an atomic transfer between two participants.

use std::fmt::Debug;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use std::{fs, process};

use benches::{Caller, Contender, Scenario, race};
use criterion::Criterion;
use two_phase_commit::log::{DiskLog, Log, MemoryLog};
use two_phase_commit::{BoxError, Embedded, Operations, Participants, Resource, channel, lock};
#[cfg(feature = "competitors")]
use two_phase_commit::{Record, TxId};

const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) fn run(criterion: &mut Criterion) {
    durable(criterion);
    memory(criterion);
}

/// An account that may be overdrawn, so that it always votes yes.
#[derive(Debug)]
struct Account {
    balance: i64,
}

impl Resource for Account {
    fn prepare(&mut self, operation: &str) -> Result<(), BoxError> {
        operation.parse::<i64>()?;
        Ok(())
    }

    fn commit(&mut self, operation: &str) {
        self.balance += operation.parse::<i64>().expect("`prepare` checked the operation");
    }

    fn abort(&mut self, _: &str) {}

    fn snapshot(&self) -> String {
        self.balance.to_string()
    }

    fn restore(&mut self, snapshot: &str) {
        self.balance = snapshot.parse().expect("`snapshot` wrote a number");
    }
}

/// A temporary directory under `target`, because the system's temporary directory may be in memory.
struct Directory(PathBuf);

impl Directory {
    fn new() -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Relaxed);
        let name = format!("two-phase-commit-{}-{number}", process::id());
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
        fs::create_dir_all(&path).expect("the directory can be created");
        Self(path)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Returns the participants 1 and 2, each of which holds one account.
fn banks(logs: [impl Log + 'static; 2]) -> Participants {
    let [one, two] =
        logs.map(|log| Embedded::open(log, Account { balance: 0 }).expect("a new log"));
    vec![(1, Arc::new(one)), (2, Arc::new(two))]
}

/// Moves one unit of money from participant 1 to participant 2.
fn transfer() -> Operations {
    vec![(1, "-1".into()), (2, "1".into())]
}

/// Returns a measurement in which `count` threads each repeat the operation.
fn clients<E: Debug>(
    count: usize,
    operation: impl Fn() -> Result<(), E> + Sync,
) -> impl Fn(u64) -> Duration {
    move |operations| {
        let work = |caller: &mut Caller| {
            while caller.next_call() {
                operation().expect("every operation succeeds");
            }
        };
        race(count, Duration::from_millis(100), work).time_of(operations)
    }
}

/// Compares the variants on the kind of log that `open` creates.
fn compare<L: Log + 'static>(criterion: &mut Criterion, name: &str, open: impl Fn(&Path) -> L) {
    let mut scenario = Scenario::new(criterion, name);
    for count in [1, 64] {
        let directory = Directory::new();
        let log = |name: &str| open(&directory.0.join(name));

        let participants = banks([log("lock-1"), log("lock-2")]);
        let lock = lock::Coordinator::open(log("lock"), participants).expect("a new log");

        let participants = banks([log("channel-1"), log("channel-2")]);
        let channel = channel::Coordinator::open(log("channel"), participants).expect("a new log");

        #[cfg(feature = "competitors")]
        let baseline = log("baseline");
        #[cfg(feature = "competitors")]
        let tx = TxId { coordinator: 1, epoch: 1, number: 1 };

        let contenders = vec![
            Contender::new("lock", clients(count, || lock.commit(transfer(), TIMEOUT))),
            Contender::new("channel", clients(count, || channel.commit(transfer(), TIMEOUT))),
            #[cfg(feature = "competitors")]
            Contender::new("one write", clients(count, || baseline.force(&[Record::Ended(tx)]))),
        ];
        scenario.compare(count, contenders);
    }
}

/// `two-phase-commit/durable` by clients: each client repeatedly transfers money between two
/// participants, and all three logs are on disk. For comparison, `one write` forces a single log
/// record. A transfer waits for two such writes in a row.
fn durable(criterion: &mut Criterion) {
    compare(criterion, "two-phase-commit/durable", |path| DiskLog::open(path).expect("a new log"));
}

/// `two-phase-commit/memory` by clients: the same transfers, with all logs in memory.
fn memory(criterion: &mut Criterion) {
    compare(criterion, "two-phase-commit/memory", |_| MemoryLog::default());
}
