//! Looks at the page in Chromium.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use axum::Router;
use axum::http::StatusCode;
use test_support::browser::{Locator, check_page, has_browser, wait_for_element, wait_for_heading};
use test_support::{Process, wait_until};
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

/// Starts nginx with its default proxy settings, and returns it with its port.
async fn start_nginx(folder: &Path, upstream_port: &str) -> (Process, u16) {
    let port = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap().port();
    let here = folder.display();
    let config = format!(
        "daemon off; master_process off; pid {here}/pid; error_log stderr; events {{}}
         http {{
             access_log off; client_body_temp_path {here}/1; proxy_temp_path {here}/2;
             fastcgi_temp_path {here}/3; uwsgi_temp_path {here}/4; scgi_temp_path {here}/5;
             server {{
                 listen 127.0.0.1:{port};
                 location / {{ proxy_pass http://127.0.0.1:{upstream_port}; }}
             }}
         }}"
    );
    let file = folder.join("nginx.conf");
    fs::write(&file, config).unwrap();
    let nginx = Process::spawn(Command::new("nginx").arg("-c").arg(file));
    wait_until("nginx listens", async || TcpStream::connect(("127.0.0.1", port)).is_ok()).await;
    (nginx, port)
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
    let (_nginx, port) = start_nginx(folder.path(), &port).await;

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
