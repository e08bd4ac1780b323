//! The recipes and examples that use PostgreSQL.

use std::io::Write as _;
use std::process::Stdio;
use std::sync::Arc;
use std::{fs, io, thread};

use event_log::database::EventLog;
use futures_util::future::try_join_all;
use job_queue::database::{JobQueue, Policy, Priority};
use lease::Lease;
use sqlx::AssertSqlSafe;
use test_support::{Partition, PgBouncer, Postgres, Process, postgres_url, wait_until};
use tokio::sync::{Notify, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Duration, timeout};
use two_phase_commit::{Coordinator, log::DiskLog};

use super::{RECOVERY, command, far, near, spawn};
use crate::chaos::SECOND;
use crate::pages::rw_lock::{WRITE, with_lock};

/// This is more than the kernel buffers, so the server blocks while it sends such a value.
const LARGE: &str = "repeat('x', 8000000)";

#[tokio::test]
#[ignore = "run by .ci/nightly partitions"]
async fn a_coordinator_that_is_cut_off_in_a_large_result_loses_its_row_lock() {
    let (server, far_url) = start_server().await;
    server.sql("CREATE TABLE account AS SELECT 0 AS balance").await;

    let (results, last_result) = watch::channel(None);
    let commit_repeatedly = move || {
        let database = Arc::new(two_phase_commit::Postgres::new(1, &far_url, 5 * SECOND).unwrap());
        let folder = tempfile::tempdir().unwrap();
        let log = DiskLog::open(&folder).unwrap();
        let coordinator = Coordinator::open(log, vec![database.clone()]).unwrap();
        let sql = format!("UPDATE account SET balance = balance + 1 RETURNING {LARGE}");
        while !results.is_closed() {
            let result = coordinator.commit([database.operation(|db| Ok(db.batch_execute(&sql)?))]);
            results.send_replace(Some(result.is_ok()));
        }
    };
    let provoke = async || drop(thread::spawn(commit_repeatedly));
    let mut partition = Partition::start_in_large_reply(far(server.port()), provoke).await;

    let free_rows = "SELECT 1 FROM account FOR UPDATE SKIP LOCKED";
    partition.expect(15, "the row is free", async || server.sql(free_rows).await == "1").await;
    partition.expect(25, "`commit` fails", async || *last_result.borrow() == Some(false)).await;
    partition.expect_no_connections(25).await;
    partition.heal().await;
    partition.expect(RECOVERY, "it commits", async || *last_result.borrow() == Some(true)).await;
}

#[tokio::test]
#[ignore = "run by .ci/nightly partitions"]
async fn a_large_job_on_its_way_to_a_worker_that_is_cut_off_goes_to_another() {
    let test = async |is_pooled| {
        let (server, _) = start_server().await;
        let pooler = PgBouncer::start(server.port(), 2).await;
        let address = if is_pooled { near(pooler.port()) } else { far(server.port()) };
        let victim = open_queue(&format!("postgres://root@{address}/postgres")).await;
        let other = open_queue(&server.url()).await;
        tokio::spawn(async move { victim.next().await });

        let push = format!("INSERT INTO mail_jobs (body) VALUES (to_json({LARGE}))");
        let provoke = async || _ = server.sql(&push).await;
        let partition = Partition::start_in_large_reply(address, provoke).await;
        let what = format!("another worker should get the job, with is_pooled = {is_pooled}");
        let _job = timeout(15 * SECOND, other.next()).await.expect(&what).unwrap();
        partition.expect_no_connections(35).await;
    };
    tokio::join!(test(false), test(true));
}

#[tokio::test]
#[ignore = "run by .ci/nightly partitions"]
async fn the_queue_the_log_and_the_lease_leave_no_connection_behind_and_recover() {
    let (server, far_url) = start_server().await;
    let queue = open_queue(&far_url).await;
    let log = EventLog::open(&far_url).await.unwrap();
    let lease = Lease::open(&far_url, "import", 15 * SECOND).await.unwrap();
    let guard = lease.acquire("far").await.unwrap();
    // This makes the log open a second connection, which `open` has not set up.
    tokio::try_join!(log.read_stream("order"), log.read_stream("order")).unwrap();

    let mut partition = Partition::start(&[far(server.port())]).await;
    let append = async || log.append("order", 0, &["placed"]).await;
    timeout(15 * SECOND, append()).await.expect("`append` hangs").unwrap_err();
    partition.expect(20, "the lease is lost", async || guard.run(async {}).await.is_none()).await;
    partition.expect_no_connections(20).await;
    partition.heal().await;

    let recovery = Duration::from_secs(RECOVERY);
    let (pushed, appended, holder) = tokio::join!(
        timeout(recovery, queue.push(Priority::Normal, "hello".to_owned())),
        timeout(recovery, append()),
        timeout(recovery, lease.holder()),
    );
    pushed.expect("`push` hangs").unwrap();
    appended.expect("`append` hangs").unwrap();
    holder.expect("`holder` hangs").unwrap();
}

#[tokio::test]
#[ignore = "run by .ci/nightly partitions"]
async fn a_writer_that_is_cut_off_in_a_large_result_loses_its_advisory_lock() {
    let (server, far_url) = start_server().await;
    server.sql("CREATE TABLE notes (body TEXT)").await;
    let may_start = Notify::new();

    let victim = with_lock(&far_url, WRITE, async |database| {
        may_start.notified().await;
        let sql = format!("INSERT INTO notes VALUES ('far') RETURNING {LARGE}");
        sqlx::raw_sql(AssertSqlSafe(sql)).execute(database).await
    });
    let other = async {
        let provoke = async || may_start.notify_one();
        let partition = Partition::start_in_large_reply(far(server.port()), provoke).await;
        let write = async || with_lock(&server.url(), WRITE, async |_| Ok(())).await.is_ok();
        partition.expect(15, "another writer has the lock", write).await;
    };
    let (result, ()) = tokio::join!(victim, other);
    assert!(result.is_err());
    assert_eq!(server.sql("SELECT * FROM notes").await, "");
}

#[tokio::test]
#[ignore = "run by .ci/nightly partitions"]
async fn etl_retries_and_then_copies_every_order() {
    let (server, far_url) = start_server().await;
    let orders = "SELECT CAST(generate_series(1, 5000) AS BIGINT) AS number, 12.50 AS price";
    server.sql(&format!("CREATE TABLE orders AS {orders}")).await;
    // `etl` sets only `tcp_user_timeout`, and relies on the keepalives that `postgresql.md` advises.
    server.sql(role_settings()).await;

    let line = format!("etl {far_url} {}", server.url());
    let mut etl = None;
    let provoke = async || etl = Some(spawn(&line));
    let mut partition = Partition::start_in_large_reply(far(server.port()), provoke).await;
    let mut etl = etl.unwrap();
    partition.expect(25, "it retries", async || etl.next_line().await.is_some()).await;
    partition.expect_no_connections(30).await;
    partition.heal().await;

    // After a long partition, it has used up its attempts.
    let _rerun = etl.has_exited().then(|| spawn(&line));
    let is_complete = async || server.sql("SELECT count(*) FROM sales").await == "5000";
    partition.expect(RECOVERY, "all orders are copied", is_complete).await;
}

#[tokio::test]
#[ignore = "run by .ci/nightly partitions"]
async fn an_import_that_is_cut_off_fails_and_does_not_block_the_next() {
    let (server, far_url) = start_server().await;
    let (input, mut file) = io::pipe().unwrap();
    let mut import = command(&format!("csv_import /dev/stdin {far_url}"));
    let mut import = Process::spawn(import.stdin(Stdio::from(input)));
    file.write_all(b"region,item,cents\n").unwrap();
    let locks = "SELECT DISTINCT 1 FROM pg_locks WHERE mode = 'AccessExclusiveLock'";
    wait_until("it has created its table", async || server.sql(locks).await == "1").await;

    let partition = Partition::start(&[far(server.port())]).await;
    file.write_all(b"north,lamp,1999\n").unwrap();
    drop(file);
    partition.expect(20, "the table is gone", async || server.sql(locks).await.is_empty()).await;
    partition.expect(40, "the import ends", async || import.has_exited()).await;
    assert!(!import.exit_status().success());
}

#[tokio::test]
#[ignore = "run by .ci/nightly partitions"]
async fn a_server_without_tcp_user_timeout_logs_that_once_per_client() {
    // With this library, setting the option fails as it does on macOS and Windows.
    const SOURCE: &str = "
        #include <netinet/tcp.h>
        #include <sys/syscall.h>
        #include <unistd.h>
        int setsockopt(int file, int level, int name, const void *value, socklen_t size) {
            if (level == SOL_TCP && name == TCP_USER_TIMEOUT) name = -1;
            return syscall(SYS_setsockopt, file, level, name, value, size);
        }";
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().display();
    fs::write(folder.path().join("lack.c"), SOURCE).unwrap();
    let mut compiler = command(&format!("cc -shared -fPIC -o {path}/lack.so {path}/lack.c"));
    assert!(compiler.status().unwrap().success());
    let server = Postgres::start_with(&[], &[("LD_PRELOAD", &format!("{path}/lack.so"))]).await;

    let log = EventLog::open(&server.url()).await.unwrap();
    try_join_all((0..20).map(|_| log.read_stream("order"))).await.unwrap();
    let database = two_phase_commit::Postgres::new(1, &server.url(), 5 * SECOND).unwrap();
    let reconnect = move || {
        let database = Arc::new(database);
        let folder = tempfile::tempdir().unwrap();
        let coordinator =
            Coordinator::open(DiskLog::open(&folder).unwrap(), vec![database.clone()]);
        for _ in 0..20 {
            // An operation that fails closes its connection.
            let fail = database.operation(|db| Ok(db.batch_execute("SELECT 1 / 0")?));
            coordinator.as_ref().unwrap().commit([fail]).unwrap_err();
        }
    };
    spawn_blocking(reconnect).await.unwrap();

    // The coordinator's first two connections are opened at the same time.
    let complaints = server.log().matches("TCP_USER_TIMEOUT").count();
    assert!((2..=3).contains(&complaints), "{}", server.log());
}

/// That setting would disconnect a `pg_dump` whose reader stalls.
#[test]
fn the_settings_for_a_role_leave_out_the_user_timeout() {
    assert!(!role_settings().contains("tcp_user_timeout"));
}

fn role_settings() -> &'static str {
    let page = include_str!("../../../../../../docs/postgresql.md");
    let advice = page.split("```").find(|block| block.starts_with("sql\nALTER ROLE")).unwrap();
    advice.strip_prefix("sql").unwrap()
}

/// Returns a server, and the URL by which clients that will be cut off reach it.
async fn start_server() -> (Postgres, String) {
    let server = Postgres::start_with(&["listen_addresses=127.0.0.1,127.0.0.2"], &[]).await;
    let far_url = postgres_url(server.port()).replace("127.0.0.1", "127.0.0.2");
    (server, far_url)
}

async fn open_queue(url: &str) -> JobQueue<String> {
    let policy = Policy { lease: 30 * SECOND, ..Policy::default() };
    JobQueue::open(url, "mail", policy).await.unwrap()
}
