//! Whatever goes wrong is reported: on the page, in the metrics, in the log, and as an alert.

use test_support::wait_until;

use crate::harness::{Hook, Program, Store, on_each_store};

#[tokio::test(flavor = "multi_thread")]
async fn a_receiver_that_rejects_every_message_is_reported() {
    let mut pager = Hook::working().await;
    let mut receivers = pager.receiver("pager", "topics = ['courier.down']");
    for status in [500, 401, 404] {
        let hook = Hook::new(move |_| status).await;
        receivers += &hook.receiver(&format!("shop{status}"), "retry_delays = [3600]");
    }
    let store = Store::sqlite();
    let program = Program::start(&store, &receivers);
    store.fill("courier_outbox (topic, body)", "'order', n", 5).await;

    let alerts = pager.distinct(3).await.concat();
    program.api.wait_for("", "3 receivers are down").await;
    let metrics = program.api.get("metrics").await;
    for name in ["shop500", "shop401", "shop404"] {
        assert!(alerts.contains(&format!("{name} is down")), "{alerts}");
        assert!(metrics.contains(&format!("courier_receiver_up{{receiver=\"{name}\"}} 0")));
        assert!(metrics.contains(&format!("courier_waiting_messages{{receiver=\"{name}\"}} 5")));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_that_has_failed_for_good_is_reported() {
    let mut pager = Hook::working().await;
    let receivers = Hook::new(|_| 410).await.receiver("shop", "topics = ['*']")
        + &pager.receiver("pager", "topics = ['courier.failed']");
    let store = Store::sqlite();
    let program = Program::start(&store, &receivers);
    program.api.send("order", "7", &[]).await;

    let text = "could not be delivered to shop";
    assert!(pager.next().await.body.contains(text));
    // The shop also refuses the alert, which must not raise another.
    program.api.wait_for("metrics", r#"courier_failed_messages{receiver="shop"} 2"#).await;
    wait_until("both are logged", async || program.log().matches(text).count() >= 2).await;
    program.api.wait_for("", "No messages are waiting").await;
    assert!(pager.delivered.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backlog_of_a_renamed_receiver_is_reported_and_can_be_taken_over() {
    on_each_store(async |store| {
        let (mut hook, switch) = Hook::with_switch(500).await;
        let program = Program::start(store, &hook.receiver("old", "retry_delays = [3600]"));
        store.fill("courier_outbox (topic, body, ordering_key)", "'order', n, 'Anna'", 3).await;
        program.api.wait_for("", "500 Internal Server Error").await;
        drop(program);

        switch.set(200);
        let program = Program::start(store, &hook.receiver("new", ""));
        program.api.press("resend/1").await;
        let page = program.api.wait_for("", "set `former_name`").await;
        assert!(page.contains("old is not configured") && page.contains("3 waiting"), "{page}");
        drop(program);

        let program = Program::start(store, &hook.receiver("new", "former_name = 'old'"));
        program.api.send("order", "4", &[("ordering-key", "Anna")]).await;
        assert_eq!(hook.distinct(4).await, ["1", "2", "3", "4"]);
    })
    .await;
}
