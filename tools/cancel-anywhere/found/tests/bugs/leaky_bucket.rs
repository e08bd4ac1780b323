//! leaky-bucket 1.1.2: after a cancelled `acquire`, the other waiters hang until a new caller comes.
//!
//! One waiter, the "core", runs the timer for all. When it has its tokens, it wakes another waiter
//! to take over. If that one is dropped before its next poll, its state is still `Waiting`, and its
//! destructor wakes a successor only in the state `Core`. It should also do so whenever there is no
//! core. The crate's documentation explicitly allows cancellation by dropping.
//!
//! The tests assert that the bug is still there: `checker` finds it with cancel-anywhere, and
//! `plain_tokio` reproduces it without.

use std::sync::Arc;

use cancel_anywhere::Checker;
use cancel_anywhere_found::{MS, compete};
use leaky_bucket::RateLimiter;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::assert_found;

fn limiter() -> RateLimiter {
    RateLimiter::builder().initial(0).refill(1).interval(100 * MS).build()
}

#[test]
fn checker() {
    let result = Checker::new().run(async || {
        compete(limiter(), async |limiter| limiter.acquire_one().await).await;
    });
    assert_found(result, "hangs here");
}

enum ThirdCaller {
    KeepsWaiting,
    IsCancelled,
}

/// The first caller gets its token, and may then cancel the third, which it has just woken.
async fn second_caller_gets_a_token(third: ThirdCaller) -> bool {
    let limiter = Arc::new(limiter());
    let (stop, stopped) = oneshot::channel();

    let first = Arc::clone(&limiter).acquire_owned(1);
    tokio::spawn(async move {
        first.await;
        stop.send(third)
    });
    let second = tokio::spawn(Arc::clone(&limiter).acquire_owned(1));
    tokio::spawn(async move {
        tokio::select! {
            biased;
            Ok(ThirdCaller::IsCancelled) = stopped => {}
            () = limiter.acquire_one() => {}
        }
    });

    timeout(3000 * MS, second).await.is_ok()
}

#[tokio::test]
async fn plain_tokio() {
    assert!(second_caller_gets_a_token(ThirdCaller::KeepsWaiting).await);
    assert!(!second_caller_gets_a_token(ThirdCaller::IsCancelled).await);
}
