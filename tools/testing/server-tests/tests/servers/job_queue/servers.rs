//! Tests what the job queue, the event log and the lease need from a database server.
//!
//! All three connect through the crate `sql-connection`, so these are its tests too. They must
//! refuse a server or a table that they cannot use safely, and keep working with few permissions,
//! with TLS, behind a connection pooler and across a failover.

use std::fs;
use std::time::Duration;

use event_log::database::{AppendError, EventLog};
use job_queue::database::JobQueue;
use job_queue::database::Priority::High;
use lease::Lease;
use sqlx::{AnyConnection, Connection as _, Error, Row as _, raw_sql};
use test_support::sql::{execute, for_each_backend, on_postgres};
use test_support::{ClockShift, PgBouncer, Postgres, ReplicatedPostgres, Replication, wait_until};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{POLICY, SECOND, finish_next, is_empty, lease_next, open, query_number};

/// The three recipes, opened on the same database.
struct Recipes {
    queue: JobQueue<u32>,
    log: EventLog,
    lease: Lease,
}

impl Recipes {
    async fn open(url: &str) -> Self {
        Self {
            queue: open(url, POLICY).await,
            log: EventLog::open(url).await.unwrap(),
            lease: Lease::open(url, "report", 20 * SECOND).await.unwrap(),
        }
    }

    /// Checks that each recipe can write and read. It can be called repeatedly.
    async fn use_each(&self) {
        self.queue.push(High, 7).await.unwrap();
        assert_eq!(finish_next(&self.queue).await, 7);

        let events = self.log.read_stream("order").await.unwrap();
        let version = events.last().map_or(0, |event| event.version);
        self.log.append("order", version, &["paid"]).await.unwrap();
        assert!(!self.log.read_after(0, Duration::ZERO).await.unwrap().is_empty());

        let guard = timeout(60 * SECOND, self.lease.acquire("test")).await.unwrap().unwrap();
        drop(guard);
        wait_until("it is released", async || self.lease.holder().await.unwrap().is_none()).await;
    }

    /// Checks that calls to each recipe fail promptly, with an error that mentions `reason`.
    async fn assert_each_fails(&self, reason: &str) {
        let errors = async {
            [
                self.queue.push(High, 7).await.unwrap_err().to_string(),
                self.queue.next().await.unwrap_err().to_string(),
                self.log.append("new", 0, &["placed"]).await.unwrap_err().to_string(),
                self.log.read_after(0, Duration::ZERO).await.unwrap_err().to_string(),
                self.lease.acquire("test").await.unwrap_err().to_string(),
            ]
        };
        let errors = timeout(30 * SECOND, errors).await.expect("the error should not be retried");
        assert!(errors.iter().all(|error| error.contains(reason)), "{errors:#?}");
    }
}

async fn assert_each_refuses_to_open(url: &str, reason: &str) {
    let errors = [
        JobQueue::<u32>::open(url, "test", POLICY).await.unwrap_err().to_string(),
        EventLog::open(url).await.unwrap_err().to_string(),
        Lease::open(url, "report", SECOND).await.unwrap_err().to_string(),
    ];
    assert!(errors.iter().all(|error| error.contains(reason)), "{errors:#?}");
}

#[tokio::test]
async fn an_unknown_format_stops_new_and_running_programs() {
    const COUNT_ROWS: &str = "
        SELECT (SELECT count(*) FROM test_jobs) + (SELECT count(*) FROM events)
            + (SELECT count(*) FROM leases)";

    for_each_backend("an_unknown_format", async |url| {
        let running = Recipes::open(&url).await;
        execute(&url, "UPDATE format_versions SET version = 99").await;

        running.assert_each_fails("format version 99").await;
        assert_each_refuses_to_open(&url, "format version 99").await;

        // Nothing was written, and the version was not set back.
        assert_eq!(query_number(&url, COUNT_ROWS).await, 0);
        assert_eq!(query_number(&url, "SELECT min(version) FROM format_versions").await, 99);
    })
    .await;
}

#[tokio::test]
async fn a_table_without_a_format_version_is_left_untouched() {
    for_each_backend("without_a_format_version", async |url| {
        for table in ["test_jobs", "events", "leases"] {
            execute(&url, &format!("CREATE TABLE {table} (body TEXT)")).await;
        }

        // On PostgreSQL there is no file, so only the refusal is checked.
        let read_file = || url.strip_prefix("sqlite:").map(|path| fs::read(path).unwrap());
        let before = read_file();

        assert_each_refuses_to_open(&url, "no format version").await;
        assert!(read_file() == before, "the file has changed");
    })
    .await;
}

#[tokio::test]
async fn a_role_needs_no_right_to_create_tables_and_is_told_when_it_lacks_another() {
    let Some(postgres) = Postgres::start("a_role_needs_no_right").await else { return };
    Recipes::open(&postgres.url()).await;
    let grant = "
        CREATE ROLE app LOGIN;
        REVOKE CREATE ON SCHEMA public FROM PUBLIC;
        GRANT SELECT ON format_versions TO app;
        GRANT SELECT, INSERT, UPDATE, DELETE ON test_jobs, events, leases TO app;
        GRANT USAGE ON test_jobs_id_seq TO app";
    postgres.sql(grant).await;

    let recipes = Recipes::open(&postgres.url().replace("root@", "app@")).await;
    recipes.use_each().await;

    postgres.sql("REVOKE ALL ON test_jobs, events, leases FROM app").await;
    recipes.assert_each_fails("permission denied").await;
}

#[tokio::test]
async fn a_server_that_would_lose_commits_or_cannot_write_is_refused() {
    on_postgres("unsafe_settings", async |url| {
        let asynchronous = format!("{url}&options[synchronous_commit]=off");
        assert_each_refuses_to_open(&asynchronous, "synchronous_commit = on").await;
        let read_only = format!("{url}&options[default_transaction_read_only]=on");
        assert_each_refuses_to_open(&read_only, "read-only").await;
    })
    .await;
}

#[tokio::test]
async fn competing_appends_conflict_under_serializable_isolation() {
    on_postgres("serializable", async |url| {
        let url = format!("{url}&options[default_transaction_isolation]=serializable");
        let recipes = Recipes::open(&url).await;
        recipes.use_each().await;

        // Four writers expect the same version. The three that lose must get a conflict, and not
        // one of the server's serialization errors.
        for version in 0..20 {
            let mut writers = JoinSet::new();
            for _ in 0..4 {
                let log = recipes.log.clone();
                writers.spawn(async move { log.append("seat", version, &["sold"]).await });
            }
            let results = writers.join_all().await;

            let errors: Vec<_> = results.into_iter().filter_map(Result::err).collect();
            assert_eq!(errors.len(), 3);
            assert!(errors.iter().all(|error| matches!(error, AppendError::Conflict { .. })));
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "run by .ci/nightly sql-recipes"]
async fn a_worker_that_loses_its_job_to_a_jump_of_the_servers_clock_cannot_finish_it() {
    let clock = ClockShift::new(0);
    let postgres = Postgres::start_with(&[], &clock.variables()).await;
    let queue = open(&postgres.url(), POLICY).await;
    queue.push(High, 7).await.unwrap();
    let first = lease_next(&queue).await;

    clock.set(3_600);
    let second = lease_next(&queue).await;
    assert!(!first.done().await.unwrap());
    assert!(second.done().await.unwrap());
}

#[tokio::test]
#[ignore = "needs a server of its own, so `.ci/nightly sql-recipes` runs it"]
async fn a_server_without_fsync_is_refused() {
    let postgres = Postgres::start_with(&["fsync=off"], &[]).await;
    assert_each_refuses_to_open(&postgres.url(), "fsync = on").await;
}

#[tokio::test]
#[ignore = "needs a server of its own, so `.ci/nightly sql-recipes` runs it"]
async fn a_server_that_requires_tls_can_be_used() {
    let mut postgres = Postgres::start_with(&[], &[]).await;
    let authority = postgres.require_tls().await;
    let url = postgres.url();
    assert_each_refuses_to_open(&format!("{url}?sslmode=disable"), "no encryption").await;

    let url = format!("{url}?sslmode=verify-full&sslrootcert={}", authority.display());
    Recipes::open(&url).await.use_each().await;
}

/// A pooler lends the same server connections to other clients, which must not inherit any setting,
/// prepared statement, subscription or lock.
#[tokio::test]
#[ignore = "needs pgbouncer, so `.ci/nightly sql-recipes` runs it"]
async fn nothing_is_left_on_the_connections_of_a_pooler() {
    const SESSION_STATE: &str = "
        SELECT name FROM pg_settings
        WHERE source = 'session' AND name NOT IN ('DateStyle', 'TimeZone', 'client_encoding')
        UNION ALL SELECT statement FROM pg_prepared_statements
        UNION ALL SELECT pg_listening_channels()
        UNION ALL SELECT locktype FROM pg_locks WHERE locktype = 'advisory'";

    let postgres = Postgres::start_with(&[], &[]).await;
    // With one server connection, the check sees all that the recipes did. With three, consecutive
    // transactions get different connections.
    for pool_size in [1, 3] {
        let pooler = PgBouncer::start(postgres.port(), pool_size).await;
        let url = pooler.url();
        let (first, second) = tokio::join!(Recipes::open(&url), Recipes::open(&url));
        for recipes in [&first, &second, &first, &second] {
            recipes.use_each().await;
        }

        let mut other_client = AnyConnection::connect(&url).await.unwrap();
        let rows = raw_sql(SESSION_STATE).fetch_all(&mut other_client).await.unwrap();
        let state: Vec<String> = rows.iter().map(|row| row.get(0)).collect();
        assert!(state.is_empty(), "{state:?}");
    }
}

#[tokio::test]
#[ignore = "needs a standby, so `.ci/nightly sql-recipes` runs it"]
async fn a_failover_to_a_synchronous_standby_loses_nothing() {
    let mut servers = ReplicatedPostgres::start(Replication::Synchronous).await;
    let recipes = Recipes::open(&servers.url()).await;
    recipes.use_each().await;
    recipes.queue.push(High, 1).await.unwrap();
    let job = lease_next(&recipes.queue).await;
    let lease = Lease::open(&servers.url(), "import", 60 * SECOND).await.unwrap();
    let guard = lease.acquire("first").await.unwrap();

    // Until the standby is promoted, a read is refused and `done` keeps retrying.
    servers.kill_primary();
    let error = recipes.log.read_after(0, Duration::ZERO).await.unwrap_err();
    assert!(error.to_string().contains("standby"), "{error}");
    let (done, ()) = tokio::join!(job.done(), servers.promote_standby());

    // The job, the event and the lease have all survived.
    assert!(done.unwrap());
    assert!(is_empty(&recipes.queue).await);
    assert_eq!(recipes.log.read_stream("order").await.unwrap().len(), 1);
    assert_eq!(lease.holder().await.unwrap().unwrap().fencing_token, guard.fencing_token());
    assert_eq!(guard.run(async {}).await, Some(()));
    recipes.use_each().await;
}

#[tokio::test]
#[ignore = "needs a standby, so `.ci/nightly sql-recipes` runs it"]
async fn a_reader_is_told_when_a_failover_has_lost_its_events() {
    let mut servers = ReplicatedPostgres::start(Replication::Asynchronous).await;
    let url = servers.url();
    assert_each_refuses_to_open(&url, "synchronous_standby_names").await;
    // The error names two ways to accept the risk, and the first needs no superuser.
    servers.primary.sql("CREATE ROLE app LOGIN; GRANT CREATE ON SCHEMA public TO app").await;
    let accepted = format!("{url}?options[cookbook.allow_asynchronous_standby]=on");
    Lease::open(&accepted.replace("root@", "app@"), "report", SECOND).await.unwrap();
    execute(&url, "ALTER DATABASE postgres SET cookbook.allow_asynchronous_standby = on").await;

    // The standby gets the first event and misses the next 50, which a reader has already seen.
    let log = EventLog::open(&url).await.unwrap();
    log.append("kept", 0, &["event"]).await.unwrap();
    servers.wait_for_standby().await;
    servers.standby.kill();
    log.append("lost", 0, &["event"; 50]).await.unwrap();
    let seen = log.read_after(0, Duration::ZERO).await.unwrap();

    // After the failover, the reader tries to continue from the last of the lost events.
    servers.fail_over().await;
    log.append("new", 0, &["event"; 50]).await.unwrap();
    let last_seen = &seen[50];
    let result = log.read_after(last_seen.position, Duration::ZERO).await;
    assert!(matches!(result, Err(Error::InvalidArgument(_))), "{result:?}");

    // It can recover by reading from the start.
    let rebuilt = log.read_after(0, Duration::ZERO).await.unwrap();
    assert_eq!(rebuilt.iter().filter(|event| event.stream == "new").count(), 50);
}
