//! A slow key or a bad receiver does not delay the others, however long its backlog is.
//!
//! The backlogs would take hours to deliver, so a message that waited behind one would fail the
//! test on any machine.

use std::sync::atomic::Ordering::SeqCst;
use std::time::Instant;

use tokio::task::JoinSet;

use crate::harness::{ALL_ARRIVED, Hook, NO_RESPONSE, Program, Store, on_each_store};

const BACKLOG: usize = 20_000;
/// The default number of workers of a receiver.
const WORKERS: usize = 16;

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_key_does_not_delay_the_other_keys_of_its_receiver() {
    // If keys were hashed into any reasonable number of lanes, some of these would share one.
    const SLOW_KEYS: usize = WORKERS / 2;
    const FAST_KEYS: usize = 200;

    on_each_store(async |store| {
        let hook = Hook::new(|body| if body.contains("old") { NO_RESPONSE } else { 200 }).await;
        let program = Program::start(store, &hook.receiver("shop", "retry_delay = 3600"));
        let slow_key = format!("'customer ' || (n % {SLOW_KEYS})");
        add_backlog(store, "shop", &slow_key, "blocked").await;
        // Pushing a message makes the queue start the oldest one with the same key.
        for customer in 0..SLOW_KEYS {
            let key = format!("customer {customer}");
            program.api.send("shop", r#""old""#, &[("ordering-key", &key)]).await;
        }
        hook.wait_for_requests(SLOW_KEYS).await;

        let mut senders = JoinSet::new();
        for customer in SLOW_KEYS..SLOW_KEYS + FAST_KEYS {
            let api = program.api.clone();
            senders.spawn(async move {
                let key = format!("customer {customer}");
                api.send("shop", &customer.to_string(), &[("ordering-key", &key)]).await;
            });
        }
        senders.join_all().await;

        hook.wait_for_bodies(FAST_KEYS).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_hanging_and_limited_receivers_do_not_delay_another_one() {
    const MESSAGES: usize = 20;

    on_each_store(async |store| {
        let dead = Hook::new(|_| 503).await;
        let hanging = Hook::new(|_| NO_RESPONSE).await;
        let limited = Hook::new(|_| 200).await;
        let good = Hook::new(|_| 200).await;
        let receivers = dead.receiver("dead", "cooldown = 3600")
            + &hanging.receiver("hanging", "")
            + &limited.receiver("limited", "limit = 1")
            + &good.receiver("good", "");
        let start = Instant::now();
        let program = Program::start(store, &receivers);
        for name in ["dead", "hanging", "limited"] {
            add_backlog(store, name, "NULL", "ready").await;
        }
        program.api.wait_for("dead is down").await;
        hanging.wait_for_requests(WORKERS).await;
        limited.wait_for_requests(1).await;

        for number in 1..=MESSAGES {
            program.api.send("good", &number.to_string(), &[]).await;
            good.wait_for_bodies(number).await;
        }

        // It takes `2 * WORKERS + 1` failures, and by then the other workers may have sent again.
        assert!(dead.requests().len() <= 3 * WORKERS, "{} requests", dead.requests().len());
        assert!(limited.requests().len() as u64 <= 1 + start.elapsed().as_secs());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_outage_does_not_use_up_the_attempts_of_the_backlog() {
    const MESSAGES: usize = 40;

    on_each_store(async |store| {
        let (hook, switch) = Hook::with_switch(503).await;
        let settings = "workers = 1\nmax_attempts = 1\ncooldown = 3600";
        let mut program = Program::start(store, &hook.receiver("shop", settings));
        for number in 0..MESSAGES {
            program.api.send("shop", &number.to_string(), &[]).await;
        }
        program.api.wait_for("shop is down").await;
        program.api.wait_for(&format!("{} waiting, 10 failed", MESSAGES - 10)).await;

        // A new process has a closed circuit.
        program.stop();
        switch.store(200, SeqCst);
        program.start_again();
        hook.wait_for_bodies(MESSAGES - 10).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_circuit_closes_when_the_receiver_is_back() {
    let (hook, switch) = Hook::with_switch(503).await;
    let store = Store::sqlite();
    let settings = "retry_delay = 0.01\ncooldown = 0.5";
    let program = Program::start(&store, &hook.receiver("shop", settings));
    for number in 0..30 {
        program.api.send("shop", &number.to_string(), &[]).await;
    }
    program.api.wait_for("shop is down").await;

    switch.store(200, SeqCst);
    hook.wait_for_bodies(30).await;
    program.api.wait_for(ALL_ARRIVED).await;
}

/// Adds many messages with the body `"old"` in one statement. The key is an SQL expression of `n`.
async fn add_backlog(store: &Store, receiver: &str, ordering_key: &str, state: &str) {
    let message = r#"'{"version": "1", "body": "\"old\"", "id": "' || n || '"}'"#;
    let insert = format!(
        "WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {BACKLOG})
        INSERT INTO {{table}} (body, ordering_key, state)
        SELECT {message}, {ordering_key}, '{state}' FROM numbers"
    );
    store.execute(receiver, &insert).await;
}
