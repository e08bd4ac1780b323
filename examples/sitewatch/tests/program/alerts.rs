//! The webhook always ends up knowing the current state.

use serde_json::json;

use crate::harness::Program;
use crate::servers::{FAST, Mode, Server};

fn start(webhook: &Server, shop: &Server) -> Program {
    // The tests count the checks in the history, so it must not fill up.
    Program::start(&[FAST, "keep = 99999\n", &webhook.as_webhook(), &shop.as_site("Shop")].concat())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_webhook_that_hangs_delays_no_check_and_then_gets_only_the_latest_state() {
    let webhook = Server::start(Mode::Hanging);
    let shop = Server::start(Mode::Up);
    let program = start(&webhook, &shop);
    webhook.wait_for_requests(1).await;
    let down = "Shop is down";
    for (mode, heading) in [(Mode::Down, down), (Mode::Up, "All sites are up"), (Mode::Down, down)]
    {
        shop.set(mode);
        program.wait_for("/", heading).await;
    }
    // One more check shows that the recorder has finished with the previous batch.
    program.wait_for_checks(0, program.history(0).await.len() + 1).await;

    webhook.set(Mode::Up);
    webhook.wait_for_alert(&["Shop"]).await;
    program.wait_for_checks(0, program.history(0).await.len() + 10).await;
    let mut alerts = webhook.alerts();
    // The first message has timed out if the machine is very slow.
    alerts.retain(|down| *down != json!([]));
    assert_eq!(alerts, [json!(["Shop"])]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_alert_is_retried_until_the_webhook_accepts_it() {
    let webhook = Server::start(Mode::Down);
    let program = start(&webhook, &Server::start(Mode::Down));
    program.wait_for("/", "Shop is down").await;
    webhook.wait_for_requests(webhook.requests() + 2).await;
    webhook.set(Mode::Up);
    webhook.wait_for_alert(&["Shop"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_that_a_crash_kept_from_the_webhook_is_sent_after_the_restart() {
    let webhook = Server::start(Mode::Up);
    let shop = Server::start(Mode::Down);
    let mut program = start(&webhook, &shop);
    webhook.wait_for_alert(&["Shop"]).await;

    webhook.set(Mode::Down);
    shop.set(Mode::Up);
    program.wait_for("/", "All sites are up").await;
    program.process.kill().await;
    webhook.set(Mode::Up);
    program.restart();
    webhook.wait_for_alert(&[]).await;
}
