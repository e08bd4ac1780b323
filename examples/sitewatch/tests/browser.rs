//! Looks at the page in Chromium.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use axum::Router;
use axum::http::StatusCode;
use test_support::Process;
use test_support::browser::{
    Locator, check_page, has_browser, start_nginx, wait_for_element, wait_for_heading,
};
use tokio::net::TcpListener;

/// Starts a site that is up as long as the flag is set.
async fn start_site(is_up: Arc<AtomicBool>) -> SocketAddr {
    let status = move || async move {
        if is_up.load(SeqCst) { StatusCode::OK } else { StatusCode::BAD_GATEWAY }
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async { axum::serve(listener, Router::new().fallback(status)).await });
    address
}

/// Returns the program and its port.
fn start_program(folder: &Path, sites: &str) -> (Process, String) {
    let config = format!("listen = '127.0.0.1:0'\nevery = 0.2\ntimeout = 60\n{sites}");
    fs::write(folder.join("sites.toml"), config).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_sitewatch"));
    Process::spawn_server(command.arg("sites.toml").current_dir(folder))
}

#[tokio::test]
async fn a_visitor_behind_nginx_sees_a_site_go_down_and_come_back() {
    if !has_browser("sitewatch") {
        return;
    }
    let is_up = Arc::new(AtomicBool::new(true));
    let site = start_site(Arc::clone(&is_up)).await;
    let other = start_site(Arc::new(AtomicBool::new(true))).await;
    let folder = tempfile::tempdir().unwrap();
    let sites = format!(
        "[[site]]\nname = 'Shop'\nurl = 'http://{site}'
         [[site]]\nname = 'accounts_and_subscriptions_of_the_european_shops'\nurl = 'http://{other}'"
    );
    let (_program, port) = start_program(folder.path(), &sites);
    let default_proxy = format!("proxy_pass http://127.0.0.1:{port};");
    let (_nginx, port) = start_nginx(folder.path(), &default_proxy).await;

    check_page(async |client, width| {
        let url = format!("http://127.0.0.1:{port}/");
        client.goto(&url).await.unwrap();
        // A browser allows six connections to a server, for all its tabs together.
        let more_tabs = if width > 1_000 { 6 } else { 0 };
        for _ in 0..more_tabs {
            let tab = client.new_window(true).await.unwrap();
            client.switch_to_window(tab.handle).await.unwrap();
            client.goto(&url).await.unwrap();
        }
        wait_for_heading(client, "All sites are up").await;

        is_up.store(false, SeqCst);
        wait_for_heading(client, "Shop is down").await;
        is_up.store(true, SeqCst);
        wait_for_heading(client, "All sites are up").await;
        wait_for_element(client, Locator::Css("#s0 .failures:not([d=''])")).await;
    })
    .await;
}
