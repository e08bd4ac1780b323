//! Transactions across two databases: orders are in PostgreSQL, and the stock is in MariaDB.
//!
//! This command starts both servers and runs the example:
//!
//! `.ci/databases cargo run -p two-phase-commit --all-features --example two_databases`

use std::sync::Arc;
use std::time::Duration;
use std::{env, thread};

use two_phase_commit::database::Session;
use two_phase_commit::log::DiskLog;
use two_phase_commit::{BoxError, Coordinator, MariaDb, Participant, Postgres, PostgresSession};

const ORDERS: u64 = 1;
const STOCK: u64 = 2;

fn main() -> Result<(), BoxError> {
    let Ok(orders_url) = env::var("POSTGRES_URL") else {
        println!("SKIP: set POSTGRES_URL, or run this through .ci/databases");
        return Ok(());
    };
    let Ok(stock_url) = env::var("MYSQL_URL") else {
        println!("SKIP: set MYSQL_URL, or run this through .ci/databases");
        return Ok(());
    };

    let mut postgres = PostgresSession::connect(orders_url.parse()?, postgres::NoTls)?;
    postgres.run("DROP TABLE IF EXISTS orders; CREATE TABLE orders (item text)")?;
    let mut mariadb = mysql::Conn::new(stock_url.as_str())?;
    mariadb
        .run("CREATE OR REPLACE TABLE stock (item varchar(9), pieces int CHECK (pieces >= 0))")?;
    mariadb.run("INSERT INTO stock VALUES ('lamp', 2)")?;

    // A real service must keep the log in a permanent directory, because recovery depends on it.
    let directory = tempfile::tempdir()?;
    let log = DiskLog::open(&directory)?;
    let orders = Arc::new(Postgres::open(&orders_url)?);
    let stock = Arc::new(MariaDb::open(&stock_url)?);
    let coordinator =
        Coordinator::open(log, vec![(ORDERS, orders.clone()), (STOCK, stock.clone())])?;

    // There are only two lamps, so MariaDB votes no on the third sale.
    for buyer in ["Ann", "Bob", "Cem"] {
        let operations = vec![
            (ORDERS, "INSERT INTO orders VALUES ('lamp')".into()),
            (STOCK, "UPDATE stock SET pieces = pieces - 1 WHERE item = 'lamp'".into()),
        ];
        match coordinator.commit(operations, Duration::from_secs(10)) {
            Ok(()) => println!("{buyer} gets a lamp"),
            Err(error) => println!("{buyer} gets no lamp: {error}"),
        }
    }

    // The databases apply each outcome shortly after `commit` returns.
    while !orders.in_doubt()?.is_empty() || !stock.in_doubt()?.is_empty() {
        thread::yield_now();
    }

    let order_count = postgres.run("SELECT count(*) FROM orders")?.concat();
    let lamps_left = mariadb.run("SELECT pieces FROM stock")?.concat();
    println!("{order_count} orders, {lamps_left} lamps left");
    assert_eq!(order_count, "2");
    assert_eq!(lamps_left, "0");
    Ok(())
}
