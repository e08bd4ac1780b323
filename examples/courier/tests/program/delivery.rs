//! Retries, order, duplicates, overload and shutdown.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use parking_lot::Mutex;
use reqwest::Method;
use sqlx::any::install_default_drivers;
use sqlx::{AnyConnection, Connection as _, Executor as _};
use tokio::task::JoinSet;

use crate::harness::{ALL_ARRIVED, Hook, NO_RESPONSE, Program, Store, on_each_store};

#[tokio::test(flavor = "multi_thread")]
async fn a_message_that_is_retried_is_not_overtaken_by_one_with_the_same_key() {
    on_each_store(async |store| {
        let (hook, switch) = Hook::with_switch(500).await;
        let program = Program::start(store, &hook.receiver("shop", "retry_delay = 0.1"));
        for body in ["1", "2", "3"] {
            program.api.send("shop", body, &[("ordering-key", "Anna")]).await;
        }
        hook.wait_for_requests(3).await;
        assert!(hook.requests().iter().all(|request| request.body == "1"));

        switch.store(200, SeqCst);
        assert_eq!(hook.wait_for_bodies(3).await, ["1", "2", "3"]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_messages_do_not_delay_good_ones_and_can_be_resent() {
    on_each_store(async |store| {
        let seen = Mutex::new(BTreeSet::new());
        let hook = Hook::new(move |body| {
            let is_first_attempt = seen.lock().insert(body.to_owned());
            if is_first_attempt && body != "0" { 500 } else { 200 }
        })
        .await;
        let settings = "workers = 1\nmax_attempts = 1\ncooldown = 3600";
        let program = Program::start(store, &hook.receiver("shop", settings));
        for number in (0..=10).rev() {
            program.api.send("shop", &number.to_string(), &[]).await;
        }
        assert_eq!(hook.wait_for_bodies(1).await, ["0"]);
        program.api.wait_for("10 messages failed").await;

        program.api.request(Method::POST, "resend/shop").send().await.unwrap();
        hook.wait_for_bodies(11).await;
        program.api.wait_for(ALL_ARRIVED).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_request_is_one_message_but_another_body_is_not_dropped() {
    on_each_store(async |store| {
        let hook = Hook::new(|_| 200).await;
        let program = Program::start(store, &hook.receiver("shop", ""));
        let headers = [("idempotency-key", "7"), ("ordering-key", "Anna")];
        for body in ["1", "1", "2"] {
            program.api.send("shop", body, &headers).await;
        }
        assert_eq!(hook.wait_for_bodies(2).await, ["1", "2"]);
        assert_eq!(hook.requests().len(), 2);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_differ_only_in_their_ordering_key_are_two_messages() {
    let hook = Hook::new(|_| 200).await;
    let store = Store::sqlite();
    let program = Program::start(&store, &hook.receiver("shop", ""));
    for key in ["Anna", "Ben"] {
        program.api.send("shop", "1", &[("idempotency-key", "7"), ("ordering-key", key)]).await;
        hook.wait_for_requests(1).await;
    }
    // This one comes after Ben's first message, if that was stored.
    program.api.send("shop", "2", &[("ordering-key", "Ben")]).await;
    hook.wait_for_requests(2).await;
    assert_eq!(hook.requests()[1].body, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sender_that_hangs_up_keeps_its_permit_until_the_message_is_stored() {
    let hook = Hook::new(|_| 200).await;
    let store = Store::sqlite();
    let program = Program::start(&store, &hook.receiver("shop", ""));
    install_default_drivers();
    let url = format!("sqlite:{}/shop.db", store.queues().display());
    let mut lock = AnyConnection::connect(&url).await.unwrap();
    lock.execute("PRAGMA busy_timeout = 120000; BEGIN IMMEDIATE").await.unwrap();

    let send = |body, seconds| {
        let request = program.api.request(Method::POST, "send/shop");
        request.body(body).timeout(Duration::from_secs(seconds)).send()
    };
    // On a slow machine, some senders hang up before their messages have been read.
    for seconds in 1..=6 {
        let senders: JoinSet<_> = (0..120).map(|_| send("1", seconds)).collect();
        senders.join_all().await;
        // Invalid JSON needs a permit but no database, so it waits only if all permits are taken.
        if send("{", 3).await.is_err_and(|error| error.is_timeout()) {
            return;
        }
    }
    panic!("permits are free, although the queue still holds the bodies");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_queue_refuses_messages_for_its_own_receiver_only() {
    let busy = Hook::new(|_| 429).await;
    let good = Hook::new(|_| 200).await;
    let store = Store::sqlite();
    let receivers = busy.receiver("busy", "capacity = 3") + &good.receiver("good", "capacity = 3");
    let program = Program::start(&store, &receivers);
    program.api.send("busy", "1", &[]).await;
    program.api.wait_for("busy has asked for a pause").await;
    program.api.send("busy", "2", &[]).await;
    program.api.send("busy", "3", &[]).await;
    program.api.wait_for("busy has a full queue").await;

    assert_eq!(program.api.try_send("busy", "4", &[]).await, 429);
    program.api.send("good", "5", &[]).await;
    good.wait_for_bodies(1).await;
    assert_eq!(busy.requests().len(), 1, "`Retry-After` was ignored");
}

#[tokio::test(flavor = "multi_thread")]
async fn shutdown_gives_back_a_message_without_using_up_an_attempt() {
    on_each_store(async |store| {
        let (hook, switch) = Hook::with_switch(NO_RESPONSE).await;
        // An expired lease counts as a failure, so the message would become a dead letter.
        let mut program = Program::start(store, &hook.receiver("shop", "max_attempts = 1"));
        program.api.send("shop", "1", &[]).await;
        hook.wait_for_requests(1).await;

        program.stop();
        switch.store(200, SeqCst);
        program.start_again();
        hook.wait_for_bodies(1).await;
    })
    .await;
}
