//! The guarantees that hold with every broker. `test_guarantees!` turns them into tests.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use test_support::{chaos_duration, sleep, wait_until};

use crate::harness::{Folder, Source};

/// Long enough for a wrong acknowledgement to reach the broker, or a wrong command to start.
pub(crate) const GRACE: Duration = Duration::from_secs(3);

/// Declares a module of tests. Its second argument creates a source, or `None` to skip the test.
macro_rules! test_guarantees {
    ($module:ident, $source:expr) => {
        mod $module {
            use super::*;
            crate::guarantees::test_guarantees!(@tests $source;
                a_slow_message_delays_only_its_key_and_survives_a_crash,
                a_shutdown_finishes_what_is_running_and_leaves_the_rest,
                a_failure_stops_the_consumer_before_the_next_message_of_its_key,
                the_limits_hold_under_overload,
                messages_without_a_key_do_not_wait_for_each_other,
                chaos_loses_and_reorders_nothing
            );
        }
    };
    (@tests $source:expr; $($name:ident),*) => {$(
        #[tokio::test(flavor = "multi_thread")]
        async fn $name() {
            let Some(source) = $source else { return };
            crate::guarantees::$name(&source).await;
        }
    )*};
}
pub(crate) use test_guarantees;

pub(crate) async fn a_slow_message_delays_only_its_key_and_survives_a_crash(source: &impl Source) {
    let folder = Folder::new();
    folder.set("hold alice 1");
    source.publish_all(&["alice 1", "alice 2", "bob 1", "bob 2"]).await;
    let consumer = folder.start(source, &[]);
    folder.wait_for("start alice 1").await;
    folder.wait_for("done bob 2").await;
    sleep(GRACE).await;
    assert_eq!(folder.count("start alice 2"), 0);

    drop(consumer);
    folder.clear("hold alice 1");
    let _successor = folder.start(source, &[]);
    source.publish("alice 3").await;
    folder.wait_for("done alice 3").await;
    assert_eq!(folder.count("done alice 1"), 1);
    assert_eq!(folder.count("done alice 2"), 1);
}

pub(crate) async fn a_shutdown_finishes_what_is_running_and_leaves_the_rest(source: &impl Source) {
    let folder = Folder::new();
    folder.set("hold alice 1");
    source.publish_all(&["alice 1", "alice 2", "bob 1"]).await;
    let mut consumer = folder.start(source, &[]);
    folder.wait_for("done bob 1").await;

    consumer.process.signal("TERM");
    consumer.wait_for_log("running commands").await;
    folder.clear("hold alice 1");
    assert!(consumer.process.exit_status().success());
    assert_eq!(folder.count("done alice 1"), 1);
    assert_eq!(folder.count("start alice 2"), 0);

    let _successor = folder.start(source, &[]);
    source.publish("alice 3").await;
    folder.wait_for("done alice 3").await;
    assert_eq!(folder.count("done alice 1"), 1, "it was not acknowledged");
    assert_eq!(folder.count("done alice 2"), 1);
}

pub(crate) async fn a_failure_stops_the_consumer_before_the_next_message_of_its_key(
    source: &impl Source,
) {
    let folder = Folder::new();
    folder.set("fail alice 1");
    source.publish_all(&["alice 1", "alice 2", "bob 1"]).await;
    folder.start(source, &[]).assert_fails_with("exit status: 3");
    assert_eq!(folder.count("start alice 2"), 0);

    folder.clear("fail alice 1");
    let _successor = folder.start(source, &[]);
    folder.wait_for("done alice 2").await;
    assert_eq!(folder.count("done alice 1"), 1);
}

pub(crate) async fn the_limits_hold_under_overload(source: &impl Source) {
    let folder = Folder::new();
    for flag in ["hold alice 1", "hold bob 1", "hold carol 1"] {
        folder.set(flag);
    }
    source.publish_all(&["alice 1", "alice 2", "alice 3", "bob 1", "carol 1", "dave 1"]).await;
    let _consumer = folder.start(source, &["--workers", "2", "--capacity", "3"]);
    folder.wait_for("start alice 1").await;
    sleep(GRACE).await;
    assert_eq!(folder.journal(), ["start alice 1"], "alice's messages fill the queue");

    folder.clear("hold alice 1");
    folder.wait_for("start carol 1").await;
    sleep(GRACE).await;
    assert_eq!(folder.count("start dave 1"), 0, "bob and carol occupy both workers");

    folder.clear("hold bob 1");
    folder.wait_for("done dave 1").await;
    folder.wait_for("done alice 3").await;
}

pub(crate) async fn messages_without_a_key_do_not_wait_for_each_other(source: &impl Source) {
    let folder = Folder::new();
    folder.set("hold  1");
    source.publish_all(&[" 1", " 2"]).await;
    let _consumer = folder.start(source, &[]);
    folder.wait_for("done  2").await;
}

/// Two consumers are killed, stopped and replaced at random, while messages keep arriving.
pub(crate) async fn chaos_loses_and_reorders_nothing(source: &impl Source) {
    const KEYS: usize = 8;
    let folder = Folder::new();
    folder.set("slow");
    let mut consumers = vec![folder.start(source, &[]), folder.start(source, &[])];
    let mut published = [0; KEYS];
    let mut kills = 0;

    let end = Instant::now() + chaos_duration(5);
    while Instant::now() < end || kills == 0 {
        // Each round ends in the middle of its work, and the next one adds to what is left.
        let mut markers = Vec::new();
        for _ in 0..24 {
            let key = fastrand::usize(..KEYS);
            published[key] += 1;
            source.publish(&format!("{key} {}", published[key])).await;
            markers.push(format!("start {key} {}", published[key]));
        }
        folder.wait_for(fastrand::choice(&markers).unwrap()).await;

        let victim = consumers.swap_remove(fastrand::usize(..2));
        if fastrand::u8(..4) == 0 {
            victim.process.signal("TERM");
            sleep(Duration::from_millis(fastrand::u64(..300))).await;
        }
        assert!(!victim.log().contains("Error: "), "a consumer stopped by itself");
        drop(victim);
        kills += 1;
        consumers.push(folder.start(source, &[]));
        sleep(Duration::from_millis(500)).await;
    }

    wait_until("every message is done", async || {
        let done = done_in_order(&folder.journal());
        (0..KEYS).all(|key| done.get(&key).copied().unwrap_or(0) == published[key])
    })
    .await;
    let runs = folder.journal().iter().filter(|line| line.starts_with("done")).count();
    println!("{} messages, {runs} finished runs, {kills} kills", published.iter().sum::<u32>());
}

/// Returns the last finished number of each key. Panics if a message started before all earlier
/// ones of its key had finished at least once.
pub(crate) fn done_in_order(journal: &[String]) -> HashMap<usize, u32> {
    let mut done = HashMap::new();
    for line in journal {
        let [event, key, number] = line.split(' ').collect::<Vec<_>>()[..] else { continue };
        let Ok(number) = number.parse::<u32>() else { continue }; // still being written
        let last = done.entry(key.parse().unwrap()).or_insert(0);
        assert!(number <= *last + 1, "{line:?} came when only {last} was done");
        if event == "done" {
            *last = number.max(*last);
        }
    }
    done
}
