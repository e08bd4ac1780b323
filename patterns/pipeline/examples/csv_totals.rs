//! Sums the sales per region in a CSV file that may be larger than memory, in three stages.
//!
//! Run `cargo run -p pipeline --example csv_totals [FILE]`. The file has the columns region, item
//! and cents. Without a file, the example runs on a sample in slow motion, and prints each step.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Cursor, Read};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{env, thread};

use csv::{Reader, StringRecord};
use pipeline::{Limits, stage};

type Error = Box<dyn std::error::Error + Send + Sync>;

/// Handing a single record to another thread would take longer than parsing it.
const RECORDS_PER_BATCH: usize = 1_000;
const ONE_WORKER: Limits = Limits { workers: 1, capacity: 1 };

static START: LazyLock<Instant> = LazyLock::new(Instant::now);
static WORK_MILLISECONDS: AtomicU32 = AtomicU32::new(0);

fn main() -> Result<(), Error> {
    if let Some(path) = env::args().nth(1) {
        let file = File::open(&path).map_err(|error| format!("{path}: {error}"))?;
        return print_totals(file, Limits::default(), |_, _, _| ());
    }

    // A quoted field may contain a line break, so splitting the file into lines would be wrong.
    let sales = "north,\"a lamp,\nwith cable\",1999\nsouth,a chair,4550\n".repeat(2_000);
    print_totals(Cursor::new(format!("region,item,cents\n{sales}")), ONE_WORKER, slow_motion)?;

    let work = f64::from(WORK_MILLISECONDS.load(SeqCst)) / 1000.0;
    println!("the stages did {work:.1} s of work in {:.1} s", START.elapsed().as_secs_f64());
    Ok(())
}

/// Runs the pipeline. Each stage calls `show` when it starts on a batch.
fn print_totals(
    file: impl Read + Send + 'static,
    parsers: Limits,
    show: fn(&str, usize, u32),
) -> Result<(), Error> {
    let mut records = Reader::from_reader(file).into_records().peekable();
    let batches = (1..).map_while(move |number| {
        records.peek()?;
        show("stage 1 reads", number, 100);
        let batch: csv::Result<Vec<_>> = records.by_ref().take(RECORDS_PER_BATCH).collect();
        Some(batch.map(|batch| (number, batch)))
    });

    // This stage has no work but to read its input, on a thread of its own.
    let read = stage(batches, ONE_WORKER, Ok);
    let parsed = stage(read, parsers, move |(number, batch)| {
        show("    stage 2 parses", number, 400);
        batch.iter().map(parse).collect::<csv::Result<Vec<_>>>()
    });

    let mut totals = BTreeMap::<String, u64>::new();
    for (number, sales) in (1..).zip(parsed) {
        show("        stage 3 sums", number, 300);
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

/// Makes a step take longer, and prints when it starts and ends.
fn slow_motion(step: &str, batch: usize, milliseconds: u32) {
    let start = START.elapsed().as_secs_f64();
    let end = start + f64::from(milliseconds) / 1000.0;
    println!("{start:.1}-{end:.1} s  {step} batch {batch}");

    WORK_MILLISECONDS.fetch_add(milliseconds, SeqCst);
    #[expect(clippy::disallowed_methods, reason = "simulates a much larger batch")]
    thread::sleep(Duration::from_millis(milliseconds.into()));
}
