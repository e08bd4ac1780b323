//! Banks and logs for the tests. A bank starts with 100, and an operation is the amount to add.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use two_phase_commit::log::{Log, MemoryLog};
use two_phase_commit::protocol::Record;
use two_phase_commit::{BoxError, Embedded, Operation, Outcome, Participant, ParticipantId, TxId};

use crate::account::Account;

/// A test fails instead of waiting longer than this.
const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) type Bank = Arc<Embedded<Account>>;

pub(crate) fn open_bank(id: ParticipantId, log: impl Log + 'static) -> Bank {
    Arc::new(Embedded::open(id, log, Account::new(100)).unwrap())
}

pub(crate) fn new_bank(id: ParticipantId) -> Bank {
    open_bank(id, MemoryLog::default())
}

pub(crate) fn transfer<'a>(from: &'a Bank, to: &'a Bank, amount: i64) -> [Operation<'a>; 2] {
    [from.operation((-amount).to_string()), to.operation(amount.to_string())]
}

/// Returns the balances, and requires that nothing is in doubt at this moment.
#[track_caller]
pub(crate) fn balances<const N: usize>(banks: [&Bank; N]) -> [i64; N] {
    for bank in banks {
        assert_eq!(bank.in_doubt().unwrap(), [], "bank {} is in doubt", bank.id());
        assert_eq!(bank.read(|account| account.reserved), 0);
    }
    banks.map(|bank| bank.read(|account| account.balance))
}

#[track_caller]
#[expect(clippy::disallowed_methods, reason = "recovery does not announce that it has run")]
pub(crate) fn wait_until(mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < TIMEOUT, "the condition never became true");
        thread::sleep(Duration::from_millis(2));
    }
}

/// A bank that calls `before_decide` first, and applies the outcome only if that succeeds.
pub(crate) struct Unreliable<F> {
    pub(crate) bank: Bank,
    pub(crate) before_decide: F,
}

impl<F: Fn() -> Result<(), BoxError> + Send + Sync> Unreliable<F> {
    pub(crate) fn operation(&self, change: &'static str) -> Operation<'_> {
        Operation::new(self, |tx| self.bank.prepare(tx, change))
    }
}

impl<F: Fn() -> Result<(), BoxError> + Send + Sync> Participant for Unreliable<F> {
    fn id(&self) -> ParticipantId {
        self.bank.id()
    }

    fn decide(&self, tx: TxId, outcome: Outcome) -> Result<(), BoxError> {
        (self.before_decide)()?;
        self.bank.decide(tx, outcome)
    }

    fn in_doubt(&self) -> Result<Vec<TxId>, BoxError> {
        self.bank.in_doubt()
    }
}

/// A log whose disk fails after a number of writes and syncs. Clones share their records.
#[derive(Clone, Debug)]
pub(crate) struct FailingLog(Arc<Mutex<Disk>>);

#[derive(Debug)]
struct Disk {
    records: Vec<Record>,
    synced: usize,
    calls_left: usize,
    has_failed: bool,
}

impl FailingLog {
    pub(crate) fn after_calls(calls_left: usize) -> Self {
        let disk = Disk { records: Vec::new(), synced: 0, calls_left, has_failed: false };
        Self(Arc::new(Mutex::new(disk)))
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.0.lock().has_failed
    }

    /// Returns what a crash leaves. Records that were not synced may or may not survive it.
    pub(crate) fn after_crash(&self, keep_unsynced: bool) -> MemoryLog {
        let disk = self.0.lock();
        let length = if keep_unsynced { disk.records.len() } else { disk.synced };
        let log = MemoryLog::default();
        for record in &disk.records[..length] {
            log.append(record).unwrap();
        }
        log
    }

    fn call(&self, change: impl FnOnce(&mut Disk)) -> Result<(), BoxError> {
        let mut disk = self.0.lock();
        if disk.calls_left == 0 {
            disk.has_failed = true;
            return Err("the disk has failed".into());
        }
        disk.calls_left -= 1;
        change(&mut disk);
        Ok(())
    }
}

impl Log for FailingLog {
    fn recover(&mut self) -> Vec<Record> {
        Vec::new()
    }

    fn append(&self, record: &Record) -> Result<(), BoxError> {
        self.call(|disk| disk.records.push(record.clone()))
    }

    fn sync(&self) -> Result<(), BoxError> {
        self.call(|disk| disk.synced = disk.records.len())
    }
}
