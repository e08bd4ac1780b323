//! Sums the sales per region in a CSV file that may be larger than memory, in three stages.
//!
//! Run `cargo run -p pipeline --example csv_totals [FILE]`. The file has the columns region, item
//! and cents. Without a file, the example runs on a sample.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Cursor, Read};
use std::{env, iter};

use csv::{Reader, StringRecord};
use pipeline::{Limits, stage};

type Error = Box<dyn std::error::Error + Send + Sync>;

/// Handing a single record to another thread would take longer than parsing it.
const RECORDS_PER_BATCH: usize = 1_000;

fn main() -> Result<(), Error> {
    if let Some(path) = env::args().nth(1) {
        let file = File::open(&path).map_err(|error| format!("{path}: {error}"))?;
        return print_totals(file);
    }

    // A quoted field may contain a line break, so splitting the file into lines would be wrong.
    let sales = "north,\"a lamp,\nwith cable\",1999\nsouth,a chair,4550\n".repeat(2_000);
    print_totals(Cursor::new(format!("region,item,cents\n{sales}")))
}

fn print_totals(file: impl Read + Send + 'static) -> Result<(), Error> {
    let mut records = Reader::from_reader(file).into_records().peekable();
    let batches = iter::from_fn(move || {
        records.peek()?;
        Some(records.by_ref().take(RECORDS_PER_BATCH).collect::<csv::Result<Vec<_>>>())
    });

    // This stage has no work but to read its input, on a thread of its own.
    let read = stage(batches, Limits { workers: 1, capacity: 1 }, Ok);
    let parsed = stage(read, Limits::default(), |batch| {
        batch.iter().map(parse).collect::<csv::Result<Vec<_>>>()
    });

    let mut totals = BTreeMap::<String, u64>::new();
    for sales in parsed {
        for Sale { region, cents } in sales? {
            *totals.entry(region).or_default() += cents;
        }
    }
    for (region, cents) in totals {
        println!("sales in the region {region}: {}.{:02}", cents / 100, cents % 100);
    }
    Ok(())
}

struct Sale {
    region: String,
    cents: u64,
}

fn parse(record: &StringRecord) -> csv::Result<Sale> {
    let (region, _item, cents): (String, &str, u64) = record.deserialize(None)?;
    Ok(Sale { region, cents })
}
