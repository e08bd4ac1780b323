//! Accepting messages over HTTP, and delivering them in order and with signatures.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures_util::future::join_all;
use hmac::{Hmac, KeyInit as _, Mac as _};
use reqwest::Method;
use sha2::Sha256;
use tokio::sync::{mpsc, oneshot};
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::harness::{Api, CLIENT, Hook, Program, Request, Store, TIMEOUT, on_each_store, streams};

/// The key in the example of Standard Webhooks.
const KEY: &str = "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

#[test]
fn the_reference_signature_matches_the_example_of_standard_webhooks() {
    let example = sign("msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", r#"{"test": 2432232314}"#);
    assert_eq!(example, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_webhook_is_signed_with_each_key() {
    let mut hook = Hook::working().await;
    let keys = format!("keys = ['whsec_{KEY}', 'whsec_hunter2hunter2hunter2hunter2hunt']");
    let store = Store::sqlite();
    let program = Program::start(&store, &hook.receiver("shop", &keys));
    program.api.send("order", "7", &[]).await;

    let request = hook.next().await;
    let signatures: Vec<_> = request.header("webhook-signature").split(' ').collect();
    let expected = sign(request.header("webhook-id"), request.header("webhook-timestamp"), "7");
    assert_eq!(signatures.len(), 2);
    assert_eq!(signatures[0], expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn ordered_messages_arrive_in_order_although_each_fails_once() {
    on_each_store(async |store| {
        let mut hook = Hook::failing_once().await;
        let program = Program::start(store, &hook.receiver("shop", "retry_delays = [0.05]"));
        // `courier-line` is the former name of the header `ordering-key`.
        for number in 0..10 {
            program.api.send("order", &format!("[0, {number}]"), &[("ordering-key", "Anna")]).await;
            program.api.send("order", &format!("[1, {number}]"), &[("courier-line", "Ben")]).await;
        }
        let streams = streams(&hook.distinct(20).await);
        assert!(streams.values().all(|numbers| numbers.is_sorted()), "{streams:?}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn send_now_works_for_ordered_messages_and_keeps_the_order() {
    on_each_store(async |store| {
        let mut hook = Hook::failing_once().await;
        let program = Program::start(store, &hook.receiver("shop", "retry_delays = [3600]"));
        store.fill("courier_outbox (topic, body, ordering_key)", "'order', n, 'Anna'", 2).await;
        let wait_for_failures = async |count: u32| {
            let metric = r#"courier_attempts_total{receiver="shop",result="waiting"}"#;
            program.api.wait_for("metrics", &format!("{metric} {count}")).await;
        };

        // The second message waits behind the first, so its button sends the first.
        wait_for_failures(1).await;
        program.api.press("resend/2").await;
        assert_eq!(hook.next().await.body, "1");

        // Now it is the oldest one, and has failed once itself.
        wait_for_failures(2).await;
        program.api.press("resend/2").await;
        assert_eq!(hook.next().await.body, "2");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn send_now_during_the_last_attempt_restarts_the_schedule() {
    on_each_store(async |store| {
        // Each request hangs until the test drops its guard, and then fails.
        let (arrived, mut guards) = mpsc::channel(1);
        let respond = move |_: &Request| {
            let (guard, released) = oneshot::channel::<()>();
            drop(arrived.try_send(guard));
            let _ = block_in_place(|| released.blocking_recv());
            500
        };
        let hook = Hook::new(respond).await;
        let program = Program::start(store, &hook.receiver("shop", "retry_delays = [0.1]"));
        program.api.send("order", "1", &[]).await;

        let first_attempt = timeout(TIMEOUT, guards.recv()).await.unwrap();
        drop(first_attempt);
        let second_attempt = timeout(TIMEOUT, guards.recv()).await.unwrap();
        program.api.press("resend/1").await;
        // Without the channel, later requests fail at once.
        drop(guards);
        drop(second_attempt);

        // The second attempt counts as the first of the new schedule, so there is a third.
        let metric = r#"courier_attempts_total{receiver="shop",result="#;
        let metrics = program.api.wait_for("metrics", &format!(r#"{metric}"failed"}} 1"#)).await;
        assert!(metrics.contains(&format!(r#"{metric}"waiting"}} 2"#)), "{metrics}");
        assert_eq!(store.count("courier_deliveries WHERE attempts = 3").await, 1);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_attempt_is_shown_and_failed_messages_can_be_resent() {
    on_each_store(async |store| {
        let (mut hook, switch) = Hook::with_switch(500).await;
        let settings = "retry_delays = [0.1]\nkeys = ['whsec_hunter2hunter2hunter2hunter2hunt']";
        let mut program = Program::start(store, &hook.receiver("shop", settings));

        // The duplicate is discarded, so there are two messages that fail twice each.
        for number in ["1", "2", "2"] {
            program.api.send("order", number, &[("idempotency-key", number)]).await;
        }
        let page = program.api.wait_for("?failed", "2 messages failed").await;
        assert_eq!(page.matches("500 Internal Server Error").count(), 4, "{page}");

        // One is resent by its own button, and the other with all failures of the last hour.
        switch.set(200);
        program.api.press("resend/1").await;
        assert_eq!(hook.next().await.body, "1");
        program.api.wait_for("", "1 message failed").await;
        program.api.press("resend-failed/1").await;
        assert_eq!(hook.next().await.body, "2");

        // The key, the token and the receiver's URL all contain the secret `hunter2`.
        let page = program.api.wait_for("", "All messages have arrived").await;
        for output in [page, program.api.get("metrics").await, program.log()] {
            assert!(!output.contains("hunter2"), "{output}");
        }

        program.process.signal("TERM");
        assert!(program.process.exit_status().success());
        assert!(hook.delivered.is_empty(), "a message arrived twice");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_different_bodies_with_one_idempotency_key_exactly_one_is_accepted() {
    on_each_store(async |store| {
        let mut hook = Hook::working().await;
        let program = Program::start(store, &hook.receiver("shop", ""));
        let key = [("idempotency-key", "7")];
        let bodies = ["0", "1", "2", "3"];
        let mut statuses =
            join_all(bodies.map(|body| program.api.try_send("order", body, &key))).await;

        let winner = hook.next().await.body;
        // Each body is its own index in `statuses`.
        let status_of_winner = statuses.remove(winner.parse().unwrap());
        assert_eq!(status_of_winner, 202);
        assert_eq!(statuses, [409; 3]);

        // Repeating the winner is not a conflict.
        program.api.send("order", &winner, &key).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unauthorized_and_invalid_requests_are_rejected() {
    let store = Store::sqlite();
    let program =
        Program::start(&store, &Hook::working().await.receiver("shop", "topics = ['order']"));

    assert_only_the_health_check_is_public(&program.api).await;
    assert_other_sites_cannot_send(&program.api).await;
    assert_invalid_messages_are_rejected(&program.api).await;
}

async fn assert_only_the_health_check_is_public(api: &Api) {
    assert_eq!(CLIENT.get(api.url("health")).send().await.unwrap().status(), 200);
    for path in ["", "events", "metrics", "?failed"] {
        assert_eq!(CLIENT.get(api.url(path)).send().await.unwrap().status(), 401);
    }
    for path in ["send/order", "resend/1", "resend-failed/0"] {
        let request = CLIENT.post(api.url(path)).bearer_auth("guess").body("1");
        assert_eq!(request.send().await.unwrap().status(), 401);
    }
}

async fn assert_other_sites_cannot_send(api: &Api) {
    assert_eq!(api.try_send("order", "1", &[("origin", "https://evil.example")]).await, 403);
    assert_eq!(api.try_send("order", "1", &[("sec-fetch-site", "cross-site")]).await, 403);
    assert_eq!(api.try_send("order", "1", &[("sec-fetch-site", "same-origin")]).await, 202);
}

async fn assert_invalid_messages_are_rejected(api: &Api) {
    assert_eq!(api.try_send("order", "{", &[]).await, 400);
    assert_eq!(api.try_send("order", "1", &[("ordering-key", "")]).await, 400);
    assert_eq!(api.try_send("ordre", "1", &[]).await, 404);

    let too_large = format!("\"{}\"", "x".repeat(300_000));
    assert_eq!(api.try_send("order", &too_large, &[]).await, 413);

    let latin1 = api.request(Method::POST, "send/order").body(&b"\"caf\xe9\""[..]);
    assert_eq!(latin1.send().await.unwrap().status(), 400);
}

/// Computes a signature as Standard Webhooks specifies it, independently of the program.
fn sign(id: &str, timestamp: &str, body: &str) -> String {
    let mac = Hmac::<Sha256>::new_from_slice(&BASE64_STANDARD.decode(KEY).unwrap()).unwrap();
    let mac = mac.chain_update(format!("{id}.{timestamp}.{body}")).finalize();
    format!("v1,{}", BASE64_STANDARD.encode(mac.into_bytes()))
}
