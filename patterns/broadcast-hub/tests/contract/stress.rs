//! Random operations on real threads. `STRESS_SECONDS=180` makes the run longer.

use std::env;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::FutureExt;
use tokio::task::{JoinSet, yield_now};
use tokio::time::timeout;

use super::variant::{Hub, Subscriber};

const MESSAGES: u64 = 100;

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_keep_the_order_and_count_every_gap() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    // Short rounds, because a lost wakeup only shows once the publishers have stopped.
    while Instant::now() < end {
        timeout(Duration::from_mins(1), round_with_gaps()).await.expect("a task hangs");
        timeout(Duration::from_mins(1), round_without_gaps()).await.expect("a task hangs");
    }
}

/// One publisher overruns a small hub and closes it, while subscribers come and go.
async fn round_with_gaps() {
    let hub = Arc::new(Hub::new(fastrand::usize(1..8)));
    let mut tasks = JoinSet::new();
    for _ in 0..3 {
        let hub = Arc::clone(&hub);
        tasks.spawn(async move {
            for _ in 0..10 {
                let subscriber = hub.subscribe().await;
                assert!(hub.subscriber_count() <= 3);
                check_gaps(subscriber, fastrand::usize(..20)).await;
            }
        });
    }

    for number in 0..MESSAGES {
        hub.publish(number).await;
        if fastrand::bool() {
            yield_now().await;
        }
    }
    hub.close().await;
    tasks.join_all().await;
    assert_eq!(hub.subscriber_count(), 0);
}

async fn check_gaps(mut subscriber: Subscriber<u64>, count: usize) {
    let mut previous = None;
    for _ in 0..count {
        let Some((missed, number)) = recv_with_cancellation(&mut subscriber).await else {
            assert!(previous.is_none_or(|last| last == MESSAGES - 1), "the last message is lost");
            return;
        };
        if let Some(previous) = previous {
            assert_eq!(number, previous + missed + 1);
        }
        previous = Some(number);
    }
}

/// Two publishers share a hub that is large enough, and that stays open until all is received.
async fn round_without_gaps() {
    let hub = Arc::new(Hub::new(MESSAGES as usize));
    let mut readers = JoinSet::new();
    for _ in 0..3 {
        let mut subscriber = hub.subscribe().await;
        readers.spawn(async move {
            let mut received = Vec::new();
            for _ in 0..MESSAGES {
                let (missed, number) = recv_with_cancellation(&mut subscriber).await.unwrap();
                assert_eq!(missed, 0);
                received.push(number);
            }
            received
        });
    }
    for first in 0..2 {
        let hub = Arc::clone(&hub);
        tokio::spawn(async move {
            for number in (first..MESSAGES).step_by(2) {
                hub.publish(number).await;
            }
        });
    }

    let orders = readers.join_all().await;
    assert!(orders.iter().all(|order| *order == orders[0]));
    for first in 0..2 {
        let from_publisher = orders[0].iter().copied().filter(|number| number % 2 == first);
        assert!(from_publisher.eq((first..MESSAGES).step_by(2)));
    }
}

/// Receives a message, sometimes after an attempt that is cancelled.
async fn recv_with_cancellation(subscriber: &mut Subscriber<u64>) -> Option<(u64, u64)> {
    let attempt = if fastrand::bool() { subscriber.recv().now_or_never() } else { None };
    match attempt {
        Some(received) => received,
        None => subscriber.recv().await,
    }
}
