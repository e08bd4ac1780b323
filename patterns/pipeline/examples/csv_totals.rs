//! Sums the sales per region in a CSV file that may be larger than memory.
//!
//! Run `cargo run -p pipeline --example csv_totals [FILE]`. The file has the columns region, item
//! and cents. Without a file, the example generates one.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Seek, Write};
use std::{env, iter};

use csv::{Reader, StringRecord};
use pipeline::{Limits, stage};

type Error = Box<dyn std::error::Error + Send + Sync>;

const LIMITS: Limits = Limits { workers: 2, capacity: 4 };
/// Handing a single record to another thread would take longer than summing it.
const RECORDS_PER_BATCH: usize = 1_000;

/// Cents per region.
type Totals = BTreeMap<String, u64>;

fn main() -> Result<(), Error> {
    let file = match env::args().nth(1) {
        Some(path) => File::open(&path).map_err(|error| format!("{path}: {error}"))?,
        None => sample_file()?,
    };
    let file_kib = file.metadata()?.len() / 1024;

    let mut totals = Totals::new();
    for subtotals in stage(batches(file), LIMITS, sum_batch) {
        for (region, cents) in subtotals? {
            *totals.entry(region).or_default() += cents;
        }
    }

    for (region, cents) in &totals {
        println!("{region:>8} {:>12}.{:02}", cents / 100, cents % 100);
    }
    if let Some(memory_kib) = peak_memory_kib() {
        println!("used {memory_kib} KiB of memory for a file of {file_kib} KiB");
    }
    Ok(())
}

/// Reads the file lazily, one batch of records at a time.
fn batches(file: File) -> impl Iterator<Item = Result<Vec<StringRecord>, Error>> {
    // Splitting the file into lines would be wrong, since a quoted field may contain a line break.
    let mut records = Reader::from_reader(file).into_records();
    iter::from_fn(move || {
        let batch: csv::Result<Vec<_>> = records.by_ref().take(RECORDS_PER_BATCH).collect();
        match batch {
            Ok(batch) if batch.is_empty() => None,
            Ok(batch) => Some(Ok(batch)),
            Err(error) => Some(Err(error.into())),
        }
    })
}

fn sum_batch(sales: Vec<StringRecord>) -> Result<Totals, Error> {
    let mut totals = Totals::new();
    for sale in sales {
        let (region, _item, cents): (&str, &str, u64) = sale.deserialize(None)?;
        *totals.entry(region.to_owned()).or_default() += cents;
    }
    Ok(totals)
}

/// Writes 800,000 sales to a temporary file. Half of them have a line break in a quoted field.
fn sample_file() -> Result<File, Error> {
    let mut file = tempfile::tempfile()?;
    file.write_all(b"region,item,cents\n")?;

    let sales = "north,\"a lamp,\nwith cable\",1999\nsouth,a chair,4550\n".repeat(10_000);
    for _ in 0..40 {
        file.write_all(sales.as_bytes())?;
    }

    file.rewind()?;
    Ok(file)
}

/// Returns the peak memory use of this process. Only Linux reports it this way.
fn peak_memory_kib() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let value = status.lines().find_map(|line| line.strip_prefix("VmHWM:"))?;
    value.trim().strip_suffix(" kB")?.parse().ok()
}
