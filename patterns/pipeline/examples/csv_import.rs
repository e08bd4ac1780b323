//! Imports a CSV file that may be larger than memory into the table `imported_sales`. One thread
//! reads the file, several parse it, and one writes to the database.
//!
//! `cargo run -p pipeline -F database --example csv_import` imports a sample into a temporary
//! database. To use your own, add a file with the header `region,item,cents`, and a URL such as
//! `sqlite:sales.db?mode=rwc` or `postgres://me@server/sales`.

use std::fs::File;
use std::io::{Cursor, Read};
use std::{env, iter};

use csv::{Reader, StringRecord};
use pipeline::{Limits, stage};
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, query, query_scalar};
use tokio::runtime::Runtime;

type Error = Box<dyn std::error::Error>;

/// Handing a single record to another thread would take longer than parsing it.
const RECORDS_PER_BATCH: usize = 200;
const CREATE_TABLE: &str =
    "CREATE TABLE IF NOT EXISTS imported_sales (region TEXT, item TEXT, cents BIGINT)";

struct Sale {
    region: String,
    item: String,
    cents: i64,
}

fn main() -> Result<(), Error> {
    sqlx::any::install_default_drivers();
    let arguments: Vec<_> = env::args().skip(1).collect();
    let rows = match arguments.as_slice() {
        [] => import(sample(), "sqlite::memory:")?,
        [path, url] => import(File::open(path).map_err(|error| format!("{path}: {error}"))?, url)?,
        _ => return Err("usage: csv_import [FILE DATABASE_URL]".into()),
    };
    println!("committed, and the table has {rows} rows");
    Ok(())
}

/// Imports all records or none, and returns the number of rows that the table then has.
fn import(file: impl Read + Send + 'static, url: &str) -> Result<i64, Error> {
    let runtime = Runtime::new()?;
    let mut database = runtime.block_on(AnyConnection::connect(url))?;
    runtime.block_on(query(CREATE_TABLE).execute(&mut database))?;

    let mut reader = Reader::from_reader(file);
    let header = reader.headers()?;
    if header.iter().ne(["region", "item", "cents"]) {
        return Err("the first line must be `region,item,cents`".into());
    }
    let mut records = reader.into_records().peekable();
    let batches = iter::from_fn(move || {
        records.peek()?;
        Some(records.by_ref().take(RECORDS_PER_BATCH).collect::<csv::Result<Vec<_>>>())
    });
    // This stage only reads ahead, on a separate thread.
    let read = stage(batches, Limits { workers: 1, capacity: 4 }, Ok);
    let parsed = stage(read, Limits::default(), |batch| batch.iter().map(parse).collect());

    // An error in any stage ends the loop early, which rolls the transaction back.
    let mut transaction = runtime.block_on(database.begin())?;
    for (number, sales) in (1..).zip(parsed) {
        let sales = sales.map_err(|error| format!("nothing was imported: {error}"))?;
        runtime.block_on(insert(&mut transaction, sales))?;
        if number % 50 == 0 {
            println!("inserted {number} batches");
        }
    }
    runtime.block_on(transaction.commit())?;

    let count = query_scalar("SELECT count(*) FROM imported_sales");
    Ok(runtime.block_on(count.fetch_one(&mut database))?)
}

fn parse(record: &StringRecord) -> csv::Result<Sale> {
    let (region, item, cents) = record.deserialize(None)?;
    Ok(Sale { region, item, cents })
}

/// Inserts a batch with one statement, whose text has only placeholders for the values.
async fn insert(database: &mut AnyConnection, sales: Vec<Sale>) -> sqlx::Result<()> {
    let placeholders = |row| format!("(${}, ${}, ${})", 3 * row + 1, 3 * row + 2, 3 * row + 3);
    let rows: Vec<_> = (0..sales.len()).map(placeholders).collect();
    let sql = format!("INSERT INTO imported_sales VALUES {}", rows.join(", "));

    let mut statement = query(AssertSqlSafe(sql));
    for Sale { region, item, cents } in sales {
        statement = statement.bind(region).bind(item).bind(cents);
    }
    statement.execute(database).await?;
    Ok(())
}

/// Returns 50,000 records. Half of them have a line break in a field, so a line is not a record.
fn sample() -> Cursor<String> {
    let sales = "north,\"a lamp,\nwith cable\",1999\nsouth,a chair,4550\n".repeat(25_000);
    Cursor::new(format!("region,item,cents\n{sales}"))
}
