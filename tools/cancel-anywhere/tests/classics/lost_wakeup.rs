//! A waiter is cancelled after it was chosen to be woken, so the next waiter is never woken.
//!
//! `Signal` skips a waiter that is already gone, but not one that is dropped between its wakeup and
//! its next poll. `FixedSignal` uses `Notify`, which passes such a wakeup on.
//!
//! `assert_found` requires the check to fail with `TRACE`, at the end of this file. A trace lists
//! the chain of awaits, outermost first, and then what went wrong.

use std::collections::VecDeque;
use std::sync::Mutex;

use cancel_anywhere::{Checker, Coverage, Failure, cancel_anywhere};
use tokio::sync::{Notify, oneshot};
use tokio::task::yield_now;

#[derive(Default)]
struct Signal {
    waiters: Mutex<VecDeque<oneshot::Sender<()>>>,
}

impl Signal {
    async fn wait(&self) {
        let (wake, woken) = oneshot::channel();
        self.waiters.lock().unwrap().push_back(wake);
        woken.await.unwrap();
    }

    fn wake_one(&self) {
        let mut waiters = self.waiters.lock().unwrap();
        while let Some(waiter) = waiters.pop_front() {
            // This fails if the waiter has been cancelled. Then the next one is woken.
            let sent = waiter.send(());
            if sent.is_ok() {
                return;
            }
        }
    }
}

#[derive(Default)]
struct FixedSignal {
    notify: Notify,
}

impl FixedSignal {
    async fn wait(&self) {
        self.notify.notified().await;
    }

    fn wake_one(&self) {
        self.notify.notify_one();
    }
}

/// Two waiters share one wakeup. The first passes it on unless it is cancelled, and the second must
/// finish either way. A lost wakeup shows as a hang.
fn check<S: Default + 'static>(
    wait: impl AsyncFn(&S) + Send + Sync + 'static,
    wake_one: fn(&S),
) -> Result<Coverage, Failure> {
    Checker::new().run(async move || {
        let signal = S::default();
        let first = async {
            let woken = cancel_anywhere(wait(&signal)).await;
            if woken.is_some() {
                wake_one(&signal);
            }
        };
        let second = async {
            wait(&signal).await;
        };
        let producer = async {
            yield_now().await; // Both waiters queue up first.
            wake_one(&signal);
        };
        tokio::join!(biased; first, second, producer);
    })
}

#[test]
fn the_bug_is_found() {
    crate::assert_found(check(Signal::wait, Signal::wake_one), TRACE);
}

#[test]
fn the_fix_passes() {
    check(FixedSignal::wait, FixedSignal::wake_one).unwrap();
}

const TRACE: &str = r"
lost_wakeup.rs:76  tokio::join!(biased; first, second, producer);
lost_wakeup.rs:64  let woken = cancel_anywhere(wait(&signal)).await;
lost_wakeup.rs:25  woken.await.unwrap();
                   ---- cancelled here, just after it was woken ----
lost_wakeup.rs:76  tokio::join!(biased; first, second, producer);
lost_wakeup.rs:70  wait(&signal).await;
lost_wakeup.rs:25  woken.await.unwrap();
                   ---- hangs here ----
";
