//! Tests of a holder that is cut off from the database, or paused.
//!
//! `holder` is not a test. `Process::start` runs it in child processes, which the last test pauses
//! and kills, and whose `report` lines it reads.

use std::env;
use std::time::Duration;

use sqlx::{AnyConnection, Connection as _, query, query_scalar};
use test_support::sql::{Deployment, execute, for_each_backend, pause_between_writes};
use test_support::{ClockShift, Postgres, Process, Proxy, postgres_url, report, sleep};
use tokio::time::timeout;

use super::{SECOND, acquire, is_held, is_lost_within, open};

#[tokio::test]
#[ignore = "run by .ci/nightly sql-recipes"]
async fn a_holder_that_is_cut_off_gives_up_before_another_takes_over() {
    let Some(mut postgres) = Postgres::start("a_holder_that_is_cut_off").await else { return };
    let proxy = Proxy::start(postgres.port()).await;
    let behind_proxy = open(&postgres_url(proxy.port()), 9 * SECOND).await;
    let direct = open(&postgres.url(), 9 * SECOND).await;
    let guard = acquire(&behind_proxy).await;
    let candidate = tokio::spawn(async move { direct.acquire("test").await.unwrap() });

    proxy.hang_connections();
    assert!(!is_lost_within(&guard, 12 * SECOND).await, "the holder should have reconnected");

    postgres.crash_and_restart().await;
    assert!(!is_lost_within(&guard, 12 * SECOND).await, "the database was back in time");

    drop(proxy);
    assert!(is_lost_within(&guard, 10 * SECOND).await);
    assert!(!candidate.is_finished(), "the candidate took over before the holder gave up");

    let successor = timeout(30 * SECOND, candidate).await.unwrap().unwrap();
    assert!(successor.fencing_token() > guard.fencing_token());
}

/// Each leader reads which order is next, and imports it with a write that checks its token. The old
/// leader was paused between those two steps, and finishes before the new one.
#[tokio::test]
async fn an_order_is_imported_twice_unless_the_new_leader_stores_its_token_before_it_reads() {
    const CREATE: &str = "CREATE TABLE shop AS SELECT 0 AS last_order, 0 AS imports, 0 AS token";
    const STORE_TOKEN: &str = "UPDATE shop SET token = $1 WHERE token <= $1";
    const READ: &str = "SELECT last_order + 1 FROM shop";
    const IMPORT: &str =
        "UPDATE shop SET last_order = $2, imports = imports + 1, token = $1 WHERE token <= $1";

    for (is_token_stored_first, expected_imports) in [(false, 2), (true, 1)] {
        let database = Deployment::sqlite();
        let lease = open(&database.url(), 60 * SECOND).await;
        let mut shop = AnyConnection::connect("sqlite::memory:").await.unwrap();
        query(CREATE).execute(&mut shop).await.unwrap();

        let old_leader = acquire(&lease).await;
        let old_token = old_leader.fencing_token();
        let old_order: i64 = query_scalar(READ).fetch_one(&mut shop).await.unwrap();
        old_leader.release().await.unwrap(); // This stands for a lease that expires in the pause.

        let new_leader = acquire(&lease).await;
        let new_token = new_leader.fencing_token();
        if is_token_stored_first {
            query(STORE_TOKEN).bind(new_token).execute(&mut shop).await.unwrap();
        }
        let new_order: i64 = query_scalar(READ).fetch_one(&mut shop).await.unwrap();

        query(IMPORT).bind(old_token).bind(old_order).execute(&mut shop).await.unwrap();
        query(IMPORT).bind(new_token).bind(new_order).execute(&mut shop).await.unwrap();

        let imports_of_order_1 = query_scalar("SELECT imports FROM shop WHERE last_order = 1");
        let imports: i64 = imports_of_order_1.fetch_one(&mut shop).await.unwrap();
        assert_eq!(imports, expected_imports);
    }
}

/// Creates the storage that `holder` writes to. It remembers the highest token that it has seen.
async fn create_fenced_table(url: &str) {
    execute(url, "CREATE TABLE fenced (token BIGINT NOT NULL)").await;
    execute(url, "INSERT INTO fenced VALUES (0)").await;
}

/// Holds the lease and keeps writing. It reports `held TOKEN` after each write. When it has lost
/// the lease, it writes once more and reports `lost TOKEN WAS_ACCEPTED`.
#[tokio::test]
#[ignore = "the test below runs this in separate processes"]
async fn holder() {
    let url = env::var("URL").unwrap();
    let lease = open(&url, 3 * SECOND).await;
    let mut storage = AnyConnection::connect(&url).await.unwrap();

    loop {
        let guard = lease.acquire("test").await.unwrap();
        let token = guard.fencing_token();
        loop {
            let is_lost = !is_held(&guard).await;
            let write = query("UPDATE fenced SET token = $1 WHERE token <= $1").bind(token);
            let result = write.execute(&mut storage).await;
            if is_lost {
                let was_accepted = result.is_ok_and(|result| result.rows_affected() > 0);
                report(&format!("lost {token} {was_accepted}"));
                break;
            }

            report(&format!("held {token}"));
            sleep(Duration::from_millis(100)).await;
        }
    }
}

async fn wait_until_held(holder: &mut Process) -> i64 {
    holder.wait_for("held ").await.parse().unwrap()
}

#[tokio::test]
#[cfg_attr(not(target_os = "linux"), ignore = "shifting the clock of a process needs Linux")]
async fn a_paused_holder_is_replaced_and_fenced_off() {
    for_each_backend("a_paused_holder", async |url| {
        create_fenced_table(&url).await;
        let variables = [("URL", url.as_str())];

        // The first holder's clock is an hour ahead, which must make no difference.
        let clock = ClockShift::new(3_600);
        let mut first =
            Process::start("faults::holder", &[&variables[..], &clock.variables()].concat());
        let first_token = wait_until_held(&mut first).await;

        pause_between_writes(&first, &url).await;
        let mut second = Process::start("faults::holder", &variables);
        let second_token = wait_until_held(&mut second).await;
        assert!(second_token > first_token);

        first.resume();
        let late_write = first.wait_for("lost ").await;
        assert_eq!(late_write, format!("{first_token} false"), "the late write was accepted");

        second.kill().await;
        assert!(wait_until_held(&mut first).await > second_token);
    })
    .await;
}
