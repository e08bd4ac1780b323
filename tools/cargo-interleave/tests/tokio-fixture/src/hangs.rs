//! Tests that always fail. The command must suspect a futurelock only in the module of that name.

use std::pin::pin;
use std::time::Duration;

use tokio::sync::{Mutex, mpsc};
use tokio::time;

const SECOND: Duration = Duration::from_secs(1);

async fn increment(total: &Mutex<u32>) {
    *total.lock().await += 1;
}

async fn add_next(total: &Mutex<u32>, amounts: &mut mpsc::Receiver<u32>) {
    let mut total = total.lock().await;
    *total += amounts.recv().await.unwrap();
}

async fn hold_for_two_seconds(total: &Mutex<u32>) {
    let _total = total.lock().await;
    time::sleep(SECOND * 2).await;
}

mod futurelock {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn first_in_line() {
        let total = Mutex::new(0);
        let guard = total.lock().await;
        let mut first = pin!(increment(&total));
        _ = time::timeout(SECOND, &mut first).await;
        drop(guard);
        increment(&total).await;
    }

    #[tokio::test(start_paused = true)]
    async fn holds_the_lock() {
        let task = tokio::spawn(async {
            let total = Mutex::new(0);
            let (sender, mut amounts) = mpsc::channel(1);
            let mut first = pin!(add_next(&total, &mut amounts));
            _ = time::timeout(SECOND, &mut first).await;
            sender.send(1).await.unwrap();
            increment(&total).await;
        });
        task.await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn ends_in_a_timeout() {
        let total = Mutex::new(0);
        let mut first = pin!(hold_for_two_seconds(&total));
        _ = time::timeout(SECOND, &mut first).await;
        time::timeout(SECOND * 60, increment(&total)).await.unwrap();
    }
}

mod other {
    use super::*;

    async fn lock_twice(total: &Mutex<u32>) {
        let _total = total.lock().await;
        increment(total).await;
    }

    /// The deadline is woken and never polled again, but it holds nothing.
    #[tokio::test(start_paused = true)]
    async fn next_to_a_deadline() {
        let mut deadline = pin!(time::sleep(SECOND * 2));
        _ = time::timeout(SECOND, &mut deadline).await;
        lock_twice(&Mutex::new(0)).await;
    }

    /// The message wakes the task, although the future that waited for it is gone.
    #[tokio::test(start_paused = true)]
    async fn after_a_cancelled_future() {
        let total = Mutex::new(0);
        let (sender, mut amounts) = mpsc::channel(1);
        _ = time::timeout(SECOND, add_next(&total, &mut amounts)).await;
        sender.send(1).await.unwrap();
        lock_twice(&total).await;
    }

    /// A future is left behind, but the task gets what it waits for.
    #[tokio::test(start_paused = true)]
    async fn with_a_wrong_result() {
        let total = Mutex::new(0);
        let mut first = pin!(hold_for_two_seconds(&total));
        _ = time::timeout(SECOND, &mut first).await;
        let answer = tokio::spawn(async {
            time::sleep(SECOND * 5).await;
            41
        });
        assert_eq!(answer.await.unwrap(), 42);
    }
}
