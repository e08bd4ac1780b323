//! Pools and limits that lose no capacity when a caller is cancelled.
//!
//! `holds` runs a test once for every point at which a marked call can be dropped, and fails if a
//! run panics or hangs. `compete` makes a marked call in three tasks, and then an ordinary one.
//! The capacity is always 1, so a leak makes a caller hang.

use std::convert::Infallible;

use cancel_anywhere::holds;
use cancel_anywhere_found::{compete, hold, work};
use deadpool::managed::{self, Metrics, RecycleResult};
use deadpool::unmanaged;
use tower::{ServiceBuilder, ServiceExt};

/// Makes dummy connections. Creating and recycling one takes a moment, so either can be cancelled.
struct Manager;

impl managed::Manager for Manager {
    type Type = ();
    type Error = Infallible;

    async fn create(&self) -> Result<(), Infallible> {
        work().await;
        Ok(())
    }

    async fn recycle(&self, _: &mut (), _: &Metrics) -> RecycleResult<Infallible> {
        work().await;
        Ok(())
    }
}

#[test]
fn deadpool_managed() {
    holds(async || {
        let pool = managed::Pool::<Manager>::builder(Manager).max_size(1).build().unwrap();
        let pool = compete(pool, async |pool| hold(pool.get().await.unwrap()).await).await;

        let status = pool.status();
        assert_eq!(status.size, 1);
        assert_eq!(status.available, 1);
        assert_eq!(status.waiting, 0);
    });
}

#[test]
fn deadpool_unmanaged() {
    holds(async || {
        let pool = unmanaged::Pool::from([()]);
        let pool = compete(pool, async |pool| hold(pool.get().await.unwrap()).await).await;

        let status = pool.status();
        assert_eq!(status.size, 1);
        assert_eq!(status.available, 1);
        assert_eq!(status.waiting, 0);
    });
}

#[test]
fn tower_buffer_and_concurrency_limit() {
    holds(async || {
        let service = ServiceBuilder::new().buffer(1).concurrency_limit(1).service_fn(|()| async {
            work().await;
            Ok::<_, Infallible>(())
        });
        compete(service, async |service| service.clone().oneshot(()).await.unwrap()).await;
    });
}
