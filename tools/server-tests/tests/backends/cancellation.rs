//! Tests the cancel safety of the event log, pub-sub and the rate limiter on real servers.
//!
//! Each test runs once for every point at which the call in `cancel_anywhere` can be dropped, which
//! then returns `None`. `.transpose().unwrap()` accepts that, but not a call that finished with an
//! error. `holds_on_each_backend` repeats all this for every SQL database.

use std::time::Duration;

use cancel_anywhere::cancel_anywhere;
use event_log::database::EventLog;
use pub_sub::redis::PubSub;
use rate_limiter::redis::RateLimiter;
use redis::AsyncConnectionConfig;
use redis::aio::MultiplexedConnection;
use test_support::sql::{holds_on_each_backend, server_checker};
use test_support::{Redis, sleep};

use super::RETRY_DELAY;

const HOUR: Duration = Duration::from_hours(1);
/// The number of messages that a subscriber can fall behind.
const CAPACITY: usize = 10;
/// The number of tokens in a full bucket. It refills by one an hour, so never during a test.
const BURST: u32 = 5;

/// Checks a test on a Redis server of its own, which is emptied before every run.
fn holds_on_redis(test: impl AsyncFn(&str) + Send + Sync + 'static) {
    let Some(server) = Redis::start("cancellation on Redis") else { return };
    let url = server.url();
    server_checker().holds(async move || {
        // Without the cached scripts, the first call of every run has to load its script.
        let mut reset = redis::pipe();
        reset.cmd("FLUSHALL").cmd("SCRIPT").arg("FLUSH");
        reset.exec_async(&mut connect(&url).await).await.unwrap();
        test(&url).await;
    });
}

async fn connect(url: &str) -> MultiplexedConnection {
    let client = redis::Client::open(url).unwrap();
    // The default is half a second, which a busy machine can exceed. The checker notices a hang.
    let config = AsyncConnectionConfig::new().set_response_timeout(None);
    loop {
        match client.get_multiplexed_async_connection_with_config(&config).await {
            Ok(connection) => return connection,
            Err(_still_starting) => sleep(RETRY_DELAY).await,
        }
    }
}

async fn wait_until_all_other_connections_are_closed(url: &str) {
    let mut connection = connect(url).await;
    loop {
        let list = redis::cmd("CLIENT").arg("LIST").query_async::<String>(&mut connection).await;
        let connections = list.unwrap().lines().count();
        if connections == 1 {
            return;
        }
        sleep(RETRY_DELAY).await;
    }
}

#[test]
#[ignore = "slow, so `.ci/nightly cancel` runs it"]
fn a_cancelled_open_leaves_an_event_log_that_can_be_opened() {
    holds_on_each_backend(async |url| {
        cancel_anywhere(EventLog::open(&url)).await.transpose().unwrap();

        let log = EventLog::open(&url).await.unwrap();
        log.append("order 1", 0, &["placed"]).await.unwrap();
    });
}

#[test]
fn a_cancelled_append_writes_all_of_its_events_or_none() {
    holds_on_each_backend(async |url| {
        let log = EventLog::open(&url).await.unwrap();
        cancel_anywhere(log.append("order 1", 0, &["placed", "paid"])).await.transpose().unwrap();

        // This waits for the cancelled transaction to end, and may reuse its connection.
        log.append("order 2", 0, &["placed"]).await.unwrap();

        // Another process sees only what has been committed.
        let other = EventLog::open(&url).await.unwrap();
        let events = other.read_after(0, Duration::ZERO).await.unwrap();
        let bodies: Vec<_> = events.iter().map(|event| event.body.as_str()).collect();
        assert!(bodies == ["placed"] || bodies == ["placed", "paid", "placed"], "{bodies:?}");
    });
}

#[test]
#[ignore = "slow, so `.ci/nightly cancel` runs it"]
fn a_cancelled_read_of_the_event_log_affects_no_later_read() {
    holds_on_each_backend(async |url| {
        let log = EventLog::open(&url).await.unwrap();
        log.append("order 1", 0, &["placed"]).await.unwrap();

        cancel_anywhere(log.read_stream("order 2")).await.transpose().unwrap();
        let events = log.read_stream("order 1").await.unwrap();
        assert_eq!(events.len(), 1);

        // No event follows the first one, so this call also waits for its timeout.
        cancel_anywhere(log.read_after(events[0].position, RETRY_DELAY)).await.transpose().unwrap();
        assert_eq!(log.read_after(0, Duration::ZERO).await.unwrap().len(), 1);
    });
}

#[test]
fn a_cancelled_open_of_a_pub_sub_closes_its_connections() {
    holds_on_redis(async |url| {
        cancel_anywhere(PubSub::<u32>::open(url, "shop", CAPACITY)).await.transpose().unwrap();
        wait_until_all_other_connections_are_closed(url).await;
    });
}

#[test]
fn a_cancelled_publish_delivers_its_message_at_most_once_and_leaves_no_gap() {
    holds_on_redis(async |url| {
        let pub_sub = PubSub::open(url, "shop", CAPACITY).await.unwrap();
        let mut subscriber = pub_sub.subscribe("orders").unwrap();
        let published = cancel_anywhere(pub_sub.publish("orders", 1)).await.transpose().unwrap();
        pub_sub.publish("orders", 2).await.unwrap();

        let mut bodies = Vec::new();
        while bodies.last() != Some(&2) {
            let (missed, message) = subscriber.recv().await.unwrap();
            assert_eq!(missed, 0);
            bodies.push(message.body);
        }
        assert!(bodies == [1, 2] || (bodies == [2] && published.is_none()), "{bodies:?}");
    });
}

#[test]
fn a_cancelled_recv_loses_no_message_from_redis() {
    holds_on_redis(async |url| {
        let pub_sub = PubSub::open(url, "shop", CAPACITY).await.unwrap();
        let mut subscriber = pub_sub.subscribe("orders").unwrap();
        let publisher = pub_sub.clone();
        tokio::spawn(async move { publisher.publish("orders", 7).await.unwrap() });

        let mut received = None;
        while received.is_none() {
            received = cancel_anywhere(subscriber.recv()).await;
        }
        let (missed, message) = received.flatten().unwrap();
        assert_eq!(missed, 0);
        assert_eq!(message.body, 7);
    });
}

#[test]
fn a_cancelled_open_of_a_rate_limiter_changes_nothing() {
    holds_on_redis(async |url| {
        cancel_anywhere(RateLimiter::open(url, "api", 1, HOUR, 1)).await.transpose().unwrap();

        let mut connection = connect(url).await;
        let keys = redis::cmd("DBSIZE").query_async::<u32>(&mut connection).await;
        assert_eq!(keys.unwrap(), 0);
    });
}

/// Cancels a call that asks for `count` tokens, and checks that it took all of them or none.
async fn takes_all_tokens_or_none(url: &str, count: u32, call: impl AsyncFnOnce(&RateLimiter)) {
    let limiter = RateLimiter::open(url, "api", 1, HOUR, BURST).await.unwrap();
    let finished = cancel_anywhere(call(&limiter)).await;

    // Count what is left. `acquire` hangs if the cancelled call still has its place in the queue.
    limiter.acquire().await.unwrap();
    let mut left = 1;
    while limiter.try_acquire().await.is_ok() {
        left += 1;
    }

    let took_all = left == BURST - count;
    let took_none = left == BURST && finished.is_none();
    assert!(took_all || took_none, "{left} tokens were left");
}

#[test]
fn a_cancelled_acquire_takes_all_of_its_tokens_or_none() {
    holds_on_redis(async |url| {
        let call = async |limiter: &RateLimiter| limiter.acquire().await.unwrap();
        takes_all_tokens_or_none(url, 1, call).await;
    });
    holds_on_redis(async |url| {
        let call = async |limiter: &RateLimiter| limiter.acquire_many(3).await.unwrap();
        takes_all_tokens_or_none(url, 3, call).await;
    });
}

#[test]
fn a_cancelled_try_acquire_takes_all_of_its_tokens_or_none() {
    holds_on_redis(async |url| {
        let call = async |limiter: &RateLimiter| limiter.try_acquire().await.unwrap();
        takes_all_tokens_or_none(url, 1, call).await;
    });
    holds_on_redis(async |url| {
        let call = async |limiter: &RateLimiter| limiter.try_acquire_many(3).await.unwrap();
        takes_all_tokens_or_none(url, 3, call).await;
    });
}
