//! Two-phase commit on PostgreSQL: the participant alone, competing clients, and random kills.
//!
//! `.ci/databases cargo test -p server-tests two_phase_commit::` starts the server. Without
//! `POSTGRES_URL`, the tests print SKIP and pass. Each test creates its own databases.

mod chaos;
mod load;
mod participant;

use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{env, thread};

use postgres::{Client, NoTls};
use two_phase_commit::log::Log;
use two_phase_commit::{
    CommitError, Operation, Participant, Postgres, PrepareError, channel, lock,
};

const TIMEOUT: Duration = Duration::from_secs(30);
const CREATE_ACCOUNT: &str = "CREATE TABLE account (balance bigint CHECK (balance >= 0));
                              INSERT INTO account VALUES (1000000)";
const INITIAL: i64 = 1_000_000;
const VARIANTS: [&str; 2] = ["lock", "channel"];

/// A coordinator of either variant.
enum Coordinator {
    Lock(lock::Coordinator),
    Channel(channel::Coordinator),
}

impl Coordinator {
    fn open(variant: &str, log: impl Log + 'static, databases: &[&Arc<Postgres>]) -> Self {
        let all = databases.iter().map(|database| Arc::clone(database) as _).collect();
        match variant {
            "lock" => Self::Lock(lock::Coordinator::open(log, all).unwrap()),
            _ => Self::Channel(channel::Coordinator::open(log, all).unwrap()),
        }
    }

    fn commit<const N: usize>(&self, operations: [Operation<'_>; N]) -> Result<(), CommitError> {
        match self {
            Self::Lock(coordinator) => coordinator.commit(operations),
            Self::Channel(coordinator) => coordinator.commit(operations),
        }
    }
}

/// A temporary database with one account, which is a single row.
struct Bank {
    server_url: String,
    name: String,
    url: String,
    database: Arc<Postgres>,
}

impl Bank {
    /// Creates banks with the IDs 1, 2 and so on, or reports a skip.
    fn create<const N: usize>() -> Option<[Self; N]> {
        let Ok(server_url) = env::var("POSTGRES_URL") else {
            test_support::report_skip("two-phase commit on PostgreSQL: set POSTGRES_URL");
            return None;
        };
        Some(std::array::from_fn(|index| Self::create_on(&server_url, index as u64 + 1)))
    }

    fn create_on(server_url: &str, id: u64) -> Self {
        let name = format!("bank_{}", fastrand::u64(..));
        connect(server_url).batch_execute(&format!("CREATE DATABASE {name}")).unwrap();
        let separator = if server_url.contains('?') { '&' } else { '?' };
        let url = format!("{server_url}{separator}dbname={name}");
        connect(&url).batch_execute(CREATE_ACCOUNT).unwrap();

        let database = Arc::new(Postgres::new(id, &url, TIMEOUT).unwrap());
        Self { server_url: server_url.to_owned(), name, url, database }
    }

    /// Returns how much has been added to the account, and requires that nothing is in doubt.
    #[track_caller]
    fn gain(&self) -> i64 {
        assert_eq!(self.database.in_doubt().unwrap(), []);
        let row = connect(&self.url).query_one("SELECT balance FROM account", &[]).unwrap();
        row.get::<_, i64>(0) - INITIAL
    }
}

impl Drop for Bank {
    fn drop(&mut self) {
        if let Ok(mut server) = Client::connect(&self.server_url, NoTls) {
            let _ = server.batch_execute(&format!("DROP DATABASE {} WITH (FORCE)", self.name));
        }
    }
}

fn connect(url: &str) -> Client {
    Client::connect(url, NoTls).unwrap()
}

fn add(database: &Postgres, amount: i64) -> Operation<'_> {
    database.operation(move |db| update(db, amount))
}

fn update(db: &mut postgres::Transaction<'_>, amount: i64) -> Result<(), PrepareError> {
    db.execute("UPDATE account SET balance = balance + $1", &[&amount])?;
    Ok(())
}

/// Runs the async helpers of `test_support`. The blocking client must be used outside of them.
fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(future)
}

#[track_caller]
#[expect(clippy::disallowed_methods, reason = "another process can only be polled")]
fn wait_until(mut condition: impl FnMut() -> bool) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < 4 * TIMEOUT, "the condition never became true");
        thread::sleep(Duration::from_millis(10));
    }
}
