//! Stores 20,000 log lines in SQLite, with one transaction per batch. Partway through, the disk is
//! full for a while. The application keeps running, and the log records how many lines it lost.
//!
//! `cargo run -p batcher --example log_collector`

use std::error::Error;
use std::thread;
use std::time::Duration;

use batcher::{Batcher, Limits, TrySendError, batcher};
use rusqlite::Connection;

const LINES: i64 = 20_000;
const RETRY_DELAY: Duration = Duration::from_millis(60);

/// A logger that never makes the application wait.
struct Logger {
    lines: Batcher<String>,
    /// The number of dropped lines that the log does not mention yet.
    dropped: i64,
}

impl Logger {
    fn log(&mut self, line: String) {
        let result = self.try_log(line);
        if result.is_err() {
            self.dropped += 1;
        }
    }

    /// Queues a line, after a notice about any lines that were dropped before it.
    fn try_log(&mut self, line: String) -> Result<(), TrySendError<String>> {
        if self.dropped > 0 {
            self.lines.try_add(format!("{} lines were dropped", self.dropped))?;
            self.dropped = 0;
        }
        self.lines.try_add(line)
    }
}

/// Logs all lines, in bursts of 100.
///
/// Returns the number of lines that were dropped at the very end, which the log cannot mention.
fn run_application(mut logger: Logger) -> i64 {
    for order in 1..=LINES {
        logger.log(format!("order {order} delivered"));
        if order % 100 == 0 {
            thread::sleep(Duration::from_millis(1));
        }
    }
    logger.dropped
}

fn write(database: &mut Connection, lines: &[String]) -> rusqlite::Result<()> {
    let transaction = database.transaction()?;
    for line in lines {
        transaction.prepare_cached("INSERT INTO log VALUES (?)")?.execute([line])?;
    }
    transaction.commit()
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut database = Connection::open_in_memory()?;
    // Limiting the size of the database simulates a disk that fills up.
    database.execute_batch("CREATE TABLE log (line TEXT); PRAGMA max_page_count = 100")?;

    let limits = Limits { items: 500, bytes: 1 << 20, age: Duration::from_millis(100) };
    let (lines, mut batches) = batcher(limits, String::len);
    let application = thread::spawn(move || run_application(Logger { lines, dropped: 0 }));

    while let Some(batch) = batches.next().await {
        // A failed write is rolled back, so the same batch can be written again.
        while let Err(error) = write(&mut database, &batch) {
            println!("write failed, will retry: {error}");
            tokio::time::sleep(RETRY_DELAY).await;
            // In the meantime an operator has freed some disk space.
            database.execute_batch("PRAGMA max_page_count = 100000")?;
        }
    }

    let query = |sql| database.query_row(sql, [], |row| row.get::<_, i64>(0));
    let stored = query("SELECT count(*) FROM log WHERE line LIKE 'order%'")?;
    // Casting "12 lines were dropped" gives 12, and casting any other line gives 0.
    let mut dropped = query("SELECT sum(CAST(line AS INTEGER)) FROM log")?;
    dropped += application.join().expect("the application does not panic");

    println!("{stored} lines stored, {dropped} dropped");
    assert_eq!(stored + dropped, LINES);
    Ok(())
}
