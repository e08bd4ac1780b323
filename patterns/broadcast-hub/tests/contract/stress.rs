//! Stress tests of the broadcast hub on real threads. Subscribers must see messages in order, must
//! be told exactly how many they missed, and must learn that the hub is gone.
//!
//! Random operations repeat for a tenth of a second. Set `STRESS_SECONDS=180` for a longer run.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{env, hint, thread};

use futures_util::FutureExt;
use futures_util::future::join_all;
use tokio::runtime::Handle;
use tokio::task::{JoinSet, yield_now};
use tokio::time::timeout;

use super::variant::{Hub, Received, Subscriber};

const MESSAGES: u64 = 100;
const SUBSCRIBERS: usize = 3;
const PUBLISHERS: u64 = 2;
const HANG_TIMEOUT: Duration = Duration::from_mins(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn random_operations_keep_the_order_and_count_every_gap() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    // Short rounds, because a lost wakeup only shows once the publishers have stopped.
    while Instant::now() < end {
        timeout(HANG_TIMEOUT, round_with_gaps()).await.expect("a task hangs");
        timeout(HANG_TIMEOUT, round_without_gaps()).await.expect("a task hangs");
    }
}

/// If `drop` compares `Arc::strong_count` with 1, both threads can see 2, and neither closes the hub.
/// The schedule tests cannot find that, because the checker does not switch threads at an `Arc`.
#[tokio::test(start_paused = true)]
async fn two_threads_that_drop_their_clones_in_step_close_every_hub() {
    // Each round starts new threads, because the previous two may have shared one core.
    for _ in 0..30 {
        let hubs: Vec<Hub<u64>> = (0..200).map(|_| Hub::new(1)).collect();
        let subscribers = join_all(hubs.iter().map(Hub::subscribe)).await;

        drop_in_step([hubs.clone(), hubs]);
        for mut subscriber in subscribers {
            let end = timeout(HANG_TIMEOUT, subscriber.recv()).await;
            assert_eq!(end, Ok(None), "both clones are gone, but the hub is still open");
        }
    }
}

/// Drops each list on a thread of its own, and the hubs with the same index at the same moment.
///
/// The threads spin, because a `Barrier` would release them too far apart. That is slow without two
/// free cores, so after a deadline they no longer wait for each other.
fn drop_in_step(lists: [Vec<Hub<u64>>; 2]) {
    let deadline = Instant::now() + Duration::from_millis(20);
    let arrivals = AtomicUsize::new(0);
    let runtime = Handle::current();
    let drop_all = |hubs| {
        let _context = runtime.enter();
        for (step, hub) in (1..).zip(hubs) {
            arrivals.fetch_add(1, SeqCst);
            while arrivals.load(SeqCst) < 2 * step && Instant::now() < deadline {
                hint::spin_loop();
            }
            drop(hub);
        }
    };
    thread::scope(|scope| {
        for hubs in lists {
            scope.spawn(|| drop_all(hubs));
        }
    });
}

/// One publisher overruns a small hub and closes it, while subscribers come and go.
async fn round_with_gaps() {
    let hub = Hub::new(fastrand::usize(1..8));
    let mut tasks = JoinSet::new();
    for _ in 0..SUBSCRIBERS {
        let hub = hub.clone();
        tasks.spawn(async move {
            for _ in 0..10 {
                let subscriber = hub.subscribe().await;
                assert!(hub.subscriber_count() <= SUBSCRIBERS);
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

/// Receives up to `count` messages, and checks that `missed` explains every jump in their numbers.
async fn check_gaps(mut subscriber: Subscriber<u64>, count: usize) {
    let mut previous = None;
    for _ in 0..count {
        let Some(Received { missed, message }) = recv_with_cancellation(&mut subscriber).await
        else {
            assert!(previous.is_none_or(|last| last == MESSAGES - 1), "the last message is lost");
            return;
        };
        if let Some(previous) = previous {
            assert_eq!(message, previous + missed + 1);
        }
        previous = Some(message);
    }
}

/// Two publishers share a hub that is large enough, and that stays open until all is received.
async fn round_without_gaps() {
    let hub = Hub::new(MESSAGES as usize);
    let mut readers = JoinSet::new();
    for _ in 0..SUBSCRIBERS {
        let mut subscriber = hub.subscribe().await;
        readers.spawn(async move {
            let mut received = Vec::new();
            for _ in 0..MESSAGES {
                let next = recv_with_cancellation(&mut subscriber).await.unwrap();
                assert_eq!(next.missed, 0);
                received.push(next.message);
            }
            received
        });
    }

    for publisher in 0..PUBLISHERS {
        let hub = hub.clone();
        tokio::spawn(async move {
            for number in messages_of(publisher) {
                hub.publish(number).await;
            }
        });
    }

    let orders = readers.join_all().await;
    assert!(orders.iter().all(|order| *order == orders[0]), "subscribers saw different orders");
    for publisher in 0..PUBLISHERS {
        let received = orders[0].iter().copied().filter(|number| number % PUBLISHERS == publisher);
        assert!(received.eq(messages_of(publisher)), "a publisher's messages were reordered");
    }
}

/// Publisher 0 sends the even numbers, and publisher 1 the odd ones.
fn messages_of(publisher: u64) -> impl Iterator<Item = u64> {
    (publisher..MESSAGES).step_by(PUBLISHERS as usize)
}

/// Receives a message, sometimes after an attempt that is cancelled.
async fn recv_with_cancellation(subscriber: &mut Subscriber<u64>) -> Option<Received<u64>> {
    let attempt = if fastrand::bool() { subscriber.recv().now_or_never() } else { None };
    match attempt {
        Some(received) => received,
        None => subscriber.recv().await,
    }
}
