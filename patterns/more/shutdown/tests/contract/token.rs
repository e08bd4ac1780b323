//! Tests of the conversions between `Shutdown` and tokio-util's `CancellationToken`.

use std::time::Duration;

use shutdown::Shutdown;
use tokio::runtime::Handle;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Returns a pair from each of the two conversions.
fn linked_pairs() -> [(Shutdown, CancellationToken); 2] {
    let shutdown = Shutdown::new();
    let token = CancellationToken::new();
    [(shutdown.clone(), shutdown.into()), (token.clone().into(), token)]
}

/// The clock is paused, so this returns when all other tasks are waiting.
async fn let_tasks_run() {
    sleep(Duration::from_secs(1)).await;
}

#[tokio::test(start_paused = true)]
async fn stopping_cancels_the_token() {
    for (shutdown, token) in linked_pairs() {
        let_tasks_run().await;
        assert!(!token.is_cancelled());

        shutdown.stop();
        let_tasks_run().await;
        assert!(token.is_cancelled());
    }
    assert_eq!(Handle::current().metrics().num_alive_tasks(), 0);
}

#[tokio::test(start_paused = true)]
async fn cancelling_the_token_stops_the_shutdown() {
    for (shutdown, token) in linked_pairs() {
        let_tasks_run().await;
        assert!(!shutdown.is_stopping());

        token.cancel();
        let_tasks_run().await;
        assert!(shutdown.is_stopping());
    }
    assert_eq!(Handle::current().metrics().num_alive_tasks(), 0);
}

#[tokio::test]
async fn a_conversion_after_the_stop_is_stopped_at_once() {
    let shutdown = Shutdown::new();
    shutdown.stop();

    let token = CancellationToken::from(shutdown);
    assert!(token.is_cancelled());
    assert!(Shutdown::from(token).is_stopping());
}
