//! What came in, and what became of it, in SQLite or PostgreSQL, by the same statements.
//!
//! The queue writes them together with its own, so that one transaction is enough for all that happens at the same time.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use anyhow::Context as _;
use futures_util::future::try_join_all;
use job_queue::database::{JobQueue, Result};
use pool::Pool;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Error, Row as _, query};
use tokio::time::timeout;

use crate::work::Step;

/// For an answer.
const PATIENCE: Duration = Duration::from_secs(10);
/// So many can read at once.
const READERS: usize = 4;

/// How PostgreSQL says it, and how SQLite does.
const WORDS: [(&str, &str, &str); 3] = [
    ("NUMBERED", "BIGSERIAL PRIMARY KEY", "INTEGER PRIMARY KEY AUTOINCREMENT"),
    ("LIST", "json_build_array", "json_array"),
    ("RANDOM", "gen_random_uuid()", "(lower(hex(randomblob(16))))"),
];
const TABLES: &str = include_str!("../tables.sql");

pub(crate) const TAKE_IN: &str = "INSERT INTO outbox (topic, body, key, line)
    SELECT value ->> 'topic', value ->> 'body', value ->> 'key', value ->> 'line' FROM ROWS";
pub(crate) const TAKE_OUT: &str =
    "DELETE FROM outbox WHERE number IN (SELECT CAST(value ->> 'number' AS BIGINT) FROM ROWS)";
pub(crate) const ADDRESS: &str =
    "INSERT INTO deliveries (id, receiver, topic, line, body, time)
    SELECT value ->> 'id', value ->> 'receiver', value ->> 'topic', value ->> 'line', value ->> 'body',
    CAST(value ->> 'time' AS BIGINT) FROM ROWS WHERE true ON CONFLICT DO NOTHING";
/// After a try, which counts once.
pub(crate) const NOTE: &str =
    "UPDATE deliveries SET state = value ->> 'state', time = CAST(value ->> 'time' AS BIGINT),
    tries = tries + 1, base = CAST(value ->> 'base' AS BIGINT), log = log || (value ->> 'log') FROM ROWS
    WHERE number = CAST(value ->> 'number' AS BIGINT) AND tries = CAST(value ->> 'tries' AS BIGINT)";
pub(crate) const AGAIN: &str =
    "UPDATE deliveries SET state = 'waiting', time = CAST(value ->> 'time' AS BIGINT), base = tries FROM ROWS
    WHERE number = CAST(value ->> 'number' AS BIGINT) AND tries = CAST(value ->> 'tries' AS BIGINT)";
pub(crate) const FORGET: &str = "DELETE FROM deliveries WHERE number IN (SELECT number FROM deliveries, ROWS
    WHERE state <> 'waiting' AND time < CAST(value ->> 'before' AS BIGINT) ORDER BY time LIMIT 1000)";

pub(crate) struct Store {
    queue: JobQueue<Step>,
    readers: Pool<AnyConnection, Error>,
    is_server: bool,
    /// What was to be written last, was.
    pub(crate) works: AtomicBool,
}

/// A message for one receiver, as its row has it.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Delivery {
    pub(crate) number: i64,
    pub(crate) id: String,
    pub(crate) receiver: String,
    pub(crate) topic: String,
    pub(crate) line: Option<String>,
    pub(crate) body: String,
    pub(crate) state: State,
    pub(crate) tries: i64,
    pub(crate) base: i64,
    pub(crate) time: i64,
    pub(crate) log: String,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum State {
    #[default]
    Waiting,
    Done,
    Failed,
}

impl State {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Done => "done",
            Self::Failed => "failed",
        }
    }
}

impl Store {
    pub(crate) async fn open(url: &str, queue: &JobQueue<Step>) -> anyhow::Result<Self> {
        let is_server = url.starts_with("postgres");
        let mut link = connect(url.to_owned()).await?;
        let mut change = link.begin().await?;
        if is_server {
            // Two programs that begin at once would both make the tables, and one of them would fail.
            query("SELECT 1 FROM pg_advisory_xact_lock(7880)").execute(&mut *change).await?;
        }
        for table in TABLES.split_terminator(";\n") {
            query(AssertSqlSafe(say(table, is_server))).execute(&mut *change).await?;
        }
        change.commit().await?;
        let url = url.to_owned();
        let make = move || connect(url.clone());
        let readers = Pool::new(READERS, make, async |it| Some(it), |_| true);
        Ok(Self { queue: queue.clone(), readers, is_server, works: true.into() })
    }

    /// If this fails, it may have been written or not.
    pub(crate) async fn write(&self, statement: &'static str, row: Value) -> Result<()> {
        let written = self.queue.write(statement, row).await;
        let worked = self.works.swap(written.is_ok(), Relaxed);
        if let Err(error) = &written
            && worked
        {
            eprintln!("the store cannot be written: {error}");
        }
        written
    }

    pub(crate) async fn write_all(&self, statement: &'static str, rows: Vec<Value>) -> Result<()> {
        try_join_all(rows.into_iter().map(|row| self.write(statement, row))).await.map(drop)
    }

    /// A row comes as a list of these columns.
    pub(crate) async fn read<T: DeserializeOwned>(
        &self,
        columns: &str,
        from: &str,
        values: &[&str],
    ) -> anyhow::Result<Vec<T>> {
        let text = format!("SELECT CAST(LIST({columns}) AS TEXT) FROM {from}");
        let text = say(&text, self.is_server);
        let read = self.readers.run(async |link| {
            let query = query(AssertSqlSafe(text));
            let query = values.iter().fold(query, |query, it| query.bind((*it).to_owned()));
            query.fetch_all(link).await
        });
        let rows = timeout(PATIENCE, read).await.context("the store hangs")??;
        rows.iter().map(|row| Ok(serde_json::from_str(row.try_get(0)?)?)).collect()
    }

    /// Those for which this holds. A list has the beginning of each body.
    pub(crate) async fn find(&self, which: &str, values: &[&str]) -> anyhow::Result<Vec<Delivery>> {
        let body = if which.contains("LIMIT") { "substr(body, 1, 1000)" } else { "body" };
        let columns =
            format!("number, id, receiver, topic, line, {body}, state, tries, base, time, log");
        self.read(&columns, &format!("deliveries WHERE {which}"), values).await
    }
}

fn say(text: &str, is_server: bool) -> String {
    WORDS.iter().fold(text.to_owned(), |text, (word, postgres, sqlite)| {
        text.replace(word, if is_server { postgres } else { sqlite })
    })
}

async fn connect(url: String) -> Result<AnyConnection, Error> {
    let mut link = AnyConnection::connect(&url).await?;
    if url.starts_with("postgres") {
        query("SET statement_timeout = 5000").execute(&mut link).await?; // then we have given up, too
    }
    Ok(link)
}
