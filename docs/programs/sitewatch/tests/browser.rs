//! Looks at the page in Chromium, behind nginx as it comes, while a site goes down and comes back.
//!
//! `SITEWATCH_PICTURE=status.png` keeps a picture, which is the one in the README.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use axum::http::StatusCode;
use axum::{Router, routing::get};
use serde_json::json;
use sqlx::{Connection as _, Executor as _};
use test_support::Process;
use test_support::browser::fantoccini::Locator;
use test_support::browser::{check_page, wait_for_element, wait_for_heading};
use tokio::net::TcpListener;

/// 90 days of two sites, with an hour here and there in which they were down.
async fn fill(folder: &Path) {
    sqlx::any::install_default_drivers();
    let url = format!("sqlite:{}?mode=rwc", folder.join("sitewatch.db").display());
    let mut history = sqlx::AnyConnection::connect(&url).await.unwrap();
    let fill = "CREATE TABLE hours (site TEXT NOT NULL, hour BIGINT NOT NULL, watched BIGINT NOT NULL,
         down BIGINT NOT NULL, PRIMARY KEY (site, hour));
         WITH RECURSIVE ago(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM ago WHERE n < 2140)
         INSERT INTO hours SELECT site, unixepoch() / 3600 - n, 3600000, 600000 * (n % often = 99) * (n % 7)
         FROM ago, (SELECT 'Shop' AS site, 311 AS often UNION ALL SELECT 'Mail', 830)";
    history.execute(fill).await.unwrap();
}

/// Sends everything on to this port, and has one of its own.
fn nginx(folder: &Path, page: &str) -> (Process, u16) {
    let port = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    let here = folder.display();
    let config = format!(
        "daemon off; master_process off; pid {here}/pid; error_log stderr; events {{}}
         http {{ access_log off; client_body_temp_path {here}/1; proxy_temp_path {here}/2; fastcgi_temp_path {here}/3;
         uwsgi_temp_path {here}/4; scgi_temp_path {here}/5;
         server {{ listen 127.0.0.1:{port}; location / {{ proxy_pass http://127.0.0.1:{page}; }} }} }}"
    );
    let file = folder.join("nginx.conf");
    fs::write(&file, config).unwrap();
    let nginx = Command::new("nginx").arg("-c").arg(file).spawn().unwrap();
    while std::net::TcpStream::connect(("127.0.0.1", port)).is_err() {
        std::thread::park_timeout(Duration::from_millis(20));
    }
    (Process(nginx), port)
}

#[tokio::test]
async fn a_site_goes_down_and_comes_back_before_the_readers_eyes() {
    let up = Arc::new(AtomicBool::new(true));
    let is_up = Arc::clone(&up);
    let shop = get(move || async move {
        if is_up.load(SeqCst) { (StatusCode::OK, "Welcome") } else { (StatusCode::BAD_GATEWAY, "") }
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let here = listener.local_addr().unwrap();
    tokio::spawn(async { axum::serve(listener, Router::new().fallback(shop)).await });
    let folder = tempfile::tempdir().unwrap();
    let mut sites = "listen = '127.0.0.1:0'\n".to_owned();
    let long = "accounts_and_subscriptions_of_the_european_shops".to_owned();
    fill(folder.path()).await;
    for (name, url) in [
        ("Shop", format!("http://{here}/shop")),
        ("Mail", format!("tcp://{here}")),
        (&long, format!("tcp://{here}/{long}")),
    ] {
        sites += &format!("[[site]]\nname = '{name}'\nurl = '{url}'\nevery = 0.1\n");
    }
    fs::write(folder.path().join("sites.toml"), sites).unwrap();
    let mut program = Command::new(env!("CARGO_BIN_EXE_sitewatch"));
    let (_program, page) = Process::spawn_server(program.arg("sites.toml").current_dir(&folder));
    let (_nginx, page) = nginx(folder.path(), &page);

    check_page(async |client, _| {
        client.goto(&format!("http://127.0.0.1:{page}/")).await.unwrap();
        // A browser has six connections to a server.
        for _ in 0..6 {
            let tab = client.new_window(true).await.unwrap();
            client.switch_to_window(tab.handle).await.unwrap();
            client.goto(&format!("http://127.0.0.1:{page}/")).await.unwrap();
        }
        wait_for_heading(client, "All sites are up").await;
        // In one step, as each change puts a new element there.
        let click = "document.querySelector('#s0 summary').click()";
        client.execute(click, vec![]).await.unwrap();
        // Whoever looks closer gets a new picture with each check.
        let drawn = wait_for_element(client, Locator::Css("#s0 img[src*='?']")).await;
        let drawn = drawn.attr("src").await.unwrap().unwrap();
        wait_for_element(client, Locator::Css(&format!("#s0 img:not([src='{drawn}'])"))).await;
        up.store(false, SeqCst);
        wait_for_heading(client, "Shop is down").await;
        up.store(true, SeqCst);
        wait_for_heading(client, "All sites are up").await;
        let is_open = "return document.querySelector('#s0 figure').checkVisibility()";
        let is_open = client.execute(is_open, vec![]).await.unwrap();
        assert_eq!(is_open, json!(true), "what was open is closed");
        if let Some(picture) = std::env::var_os("SITEWATCH_PICTURE") {
            fs::write(picture, client.screenshot().await.unwrap()).unwrap();
        }
    })
    .await;
}
