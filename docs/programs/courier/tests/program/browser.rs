//! Drives the page in Chromium, while messages arrive, fail and are resent.

use test_support::browser::Locator::XPath;
use test_support::browser::{check_page, wait_for_element, wait_for_heading};

use crate::harness::{Hook, Program, Store, TOKEN};

#[tokio::test(flavor = "multi_thread")]
async fn the_page_follows_failures_and_its_buttons_resend_them() {
    let (hook, switch) = Hook::with_switch(500).await;
    let store = Store::sqlite();
    let receiver = hook.receiver("the_shop_for_all_customers_in_europe", "retry_delays = [0.1]");
    let program = Program::start(&store, &receiver);

    check_page(async |client, width| {
        let click =
            async |path: &str| wait_for_element(client, XPath(path)).await.click().await.unwrap();
        // This runs once for each window width, so the width keeps the topics of the runs apart.
        let row = |topic: &str, state: &str| {
            format!("//details[contains(@class, '{state}')][.//b = '{topic}.{width}']")
        };

        switch.set(500);
        let url_with_password = program.api.url("").replace("//", &format!("//:{TOKEN}@"));
        client.goto(&url_with_password).await.unwrap();
        wait_for_element(client, XPath("//h1")).await;

        // Two messages appear without a reload, and each fails twice.
        let long_topic = "accounts_and_subscriptions_of_the_european_shops";
        for topic in ["paid", long_topic] {
            program.api.send(&format!("{topic}.{width}"), "{}", &[]).await;
            let second_failure = row(topic, "failed") + "//li[@class = 'bad'][2]";
            wait_for_element(client, XPath(&second_failure)).await;
        }
        wait_for_heading(client, "2 messages failed").await;

        // One is resent from its own row, which stays open and shows the third attempt.
        switch.set(200);
        click(&(row(long_topic, "failed") + "/summary")).await;
        click(&(row(long_topic, "failed") + "//button")).await;
        let success = row(long_topic, "delivered") + "[@open]//li[3][@class = 'good']";
        wait_for_element(client, XPath(&success)).await;
        wait_for_heading(client, "1 message failed").await;
        wait_for_element(client, XPath("//nav/a[. = 'Waiting 0']")).await;

        // The other is resent from the menu.
        click("//nav//summary").await;
        click("//nav//button[. = 'all']").await;
        wait_for_heading(client, "All messages have arrived").await;
    })
    .await;
}
