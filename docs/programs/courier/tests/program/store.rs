//! The tables, and a store that is shared, full or behind a pooler.

use test_support::{ClockShift, PgBouncer, Postgres, wait_until};

use crate::harness::{Hook, Program, Store, on_each_store, refusal};

#[tokio::test(flavor = "multi_thread")]
async fn the_tables_of_the_application_are_left_alone() {
    on_each_store(async |store| {
        for table in ["outbox", "deliveries"] {
            store.execute(&format!("CREATE TABLE {table} (id BIGINT)")).await;
        }
        let mut hook = Hook::working().await;
        let program = Program::start(store, &hook.receiver("shop", ""));
        // The page shows only the start of a body, but the receiver must get all of it.
        let body = format!("\"LIMIT {}\"", "x".repeat(5_000));
        program.api.send("order", &body, &[("ordering-key", "LIMIT")]).await;
        assert_eq!(hook.next().await.body, body);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tables_in_another_format_are_refused() {
    on_each_store(async |store| {
        // An old format is recognized by one of its tables.
        store.execute("CREATE TABLE courier_jobs (id BIGINT)").await;
        assert!(refusal(&store.config("")).contains("an older courier"));
        store.execute("DROP TABLE courier_jobs").await;

        // A newer format is noticed by a program that is running, and by one that starts.
        let program = Program::start(store, "");
        store.execute("UPDATE format_versions SET version = 2 WHERE name = 'courier'").await;
        program.api.wait_for("health", "not ready").await;
        assert!(refusal(&store.config("")).contains("format version 2"));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn all_old_messages_are_deleted_at_once_unless_they_are_waiting() {
    on_each_store(async |store| {
        // The first start only creates the tables. The rows get the time 0, so they are all old.
        drop(Program::start(store, ""));
        let table =
            "courier_deliveries (message_id, receiver, state, topic, idempotency_key, body)";
        store.fill(table, "n, 'shop', 'delivered', 'order', n, n", 4_500).await;
        store.fill(table, "n, 'other', 'waiting', 'order', n, n", 1).await;
        store.fill("courier_keys", "n, n, 0", 1_500).await;

        let _program = Program::start(store, "");
        wait_until("at most the waiting row is left", async || {
            store.count("courier_deliveries").await + store.count("courier_keys").await <= 1
        })
        .await;
        assert_eq!(store.count("courier_deliveries WHERE state = 'waiting'").await, 1);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_is_reported_and_the_program_recovers() {
    let mut hook = Hook::working().await;
    let store = Store::sqlite();
    let program = Program::start(&store, &hook.receiver("shop", ""));
    program.set_disk_full(true);
    let (status, _) = tokio::join!(
        program.api.try_send("order", "1", &[]),
        program.api.wait_for("health", "not ready")
    );
    assert_eq!(status, 503);

    program.set_disk_full(false);
    program.api.wait_for("health", "live, ready").await;
    program.api.send("order", "2", &[]).await;
    assert_eq!(hook.next().await.body, "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn setting_the_clock_back_does_not_hold_up_queued_messages() {
    let mut hook = Hook::working().await;
    let clock = ClockShift::new(0);
    let store = Store::sqlite();
    let config = store.config(&hook.receiver("shop", "limit = 50"));
    let program = Program::start_with(&config, &clock.variables());
    store.fill("courier_outbox (topic, body)", "'order', n", 100).await;
    program.api.wait_for("metrics", "courier_outbox_messages 0").await;
    clock.set(-3_600);
    hook.distinct(100).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly courier"]
async fn two_programs_work_behind_pgbouncer_and_leave_no_settings_behind() {
    let postgres = Postgres::start_with(&[], &[]).await;
    let pooler = PgBouncer::start(postgres.port(), 3).await;
    let store = Store::postgres(&pooler.url());
    let mut hook = Hook::working().await;
    let programs = [(); 2].map(|()| Program::start(&store, &hook.receiver("shop", "")));
    for number in 0..100 {
        programs[number % 2].api.send("order", &number.to_string(), &[]).await;
    }

    hook.distinct(100).await;
    assert_eq!(programs[0].log() + &programs[1].log(), "");

    // The pooler may pick any of its connections, so this is checked several times.
    for _ in 0..10 {
        let changed = "pg_settings WHERE name = 'statement_timeout' AND setting <> '0'";
        assert_eq!(store.count(changed).await, 0);
        assert_eq!(store.count("pg_prepared_statements").await, 0);
    }
}
