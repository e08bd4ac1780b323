//! Runs the log on a simulated disk, injects a power loss or an error at every system call, and
//! corrupts files at random.
//!
//! A `Model` records what was appended and what was acknowledged. After a fault, the tests reopen
//! the log on the states that the disk could be left in, and compare its records with the model.

use std::error::Error;
use std::io::ErrorKind;

use crate::memory::disk::{Disk, Fault};
use crate::memory::error::{AppendError, OpenError};
use crate::memory::format::{Batch, Entry, Header, Record, SECTOR, StoredBatch};
use crate::memory::wal::Wal;

// The kinds of records. They differ so that a stale record cannot pass for a later one.
const ORDINARY: u8 = 1;
const AFTER_CRASH: u8 = 2;
const AFTER_ERROR: u8 = 3;

/// Crashing the recovery as well is slow, so it is done for only one crash in this many.
const CRASHES_PER_NESTED_CRASH: usize = 23;

/// What the log is expected to contain.
#[derive(Clone, Default)]
struct Model {
    /// The records that have been appended. Element `i` has sequence number `i + 1`.
    records: Vec<OwnedRecord>,
    /// The last record that must survive.
    acknowledged: usize,
    /// The records before this sequence number may have been deleted.
    released: usize,
}

#[derive(Clone)]
struct OwnedRecord {
    kind: u8,
    body: Vec<u8>,
}

impl Model {
    /// Appends one record of each length, without a sync.
    fn append(&mut self, log: &Wal, kind: u8, lengths: &[usize]) -> Result<(), AppendError> {
        let first = self.records.len();
        for (index, &length) in (first..).zip(lengths) {
            // The pattern differs between records, so that a misplaced one is noticed.
            let body = (0..length).map(|offset| (offset * 7 + index) as u8).collect();
            self.records.push(OwnedRecord { kind, body });
        }
        let records: Vec<_> =
            self.records[first..].iter().map(|record| Record::new(kind, &record.body)).collect();
        log.append_lazy(&records)
    }

    /// Appends one record of each length, and waits until they are acknowledged.
    fn force(&mut self, log: &Wal, kind: u8, lengths: &[usize]) -> Result<(), AppendError> {
        self.append(log, kind, lengths)?;
        let last = log.force(&[])?;
        assert_eq!(last, self.records.len() as u64);
        self.acknowledged = self.records.len();
        Ok(())
    }

    /// Writes forced and lazy records, and creates and deletes segments.
    ///
    /// The lengths are arbitrary. They make batches of one to four sectors, in segments of eight.
    fn run_workload(&mut self, log: &Wal) -> Result<(), Box<dyn Error>> {
        self.force(log, ORDINARY, &[20])?;
        self.force(log, ORDINARY, &[280, 290, 10, 20])?;
        self.append(log, ORDINARY, &[30, 40])?;
        self.force(log, ORDINARY, &[200, 280, 280])?;
        self.force(log, ORDINARY, &[30])?;
        self.force(log, ORDINARY, &[600, 280, 5])?;
        self.append(log, ORDINARY, &[0])?;

        self.released = self.records.len() - 5;
        log.release(self.released as u64)?;
        self.force(log, ORDINARY, &[280, 280, 280, 280, 280])?;
        self.force(log, ORDINARY, &[10])?;
        self.force(log, ORDINARY, &[1500])?;
        self.force(log, ORDINARY, &[1500])?;

        self.released = self.records.len();
        log.release(self.released as u64)?;
        self.append(log, ORDINARY, &[100])?;
        Ok(())
    }

    fn assert_was_appended(&self, entry: Entry<'_>) {
        let expected = &self.records[entry.sequence as usize - 1];
        assert_eq!(entry.kind, expected.kind, "record {}", entry.sequence);
        assert_eq!(entry.body, expected.body, "record {}", entry.sequence);
    }

    /// Opens the log and checks its contents. Lost records are then removed from the model.
    fn open(&mut self, disk: &Disk) -> Result<Wal, OpenError> {
        let mut replayed = Vec::new();
        let (log, recovery) = disk.open(|entry| {
            self.assert_was_appended(entry);
            replayed.push(entry.sequence as usize);
        })?;

        let last = recovery.last as usize;
        assert!((self.acknowledged..=self.records.len()).contains(&last), "the last is {last}");
        assert!(replayed.is_sorted_by(|earlier, later| earlier < later), "{replayed:?}");
        for sequence in self.released.max(1)..=last {
            assert!(replayed.contains(&sequence), "{sequence} is missing from {replayed:?}");
        }

        self.records.truncate(last);
        self.acknowledged = last;
        Ok(log)
    }

    /// Recovers from a crash, appends a record, crashes again, and recovers again.
    fn check_recovery(&self, disk: &Disk) {
        let mut model = self.clone();
        let log = model.open(disk).unwrap_or_else(|error| panic!("{error}"));

        // The new record is as long as the first lost one. If recovery has left stale data behind
        // it, that data lines up again and is replayed.
        let first_lost = self.records.get(model.records.len());
        let length = first_lost.map_or(3, |record| record.body.len());
        model.force(&log, AFTER_CRASH, &[length]).unwrap();
        let disk = disk.after_crash(|_| false);
        drop(log);

        model.open(&disk.after_restart()).unwrap();
        let (_, recovery) = disk.open(|_| ()).unwrap();
        assert_eq!(recovery.torn_write, None, "the first recovery removes the torn write");
    }

    fn check_all_crashes(&self, disk: &Disk) {
        for crashed in disk.possible_crashes() {
            self.check_recovery(&crashed);
        }
    }

    /// Injects a second power loss at every system call of the recovery.
    fn check_crashes_during_recovery(&self, disk: &Disk) {
        for call in 0.. {
            let disk = disk.after_restart();
            disk.inject(Fault::PowerLoss { at_call: call });
            let opened = disk.open(|_| ());
            if opened.is_ok() {
                // The recovery finished before it reached that call.
                break;
            }
            self.check_all_crashes(&disk);
        }
    }
}

/// Returns the system calls that the workload makes without a fault.
fn workload_calls() -> Vec<&'static str> {
    let disk = Disk::default();
    let mut model = Model::default();
    let log = model.open(&disk).unwrap();
    model.run_workload(&log).unwrap();
    drop(log);
    disk.calls()
}

/// Runs the workload until the fault stops it, and returns the disk and what it should contain.
fn run_workload_with(fault: Fault, at_call: usize) -> (Disk, Model) {
    let disk = Disk::default();
    let mut model = Model::default();
    disk.inject(fault);
    let opened = model.open(&disk);
    if let Ok(log) = opened {
        let result = model.run_workload(&log);
        // Otherwise the fault comes while the log is being dropped.
        assert_eq!(result.is_err(), disk.calls().len() > at_call, "the fault is reported");
    }
    (disk, model)
}

#[test]
fn every_acknowledged_record_survives_a_power_loss_at_any_system_call() {
    let mut crashes = 0;
    for call in 0..workload_calls().len() {
        let (disk, model) = run_workload_with(Fault::PowerLoss { at_call: call }, call);
        for crashed in disk.possible_crashes() {
            crashes += 1;
            if crashes % CRASHES_PER_NESTED_CRASH == 0 {
                model.check_crashes_during_recovery(&crashed);
            }
            model.check_recovery(&crashed);
        }
    }
    assert!(crashes > 800, "only {crashes} crashes were tried");
}

#[test]
fn every_acknowledged_record_survives_an_error_in_any_system_call() {
    for (index, call) in workload_calls().into_iter().enumerate() {
        let fault = Fault::Error { at_call: index, kind: ErrorKind::StorageFull };
        let (disk, mut model) = run_workload_with(fault, index);
        if call == "sync directory" {
            // The recovery finds a file whose name is not durable yet.
            model.check_crashes_during_recovery(&disk);
        }

        // The program restarts without a reboot, so it may replay records that are only in the page
        // cache. It may act on them, so they must survive a power loss from then on.
        let disk = disk.after_restart();
        let log = model.open(&disk).unwrap_or_else(|error| panic!("{call}: {error}"));
        model.check_all_crashes(&disk);

        model.force(&log, AFTER_ERROR, &[3]).unwrap();
        model.check_all_crashes(&disk);
    }
}

#[test]
fn a_failed_log_rejects_all_calls_and_unlocks_its_directory() {
    // The first two system calls of a commit are a write and a sync.
    for (fault, expected) in [
        (Fault::Error { at_call: 0, kind: ErrorKind::Other }, "cannot write a file"),
        (Fault::Error { at_call: 1, kind: ErrorKind::Other }, "cannot sync a file"),
        (Fault::Panic { at_call: 1 }, "the thread that wrote to the disk panicked"),
    ] {
        let disk = Disk::default();
        let (log, _) = disk.open(|_| ()).unwrap();
        disk.inject(fault);

        let records = [Record::new(1, b"lost")];
        let message = log.force(&records).unwrap_err().to_string();
        assert!(message.starts_with(expected), "{message}");

        let calls = disk.calls();
        log.append_lazy(&records).unwrap_err();
        log.force(&[]).unwrap_err();
        log.release(1).unwrap_err();
        assert_eq!(disk.calls(), calls, "nothing is retried");

        let (reopened, _) = disk.open(|_| ()).expect("the directory is unlocked");
        reopened.force(&records).unwrap();
    }
}

/// Truncates or extends the file, zeroes or copies a sector, or overwrites a few bytes.
fn corrupt(bytes: &mut Vec<u8>, rng: &mut fastrand::Rng) {
    for _ in 0..rng.usize(1..4) {
        let offset = rng.usize(..=bytes.len());
        let sector = offset / SECTOR * SECTOR;
        match rng.u8(..6) {
            0 => bytes.truncate(offset),
            1 => bytes.resize(offset + rng.usize(..2000), rng.u8(..)),
            2 => {
                let end = bytes.len().min(sector + SECTOR);
                bytes[sector..end].fill(0);
            }
            3 if bytes.len() >= SECTOR => {
                let last_start = bytes.len() - SECTOR;
                let source = rng.usize(..=last_start);
                bytes.copy_within(source..source + SECTOR, sector.min(last_start));
            }
            _ => {
                for byte in bytes[offset..].iter_mut().take(rng.usize(..16)) {
                    *byte = rng.u8(..);
                }
            }
        }
    }
}

#[test]
fn corruption_never_causes_a_panic_or_a_wrong_record() {
    let disk = Disk::default();
    let mut model = Model::default();
    let log = model.open(&disk).unwrap();
    model.force(&log, ORDINARY, &[20]).unwrap();
    for lengths in [&[280, 280, 100, 900][..], &[700, 700, 10], &[280, 280, 980], &[10, 20]] {
        model.force(&log, ORDINARY, lengths).unwrap();
    }
    let names = disk.file_names();
    assert_eq!(names.len(), 4, "three segments, and the file `newest`");

    let mut rng = fastrand::Rng::with_seed(26);
    let mut rejected = 0;
    for _ in 0..20_000 {
        let disk = disk.after_restart();
        let name = &names[rng.usize(..names.len())];
        disk.edit(name, |bytes| corrupt(bytes, &mut rng));
        let opened = disk.open(|entry| model.assert_was_appended(entry));
        rejected += usize::from(opened.is_err());
    }

    // Damage to unused space is harmless, so both outcomes must have occurred often.
    assert!((5_000..19_900).contains(&rejected), "{rejected} logs were rejected");
}

#[test]
fn after_a_clean_shutdown_every_flipped_bit_is_reported() {
    let disk = Disk::default();
    let mut model = Model::default();
    let log = model.open(&disk).unwrap();
    model.force(&log, ORDINARY, &[80, 190]).unwrap();
    model.append(&log, ORDINARY, &[300]).unwrap();
    drop(log);

    // One bit is flipped in each byte that is in use. The rest of each sector is padding.
    let header = 0..48;
    let empty_batch = 512..544;
    let forced_batch = 1024..1338;
    let lazy_batch = 1536..1874;
    for offset in header.chain(empty_batch).chain(forced_batch).chain(lazy_batch) {
        let corrupted = disk.after_restart();
        corrupted.edit("00000000000000000001.wal", |bytes| bytes[offset] ^= 0b100);
        let opened = corrupted.open(|_| ());
        assert!(opened.is_err(), "a flipped bit in byte {offset} went unnoticed");
    }

    // Without a flipped bit, the same log opens cleanly.
    let (_, recovery) = disk.open(|_| ()).unwrap();
    assert_eq!(recovery.torn_write, None);
}

#[test]
fn a_batch_is_only_valid_where_it_was_written() {
    let header = Header { log_id: 1, number: 1, first_sequence: 1, file_size: 4096 };
    let mut batch = Batch::default();
    batch.push(&Record::new(1, b"body"));
    let bytes = batch.encode(&header, 1024, header.first_sequence);
    let is_valid = |header, offset| {
        let segment = [&vec![0; offset], bytes].concat();
        StoredBatch::decode(&segment, &header, offset).is_some()
    };

    assert!(is_valid(header, 1024));
    assert!(!is_valid(header, 1536));
    assert!(!is_valid(Header { number: 2, ..header }, 1024));
    assert!(!is_valid(Header { log_id: 2, ..header }, 1024));
}
