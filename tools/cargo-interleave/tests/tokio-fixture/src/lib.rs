//! Tests on tokio's runtime, on which `tests/command.rs` runs `cargo interleave test`.
//!
//! The command must find a failing schedule for the tests in `fails`, although they nearly always
//! pass under `cargo test`, and none for those in `passes`. `command.rs` selects the tests by name,
//! counts them, and quotes some of their lines.

#![cfg(test)]

mod framing;
mod hangs;
mod sockets;

use std::sync::Arc;
use std::task::{Context, Waker};
use std::time::Duration;

use tokio::sync::{Mutex, mpsc, oneshot};
use tokio::task::{self, JoinSet};
use tokio::time::{self, Instant};

/// Has a race condition: it releases the lock between checking the balance and emptying it.
async fn withdraw_carelessly(balance: Arc<Mutex<u32>>) -> bool {
    let is_covered = *balance.lock().await >= 100;
    if is_covered {
        *balance.lock().await = 0;
    }
    is_covered
}

/// Empties the account if it holds 100, and returns whether it did.
async fn withdraw(balance: Arc<Mutex<u32>>) -> bool {
    let mut balance = balance.lock().await;
    let is_covered = *balance >= 100;
    if is_covered {
        *balance = 0;
    }
    is_covered
}

/// Withdraws the whole balance from two tasks, of which exactly one must succeed.
async fn withdraw_twice<F>(withdraw: fn(Arc<Mutex<u32>>) -> F)
where
    F: Future<Output = bool> + Send + 'static,
{
    let balance = Arc::new(Mutex::new(100));
    let first = tokio::spawn(withdraw(Arc::clone(&balance)));
    let second = tokio::spawn(withdraw(balance));
    assert_ne!(first.await.unwrap(), second.await.unwrap(), "the money is paid out twice");
}

/// Has a race without an await, so it passes on one thread and fails with `--multi-thread`.
#[tokio::test]
async fn a_race_that_needs_threads() {
    withdraw_twice(|balance| async move {
        let is_covered = balance.try_lock().is_ok_and(|balance| *balance >= 100);
        _ = balance.try_lock().map(|mut balance| *balance = 0);
        is_covered
    })
    .await;
}

/// These pass, but their calls cannot run in parallel.
mod never_parallel {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn on_one_worker() {
        _ = tokio::join!(tokio::spawn(async {}), tokio::spawn(async {}));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn one_after_the_other() {
        tokio::spawn(async {}).await.unwrap();
        tokio::spawn(async {}).await.unwrap();
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn in_one_join() {
        let balance = Arc::new(Mutex::new(100));
        tokio::join!(withdraw(Arc::clone(&balance)), withdraw(balance));
    }
}

mod fails {
    use super::*;

    #[tokio::test]
    async fn across_an_await() {
        withdraw_twice(withdraw_carelessly).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn between_two_locks() {
        withdraw_twice(withdraw_carelessly).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn with_locks_in_opposite_orders() {
        async fn lock_both(first: Arc<Mutex<()>>, second: Arc<Mutex<()>>) {
            let _first = first.lock().await;
            let _second = second.lock().await;
        }

        let left = Arc::new(Mutex::new(()));
        let right = Arc::new(Mutex::new(()));
        let other = tokio::spawn(lock_both(Arc::clone(&left), Arc::clone(&right)));
        lock_both(right, left).await;
        other.await.unwrap();
    }

    /// The task can be preempted after it has sent its message and before it ends.
    #[tokio::test(flavor = "multi_thread")]
    async fn if_a_task_is_assumed_to_have_finished() {
        let (sender, receiver) = oneshot::channel();
        let task = tokio::spawn(async { sender.send(()) });
        receiver.await.unwrap();
        assert!(task.is_finished());
    }
}

/// Always fails. The report must blame the test's own panic, not the one that tokio has caught.
#[tokio::test(flavor = "multi_thread")]
async fn a_panic_in_a_task_and_then_in_the_test() {
    tokio::spawn(async { panic!("on purpose") }).await.unwrap();
}

/// One of these two passes under the default schedule, so only a search makes both fail.
mod select_order {
    async fn winner() -> u32 {
        tokio::select! {
            () = async {} => 1,
            () = async {} => 2,
        }
    }

    #[tokio::test]
    async fn first_wins() {
        assert_eq!(winner().await, 1);
    }

    #[tokio::test]
    async fn second_wins() {
        assert_eq!(winner().await, 2);
    }
}

mod passes {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn under_one_lock() {
        withdraw_twice(withdraw).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn with_a_timeout_that_is_long_enough() {
        let (sender, mut receiver) = mpsc::channel(1);
        tokio::spawn(async move {
            time::sleep(Duration::from_secs(60)).await;
            sender.send(task::spawn_blocking(|| 7).await.unwrap()).await
        });
        assert_eq!(time::timeout(Duration::from_secs(61), receiver.recv()).await, Ok(Some(7)));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn with_tasks_that_panic_or_never_end() {
        let mut tasks = JoinSet::new();
        tasks.spawn(std::future::pending::<()>());
        tasks.spawn(async { panic!("on purpose") });
        assert!(tasks.join_next().await.unwrap().unwrap_err().is_panic());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn with_a_loop_that_yields() {
        let task = tokio::spawn(async {});
        while !task.is_finished() {
            task::yield_now().await;
        }
    }

    /// Ends only if `select!` eventually polls its second branch first.
    #[tokio::test]
    async fn if_select_is_fair() {
        loop {
            tokio::select! {
                () = async {} => {}
                () = async {} => break,
            }
        }
    }

    /// On the single-threaded runtime, a new task runs exactly when the test yields.
    #[tokio::test]
    async fn by_the_task_order_of_current_thread() {
        let task = tokio::spawn(async {});
        assert!(!task.is_finished());
        task::yield_now().await;
        assert!(task.is_finished());
    }

    /// However often the task is made to yield, it has finished when the test continues.
    #[tokio::test(start_paused = true)]
    async fn if_the_test_lets_a_task_catch_up() {
        let task = tokio::spawn(withdraw_carelessly(Arc::new(Mutex::new(100))));
        task::yield_now().await;
        assert!(task.is_finished());

        let task = tokio::spawn(withdraw_carelessly(Arc::new(Mutex::new(100))));
        time::sleep(Duration::from_millis(1)).await;
        assert!(task.is_finished());
    }

    #[tokio::test]
    async fn if_the_test_lets_a_local_task_catch_up() {
        let test = async {
            let task = task::spawn_local(withdraw(Arc::new(Mutex::new(100))));
            task::yield_now().await;
            assert!(task.is_finished());
        };
        task::LocalSet::new().run_until(test).await;
    }

    #[tokio::test]
    async fn where_tokio_never_yields() {
        let (sender, mut receiver) = mpsc::channel(1);
        let send = async {
            tokio::select! {
                biased;
                _ = sender.send(()) => {}
                () = async {} => panic!("the channel is full"),
            }
        };
        task::unconstrained(send).await;

        let expired = time::timeout(Duration::from_secs(1), receiver.recv());
        time::sleep(Duration::from_secs(2)).await;
        assert_eq!(expired.await, Ok(Some(())));
    }

    #[tokio::test]
    async fn if_a_future_is_polled_by_hand() {
        let mut future = Box::pin(withdraw(Arc::new(Mutex::new(100))));
        assert!(future.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready());
    }

    #[tokio::test]
    async fn with_paused_time() {
        time::pause();
        let start = Instant::now();
        time::advance(Duration::from_secs(5)).await;
        assert_eq!(start.elapsed(), Duration::from_secs(5));
    }
}

/// The checker cannot simulate Unix sockets, so the command skips this test.
#[tokio::test]
async fn skipped_for_a_socket() {
    tokio::net::UnixStream::pair().unwrap();
}

/// No run of these ends within the budget, so the command must not say that they pass.
mod next_to_a_heartbeat {
    use super::*;

    async fn heartbeat() {
        loop {
            time::sleep(Duration::from_millis(100)).await;
        }
    }

    #[tokio::test]
    async fn it_hangs() {
        tokio::spawn(heartbeat());
        std::future::pending::<()>().await;
    }

    #[tokio::test(start_paused = true)]
    async fn it_panics_after_a_day() {
        tokio::spawn(heartbeat());
        time::sleep(Duration::from_secs(86_400)).await;
        panic!("a day has passed");
    }
}

/// Like `#[traced_test]`, the second attribute adds code that must run inside the checker.
#[test]
#[tokio::main(flavor = "current_thread")]
async fn with_another_attribute() {
    withdraw_twice(withdraw).await;
}
