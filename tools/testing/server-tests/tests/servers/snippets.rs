//! Runs the semaphore and the RW lock of `docs/backends.md` on the server at `POSTGRES_URL`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};

use futures_util::future::try_join_all;
use sqlx::{query, query_scalar};
use test_support::sql::{execute, on_postgres};
use test_support::{sleep, wait_until};
use tokio::sync::Barrier;
use tokio::task::JoinSet;

use crate::chaos::SECOND;
use crate::pages::rw_lock::{READ, WRITE, with_lock};
use crate::pages::semaphore::with_permit;

#[tokio::test]
async fn three_leases_admit_three_of_six_callers_at_a_time() {
    on_postgres("the semaphore", async |url| {
        static RUNNING: AtomicU32 = AtomicU32::new(0);
        static MOST: AtomicU32 = AtomicU32::new(0);
        let work = async || {
            let running = RUNNING.fetch_add(1, SeqCst) + 1;
            MOST.fetch_max(running, SeqCst);
            wait_until("all permits have been in use", async || MOST.load(SeqCst) >= 3).await;
            sleep(SECOND).await;
            RUNNING.fetch_sub(1, SeqCst);
        };
        let mut callers = JoinSet::new();
        for _ in 0..6 {
            let url = url.clone();
            callers.spawn(async move { with_permit(&url, work()).await.unwrap() });
        }
        callers.join_all().await;
        assert_eq!(MOST.load(SeqCst), 3);
    })
    .await;
}

#[tokio::test]
async fn an_advisory_lock_admits_all_readers_or_one_writer() {
    on_postgres("the RW lock", async |url| {
        execute(&url, "CREATE TABLE counter AS SELECT 0 AS count").await;
        let read = || query_scalar::<_, i32>("SELECT count FROM counter");

        // Without the lock, writers would overwrite each other, and a reader would see a change.
        let increment = || {
            with_lock(&url, WRITE, async |database| {
                let count = read().fetch_one(&mut *database).await?;
                sleep(SECOND / 20).await;
                query("UPDATE counter SET count = $1").bind(count + 1).execute(database).await
            })
        };
        let read_twice = || {
            with_lock(&url, READ, async |database| {
                let first = read().fetch_one(&mut *database).await?;
                sleep(SECOND / 5).await;
                assert_eq!(read().fetch_one(database).await?, first);
                Ok(())
            })
        };
        let writers = try_join_all((0..6).map(|_| increment()));
        let readers = try_join_all((0..6).map(|_| read_twice()));
        tokio::try_join!(writers, readers).unwrap();

        let all_inside = Arc::new(Barrier::new(3));
        let mut readers = JoinSet::new();
        for _ in 0..3 {
            let url = url.clone();
            let all_inside = Arc::clone(&all_inside);
            readers.spawn(async move {
                let count = with_lock(&url, READ, async |database| {
                    all_inside.wait().await;
                    read().fetch_one(database).await
                });
                count.await.unwrap()
            });
        }
        assert_eq!(readers.join_all().await, [6; 3]);
    })
    .await;
}
