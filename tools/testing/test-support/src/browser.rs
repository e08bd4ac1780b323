//! Drives pages in headless Chromium, at the widths of a phone and of a desktop.

use std::net::TcpStream;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

pub use fantoccini::elements::Element;
pub use fantoccini::{self, Client, Locator};

use fantoccini::ClientBuilder;
use futures_util::FutureExt as _;
use hyper_util::client::legacy::connect::HttpConnector;
use serde_json::json;
use tokio::time::timeout;

use crate::{Process, free_port, wait_until};

/// The sizes of the window, in pixels.
const PHONE_WIDTH: u32 = 390;
const DESKTOP_WIDTH: u32 = 1280;

/// Returns whether `CHROMEDRIVER` names the program that drives Chromium. If not, it reports `test`
/// as skipped.
pub fn has_browser(test: &str) -> bool {
    let is_set = env::var_os("CHROMEDRIVER").is_some();
    if !is_set {
        crate::report_skip(&format!("{test} in a browser: CHROMEDRIVER is not set"));
    }
    is_set
}

/// Runs `test` in a new window of 390 pixels, and then in one of 1280. It receives the width.
///
/// An uncaught error in a script fails the test, whenever and on whichever page it was thrown.
pub async fn at_both_widths(height: u32, test: impl AsyncFn(&Client, u32)) {
    let (_driver, port) = start_driver();
    for width in [PHONE_WIDTH, DESKTOP_WIDTH] {
        let profile = tempfile::tempdir().unwrap();
        let client = open_window(&port, profile.path(), width, height).await;
        let run = AssertUnwindSafe(test(&client, width)).catch_unwind();
        let result = timeout(Duration::from_mins(10), run).await;
        // Killing the driver first would leave Chromium running.
        client.close().await.unwrap();
        assert_no_script_errors(profile.path());
        result.expect("the test hangs").unwrap_or_else(|panic| resume_unwind(panic));
    }
}

/// Starts chromedriver, and returns it with its port.
pub fn start_driver() -> (Process, String) {
    let program = env::var_os("CHROMEDRIVER").expect("the test has called `has_browser`");
    // With port 0, chromedriver picks a port that is free on ::1, and exits if the same port is in
    // use on 127.0.0.1.
    let port_option = format!("--port={}", free_port());
    let mut driver = Process::spawn(Command::new(program).arg(port_option));
    let port = driver.word_after("successfully on port ");
    (driver, port)
}

/// Starts nginx with these settings for all paths, and returns it with its port.
pub async fn start_nginx(folder: &Path, settings: &str) -> (Process, u16) {
    let port = free_port();
    let here = folder.display();
    let config = format!(
        "daemon off; master_process off; pid {here}/pid; error_log stderr; events {{}}
         http {{
             access_log off; client_body_temp_path {here}/1; proxy_temp_path {here}/2;
             fastcgi_temp_path {here}/3; uwsgi_temp_path {here}/4; scgi_temp_path {here}/5;
             server {{
                 listen 127.0.0.1:{port};
                 location / {{ {settings} }}
             }}
         }}"
    );
    let file = folder.join("nginx.conf");
    fs::write(&file, config).unwrap();
    let nginx = Process::spawn(Command::new("nginx").arg("-c").arg(file));
    wait_until("nginx listens", async || TcpStream::connect(("127.0.0.1", port)).is_ok()).await;
    (nginx, port)
}

/// Reads the log in which Chromium records the console of every page.
fn assert_no_script_errors(profile: &Path) {
    let log = fs::read_to_string(profile.join("chrome_debug.log")).unwrap();
    let errors: Vec<_> = log.lines().filter(|line| line.contains("\"Uncaught ")).collect();
    assert!(errors.is_empty(), "scripts failed: {errors:#?}");
}

async fn open_window(driver_port: &str, profile: &Path, width: u32, height: u32) -> Client {
    let profile = format!("--user-data-dir={}", profile.display());
    let mut flags = vec![
        "--headless",
        "--disable-gpu",
        "--disable-quic",
        "--no-first-run",
        "--disable-background-networking",
        "--disable-component-update",
        "--disable-sync",
        "--enable-logging",
        &profile,
    ];
    // Chromium refuses to start its sandbox as root.
    if crate::server::is_root() {
        flags.push("--no-sandbox");
    }
    let has_touch = width == PHONE_WIDTH;
    let metrics = json!({ "width": width, "height": height, "pixelRatio": 1, "touch": has_touch });
    let options = json!({ "args": flags, "mobileEmulation": { "deviceMetrics": metrics } });
    let mut capabilities = serde_json::Map::new();
    capabilities.insert("goog:chromeOptions".to_owned(), options);

    let mut builder = ClientBuilder::new(HttpConnector::new());
    let driver = format!("http://127.0.0.1:{driver_port}");
    builder.capabilities(capabilities).connect(&driver).await.unwrap()
}
