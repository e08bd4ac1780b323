//! A receiver that is down, slow or rate-limited does not delay the others.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};

use test_support::sleep;
use tokio::task::JoinSet;
use tokio::time::interval;

use crate::harness::{Hook, Program, Store, on_each_store};

const OUTBOX: &str = "courier_outbox (topic, body)";
const OUTBOX_WITH_KEYS: &str = "courier_outbox (topic, body, ordering_key)";
/// The metric that shows that the program has taken every row out of the outbox.
const OUTBOX_IS_EMPTY: &str = "courier_outbox_messages 0";
/// The number of healthy receivers in the latency measurement. Each has a topic of its own.
const GOOD_RECEIVERS: usize = 1_000;
const MEASURED_MESSAGES: usize = 150;

/// Controls a receiver that fails every request until it recovers.
#[derive(Default)]
struct Outage {
    is_over: AtomicBool,
    failed_requests: AtomicU64,
}

impl Outage {
    fn respond(&self) -> u16 {
        if self.is_over.load(SeqCst) {
            return 200;
        }
        self.failed_requests.fetch_add(1, SeqCst);
        503
    }
}

/// Which receivers a latency measurement has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Receivers {
    OnlyGood,
    GoodAndBad,
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_receiver_gets_few_requests_and_its_backlog_when_it_recovers() {
    on_each_store(async |store| {
        let outage = Arc::new(Outage::default());
        let same_outage = Arc::clone(&outage);
        let mut dead = Hook::new(move |_| same_outage.respond()).await;
        let mut good = Hook::working().await;
        let receivers = dead.receiver("dead", "cooldown = 1\nretry_delays = [0.1, 3600, 3600]")
            + &good.receiver("good", "topics = ['order', 'courier.*']");
        let program = Program::start(store, &receivers);
        let start = Instant::now();
        store.fill(OUTBOX, "'order', n", 60).await;

        // The good receiver gets the 60 messages and one alert.
        let bodies = good.distinct(61).await;
        assert!(bodies.concat().contains("dead is down"));
        program.api.wait_for("", "dead does not answer").await;

        outage.is_over.store(true, SeqCst);
        let requests = outage.failed_requests.load(SeqCst);
        // Up to five rounds of eight concurrent requests open the circuit. Then come the probes.
        assert!(requests < 50 + start.elapsed().as_secs(), "it got {requests} requests");

        dead.distinct(60).await;
        assert!(good.next().await.body.contains("dead is up"));
        program.api.wait_for("", "All messages have arrived").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_ends_the_delays_of_all_ordered_messages() {
    on_each_store(async |store| {
        let (mut hook, switch) = Hook::with_switch(500).await;
        let program = Program::start(store, &hook.receiver("shop", "retry_delays = [86400]"));

        // Six ordering keys have two messages each. The first of each fails, and waits for a day.
        store.fill(OUTBOX_WITH_KEYS, "'order', n, n % 6", 12).await;
        let failures = r#"courier_attempts_total{receiver="shop",result="waiting"} 6"#;
        program.api.wait_for("metrics", failures).await;

        // A thirteenth message gets through, which tells the program that the receiver is back.
        switch.set(200);
        program.api.send("order", "0", &[]).await;
        hook.distinct(13).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_ordering_keys_of_limited_or_slow_receivers_do_not_delay_another_receiver() {
    on_each_store(async |store| {
        let limited = Hook::working().await;
        let slow = Hook::slow(Duration::from_secs(10), |_| 200).await;
        let mut fast = Hook::working().await;
        let receivers = limited.receiver("limited", "topics = ['slow']\nlimit = 1")
            + &slow.receiver("slow", "topics = ['slow']")
            + &fast.receiver("fast", "topics = ['fast']");
        let program = Program::start(store, &receivers);
        store.fill(OUTBOX_WITH_KEYS, "'slow', n, n", 200).await;
        program.api.wait_for("metrics", OUTBOX_IS_EMPTY).await;
        program.api.send("fast", "1", &[]).await;

        // If the workers took these jobs in order, more than half would have to go first.
        fast.next().await;
        assert!(limited.delivered.len() < 100 && slow.delivered.len() < 100);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_page_shows_a_receiver_that_is_down_among_a_thousand() {
    let good = Hook::working().await;
    let mut receivers = Hook::new(|_| 401).await.receiver("zoo", "topics = ['zoo']");
    for number in 0..1_000 {
        receivers += &good.receiver(&format!("shop{number}"), "topics = ['order']");
    }
    let store = Store::sqlite();
    let program = Program::start(&store, &receivers);
    store.fill(OUTBOX, "'zoo', n", 5).await;

    // The page lists 20 of the 1,001 receivers. By its name, `zoo` would be the last.
    let page = program.api.wait_for("", "zoo rejects every message").await;
    assert!(page.contains("<b>zoo</b>") && page.contains("and 981 more"), "{page}");
}

/// The two kinds of run alternate, so that a busy machine affects both alike.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly courier"]
async fn four_bad_receivers_raise_the_p99_of_a_thousand_good_ones_by_at_most_a_fifth() {
    let mut without = Vec::new();
    let mut with = Vec::new();
    for _ in 0..5 {
        without.push(measure_p99(Receivers::OnlyGood).await);
        with.push(measure_p99(Receivers::GoodAndBad).await);
    }
    without.sort_unstable();
    with.sort_unstable();
    println!(
        "COUNT courier: p99 of five runs without the four {without:.1?}, with them {with:.1?}"
    );
    let median = with.len() / 2;
    assert!(with[median] <= without[median].mul_f64(1.2));
}

/// Returns the 99th percentile of the time from sending a message to its arrival.
async fn measure_p99(setup: Receivers) -> Duration {
    let has_bad_receivers = setup == Receivers::GoodAndBad;
    let mut fast = Hook::working().await;
    let mut receivers = String::new();
    for number in 0..GOOD_RECEIVERS {
        receivers += &fast.receiver(&format!("fast{number}"), &format!("topics = ['{number}']"));
    }
    if has_bad_receivers {
        receivers += &start_bad_receivers().await;
    }
    let store = Store::sqlite();
    let program = Program::start(&store, &receivers);
    if has_bad_receivers {
        store.fill(OUTBOX_WITH_KEYS, "'many keys', n, n", 200).await;
        store.fill(OUTBOX_WITH_KEYS, "'one key', n, 'Anna'", 200).await;
        program.api.wait_for("metrics", OUTBOX_IS_EMPTY).await;
    }
    sleep(Duration::from_secs(1)).await;

    let sent_at = send_at_steady_pace(&program).await;
    let mut latencies = Vec::new();
    for _ in 0..MEASURED_MESSAGES {
        let request = fast.next().await;
        let number: usize = request.body.parse().unwrap();
        latencies.push(request.arrived_at - sent_at[number]);
    }
    latencies.sort_unstable();
    latencies[(MEASURED_MESSAGES * 99).div_ceil(100) - 1]
}

/// Starts four receivers that each hold up their messages, and returns their configuration.
async fn start_bad_receivers() -> String {
    let dead = Hook::new(|_| 503).await;
    let slow = Hook::slow(Duration::from_secs(5), |_| 200).await;
    let ordered = Hook::slow(Duration::from_millis(500), |_| 200).await;
    let limited = Hook::working().await;
    [
        dead.receiver("dead", "topics = ['many keys']"),
        slow.receiver("slow", "topics = ['many keys']"),
        limited.receiver("limited", "topics = ['many keys']\nlimit = 1"),
        ordered.receiver("ordered", "topics = ['one key']"),
    ]
    .concat()
}

/// Sends numbered messages to random good receivers, and returns the time at which each was sent.
async fn send_at_steady_pace(program: &Program) -> Vec<Instant> {
    let mut sent_at = Vec::new();
    let mut requests = JoinSet::new();
    // A debug build must keep up with this, or the test would measure the length of a queue.
    let mut pace = interval(Duration::from_millis(60));
    for number in 0..MEASURED_MESSAGES {
        pace.tick().await;
        sent_at.push(Instant::now());
        let api = program.api.clone();
        let topic = fastrand::usize(..GOOD_RECEIVERS).to_string();
        requests.spawn(async move { api.send(&topic, &number.to_string(), &[]).await });
    }
    requests.join_all().await;
    sent_at
}
