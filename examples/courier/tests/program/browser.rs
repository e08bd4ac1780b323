//! Drives the page in Chromium, while messages fail and are resent.

use std::sync::atomic::Ordering::SeqCst;

use test_support::browser::Locator::XPath;
use test_support::browser::{check_page, wait_for_element, wait_for_heading};

use crate::harness::{ALL_ARRIVED, Hook, Program, Store, TOKEN};

#[tokio::test(flavor = "multi_thread")]
async fn the_page_follows_failures_and_its_button_resends_them() {
    const NAME: &str = "the_shop_for_customers_in_europe";

    let (hook, switch) = Hook::with_switch(500).await;
    let store = Store::sqlite();
    let program = Program::start(&store, &hook.receiver(NAME, "max_attempts = 1"));

    check_page(async |client, _width| {
        switch.store(500, SeqCst);
        let url_with_password = program.api.url("").replace("//", &format!("//:{TOKEN}@"));
        client.goto(&url_with_password).await.unwrap();
        wait_for_heading(client, ALL_ARRIVED).await;

        // The failure appears without a reload.
        program.api.send(NAME, "{}", &[("ordering-key", &"long".repeat(30))]).await;
        wait_for_heading(client, "1 message failed").await;
        wait_for_element(client, XPath("//li[1]/b[. = '500 Internal Server Error']")).await;

        switch.store(200, SeqCst);
        wait_for_element(client, XPath("//button")).await.click().await.unwrap();
        wait_for_heading(client, ALL_ARRIVED).await;
        wait_for_element(client, XPath("//li[1]/b[. = '200 OK']")).await;
    })
    .await;
}
