//! Messages that an application inserts into the outbox table.

use crate::harness::{Hook, Program, Store, on_each_store};

/// A few bytes above the limit for a body, which is 1 MiB.
const TOO_MANY_BYTES: usize = (1 << 20) + 9;

#[tokio::test(flavor = "multi_thread")]
async fn a_row_is_delivered_or_shown_as_failed_with_the_reason() {
    on_each_store(async |store| {
        let mut hook = Hook::working().await;
        let program = Program::start(store, &hook.receiver("shop", "topics = ['order']"));
        let large = "1".repeat(TOO_MANY_BYTES);

        // After a valid row come its duplicate, which is discarded, and four rows that must fail: a
        // different body with the same key, an unwanted topic, invalid JSON, and too large a body.
        store
            .execute(&format!(
                "INSERT INTO courier_outbox (topic, idempotency_key, body) VALUES
                ('order', 'a', '1'), ('order', 'a', '1'), ('order', 'a', '2'),
                ('ordre', 'b', '3'), ('order', 'c', 'four'), ('order', 'd', '{large}')"
            ))
            .await;

        assert_eq!(hook.next().await.body, "1");
        let page = program.api.wait_for("", "4 messages failed").await;
        for reason in ["a different body", "no receiver wants", "not JSON", "more than 1048576"] {
            assert!(page.contains(reason), "{reason:?} is not in {page}");
        }
        assert!(hook.delivered.is_empty());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn binary_values_in_sqlite_do_not_block_the_outbox() {
    let mut hook = Hook::working().await;
    let store = Store::sqlite();
    let program = Program::start(&store, &hook.receiver("shop", ""));

    // The topic, the key and the body are each invalid UTF-8 once. The last blob is valid text.
    store
        .execute(
            "INSERT INTO courier_outbox (topic, idempotency_key, body) VALUES
            (x'ff', 'a', '1'), ('order', x'00ff', '2'), ('order', 'c', CAST(x'22e922' AS TEXT)),
            ('order', 'd', CAST('4' AS BLOB))",
        )
        .await;

    assert_eq!(hook.next().await.body, "4");
    program.api.wait_for("", "3 messages failed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_message_that_no_receiver_wanted_can_be_resent_to_a_new_one() {
    let mut hook = Hook::working().await;
    let store = Store::sqlite();
    let program = Program::start(&store, "");
    store.fill("courier_outbox (topic, body)", "'order', 7", 1).await;
    program.api.wait_for("", "1 message failed").await;
    drop(program);

    let program = Program::start(&store, &hook.receiver("shop", ""));
    program.api.press("resend-failed/0").await;
    assert_eq!(hook.next().await.body, "7");
    program.api.wait_for("", "All messages have arrived").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backlog_is_counted_and_delays_only_the_rows_with_its_topic_or_ordering_key() {
    on_each_store(async |store| {
        let mut hook = Hook::working().await;
        let receivers = Hook::working().await.receiver("bulk", "topics = ['flood']\nlimit = 1")
            + &hook.receiver("shop", "topics = ['order.*']");
        // The first start only creates the tables, so that the backlog exists before routing begins.
        drop(Program::start(store, &receivers));

        let flood = "courier_outbox (topic, body)";
        store.fill(flood, "'flood', n", 20_000).await;
        // The topics get their turns in alphabetical order, which is the wrong one for these two.
        store
            .execute(
                "INSERT INTO courier_outbox (topic, body, ordering_key)
                VALUES ('order.placed', '1', 'Anna'), ('order.paid', '2', 'Anna')",
            )
            .await;
        store.fill(flood, "'flood', n", 1_000).await;

        let program = Program::start(store, &receivers);
        assert_eq!(hook.distinct(2).await, ["1", "2"]);
        let backlog = store.count("courier_outbox").await;
        assert!(backlog > 5_000, "the two messages waited for most of the flood");
        program.api.wait_for("", "still in the outbox").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly courier"]
async fn three_hundred_rows_of_250_kb_are_delivered() {
    on_each_store(async |store| {
        let mut hook = Hook::working().await;
        let _program = Program::start(store, &hook.receiver("shop", ""));
        let values = format!("'order', '[' || n || ', \"{}\"]'", "x".repeat(250_000));
        store.fill("courier_outbox (topic, body)", &values, 300).await;
        assert!(hook.distinct(300).await.iter().all(|body| body.len() > 250_000));
    })
    .await;
}
