//! The history, in SQLite or PostgreSQL, by the same statements.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context as _;
use sqlx::any::{AnyRow, install_default_drivers};
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Row as _, query};

use crate::board::{Check, Incident, SHOWN, Span};
use crate::config::public;

/// It has one connection, and after any fault a new one.
#[derive(Debug)]
pub(crate) struct Store {
    url: String,
    /// For SQLite, unless it is in memory.
    file: Option<String>,
    connection: Option<AnyConnection>,
}

/// What is to be written. Sites are named, so that their order does not matter.
#[derive(Debug, Default)]
pub(crate) struct Rows {
    pub(crate) checks: BTreeMap<(String, i64), Check>,
    /// How long a site was watched, by the hour.
    pub(crate) hours: BTreeMap<(String, i64), Span>,
    pub(crate) incidents: BTreeMap<(String, i64), Incident>,
}

/// What there is of a site.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// In the order in which they came, whatever the clock said.
    pub(crate) checks: Vec<Check>,
    pub(crate) days: BTreeMap<i64, Span>,
    /// The oldest first, and at last the one that has not ended.
    pub(crate) incidents: Vec<Incident>,
}

pub(crate) const HOUR: i64 = 60 * 60_000;

const TABLES: [&str; 3] = [
    // The last so many checks of each site, each in the place of an older one.
    "CREATE TABLE IF NOT EXISTS recent (site TEXT NOT NULL, place BIGINT NOT NULL, number BIGINT NOT NULL,
     at BIGINT NOT NULL, ms BIGINT NOT NULL, problem TEXT, PRIMARY KEY (site, place))",
    "CREATE TABLE IF NOT EXISTS hours (site TEXT NOT NULL, hour BIGINT NOT NULL, watched BIGINT NOT NULL,
     down BIGINT NOT NULL, PRIMARY KEY (site, hour))",
    "CREATE TABLE IF NOT EXISTS incidents (site TEXT NOT NULL, began BIGINT NOT NULL, ended BIGINT,
     problem TEXT NOT NULL, PRIMARY KEY (site, began))",
];

impl Store {
    /// A file for SQLite, or the URL of a PostgreSQL.
    pub(crate) async fn open(name: &str) -> anyhow::Result<Self> {
        install_default_drivers();
        let (url, file) = match name {
            ":memory:" => ("sqlite::memory:".to_owned(), None),
            _ if name.starts_with("postgres") => (name.to_owned(), None),
            _ => (format!("sqlite:{name}?mode=rwc"), Some(name.to_owned())),
        };
        let seen = reqwest::Url::parse(name).map_or(name.to_owned(), |url| public(&url));
        let mut store = Self { url, file, connection: None };
        store.connect().await.with_context(|| format!("cannot open the history in {seen}"))?;
        Ok(store)
    }

    /// Connects if it has to. True if the history has nothing in it: somebody may have deleted the file.
    pub(crate) async fn connect(&mut self) -> sqlx::Result<bool> {
        let is_gone = self.file.as_ref().is_some_and(|file| !Path::new(file).exists());
        if self.connection.is_some() && !is_gone {
            return Ok(false);
        }
        self.connection = None;
        let mut connection = AnyConnection::connect(&self.url).await?;
        let is_server = self.url.starts_with("postgres");
        if is_server {
            // Or it would go on with what we have given up.
            query("SET statement_timeout = 2000").execute(&mut connection).await?;
        } else {
            query("PRAGMA journal_mode = WAL").execute(&mut connection).await?;
        }
        let mut change = connection.begin().await?;
        if is_server {
            // Two programs that begin at once would both make the tables, and one of them would fail.
            query("SELECT 1 FROM pg_advisory_xact_lock(7878)").execute(&mut *change).await?;
        }
        // In SQLite the rows of a site then lie side by side: a year is half as large, and soon read.
        let kind = if is_server { "" } else { "WITHOUT ROWID" };
        for table in TABLES {
            query(AssertSqlSafe(format!("{table} {kind}"))).execute(&mut *change).await?;
        }
        let first = query("SELECT site FROM recent LIMIT 1").fetch_optional(&mut *change).await?;
        change.commit().await?;
        self.connection = Some(connection);
        Ok(first.is_none())
    }

    /// All or nothing. If it fails, or nobody waits for its end, the connection is gone.
    pub(crate) async fn write(&mut self, rows: &Rows) -> sqlx::Result<()> {
        let mut connection = self.connection.take().ok_or(sqlx::Error::PoolClosed)?;
        let mut change = connection.begin().await?;
        for ((site, number), check) in &rows.checks {
            let write = query(
                "INSERT INTO recent VALUES ($1, $2, $3, $4, $5, $6) ON CONFLICT (site, place) DO UPDATE SET
                 number = excluded.number, at = excluded.at, ms = excluded.ms, problem = excluded.problem",
            );
            let write = write.bind(site).bind(number % SHOWN).bind(number).bind(check.at);
            write.bind(check.ms).bind(&check.problem).execute(&mut *change).await?;
        }
        for ((site, hour), span) in &rows.hours {
            let write = query(
                "INSERT INTO hours VALUES ($1, $2, $3, $4) ON CONFLICT (site, hour) DO UPDATE SET
                 watched = hours.watched + excluded.watched, down = hours.down + excluded.down",
            );
            let write = write.bind(site).bind(hour).bind(span.watched).bind(span.down);
            write.execute(&mut *change).await?;
        }
        for ((site, began), incident) in &rows.incidents {
            let write = query(
                "INSERT INTO incidents VALUES ($1, $2, $3, $4)
                 ON CONFLICT (site, began) DO UPDATE SET ended = excluded.ended",
            );
            let write = write.bind(site).bind(began).bind(incident.ended);
            write.bind(&incident.problem).execute(&mut *change).await?;
        }
        change.commit().await?;
        self.connection = Some(connection);
        Ok(())
    }

    /// What the page shows of a site, since that day.
    pub(crate) async fn read(&mut self, site: &str, since: i64) -> sqlx::Result<History> {
        let connection = self.connection.as_mut().ok_or(sqlx::Error::PoolClosed)?;
        let checks =
            query("SELECT number, at, ms, problem FROM recent WHERE site = $1 ORDER BY number");
        let checks = checks.bind(site).fetch_all(&mut *connection).await?;
        let check = |row: &AnyRow| {
            let (number, at, ms) = (row.try_get(0)?, row.try_get(1)?, row.try_get(2)?);
            Ok(Check { number, at, ms, problem: row.try_get(3)? })
        };
        let days = query(
            "SELECT hour / 24, CAST(SUM(watched) AS BIGINT), CAST(SUM(down) AS BIGINT) FROM hours
             WHERE site = $1 AND hour >= $2 GROUP BY hour / 24",
        );
        let days = days.bind(site).bind(since * 24).fetch_all(&mut *connection).await?;
        let day = |row: &AnyRow| {
            Ok((row.try_get(0)?, Span { watched: row.try_get(1)?, down: row.try_get(2)? }))
        };
        let incidents = query(
            "SELECT began, ended, problem FROM incidents WHERE site = $1
             ORDER BY ended IS NULL DESC, began DESC LIMIT 20",
        );
        let incidents = incidents.bind(site).fetch_all(&mut *connection).await?;
        let incident = |row: &AnyRow| {
            let (began, ended) = (row.try_get(0)?, row.try_get(1)?);
            Ok(Incident { began, ended, problem: row.try_get(2)? })
        };
        Ok(History {
            checks: checks.iter().map(check).collect::<sqlx::Result<_>>()?,
            days: days.iter().map(day).collect::<sqlx::Result<_>>()?,
            incidents: incidents.iter().rev().map(incident).collect::<sqlx::Result<_>>()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::DAY;

    /// On SQLite, and on PostgreSQL if there is one, which then wants TLS.
    async fn each(test: impl AsyncFn(&str, String)) {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("sitewatch.db");
        let site = format!("shop {}", fastrand::u64(..));
        test(file.to_str().unwrap(), site.clone()).await;
        match std::env::var("POSTGRES_URL") {
            Ok(url) => test(&format!("{url}?sslmode=require"), site).await,
            Err(_) => eprintln!("SKIP sitewatch_postgres: POSTGRES_URL is not set"),
        }
    }

    #[tokio::test]
    async fn what_was_stored_is_there_again_and_failures_of_long_ago_still_count() {
        each(async |name, site| {
            let mut store = Store::open(name).await.unwrap();
            let mut rows = Rows::default();
            for number in 0..200 {
                let problem = (number % 5 > 0).then(|| "answers 500".to_owned());
                let down = if problem.is_some() { 60_000 } else { 0 };
                let check = Check { number, at: number * 60_000, ms: 7, problem };
                let hour = rows.hours.entry((site.clone(), check.at / HOUR)).or_default();
                hour.add(Span { watched: 60_000, down });
                rows.checks.insert((site.clone(), number), check);
                if number % 50 == 49 {
                    store.write(&rows).await.unwrap(); // an hour comes in parts
                    rows = Rows::default();
                }
            }
            let mut incident = Incident { began: 2, ended: None, problem: "answers 500".into() };
            rows.incidents.insert((site.clone(), 2), incident.clone());
            store.write(&rows).await.unwrap();
            incident.ended = Some(DAY);
            rows.incidents.insert((site.clone(), 2), incident.clone());
            store.write(&rows).await.unwrap();

            let History { checks, days, incidents } =
                Store::open(name).await.unwrap().read(&site, 0).await.unwrap();
            assert!(checks.iter().map(|it| it.number).eq(110..200));
            assert_eq!(days[&0], Span { watched: 200 * 60_000, down: 160 * 60_000 });
            assert_eq!(incidents, [incident]);
        })
        .await;
    }
}
