//! For tests: what a page looks like in Chromium, on a phone and on a desk.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::fs::MetadataExt as _;
use std::panic::{AssertUnwindSafe, resume_unwind};
use std::process::{Child, Command, Stdio};
use std::thread::spawn;
use std::time::Duration;

use fantoccini::elements::Element;
use fantoccini::{Client, ClientBuilder, Locator};
use futures_util::FutureExt as _;
use hyper_util::client::legacy::connect::HttpConnector;
use serde_json::json;
use tokio::time::timeout;

/// Elements whose end is beyond that of the screen.
const TOO_WIDE: &str = "
    const wide = (it) => it.getBoundingClientRect().right > document.documentElement.clientWidth + 1;
    return [...document.querySelectorAll('body *')].filter(wide).map((it) => it.outerHTML.slice(0, 90));
";

/// A process that does not outlive this value.
#[derive(Debug)]
pub struct Guard(pub Child);

impl Drop for Guard {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Starts a program, and returns the port that it prints after these words.
pub fn start(command: &mut Command, words: &str) -> (Guard, String) {
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let guard = Guard(child);
    let port = lines.find_map(|line| Some(line.split_once(words)?.1.to_owned()));
    spawn(|| lines.for_each(drop)); // or the program could print no more
    (guard, port.unwrap().trim_end_matches(['/', '.']).to_owned())
}

/// Does this in a window for each width. At its end nothing may be wider than that.
pub async fn look(read: impl AsyncFn(&Client, u32)) {
    windows(760, async |client, width| {
        read(client, width).await;
        assert_eq!(client.execute("return innerWidth", vec![]).await.unwrap(), json!(width));
        let wide = client.execute(TOO_WIDE, vec![]).await.unwrap();
        assert_eq!(wide, json!([]), "these are cut at {width}");
    })
    .await;
}

/// Does this in a window for each width, so high.
pub async fn windows(height: u32, read: impl AsyncFn(&Client, u32)) {
    let (_driver, driver) =
        start(Command::new("chromedriver").arg("--port=0"), "successfully on port ");
    for width in [390, 1280] {
        let client = open(&driver, width, height).await;
        let read = AssertUnwindSafe(read(&client, width)).catch_unwind();
        let read = timeout(Duration::from_mins(10), read).await;
        client.close().await.unwrap(); // before the driver, which would leave the window behind
        read.expect("the page does not change").unwrap_or_else(|panic| resume_unwind(panic));
    }
}

/// A window, so wide and high, of a driver that has [started](start).
pub async fn open(driver: &str, width: u32, height: u32) -> Client {
    let profile = format!("--user-data-dir={}", tempfile::tempdir().unwrap().path().display());
    let mut flags =
        vec!["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", &profile];
    flags.extend([
        "--disable-background-networking",
        "--disable-component-update",
        "--disable-sync",
    ]);
    // Chromium does not start as root with it.
    flags.extend((fs::metadata("/proc/self").unwrap().uid() == 0).then_some("--no-sandbox"));
    let metrics =
        json!({ "width": width, "height": height, "pixelRatio": 1, "touch": width < 600 });
    let options = json!({ "args": flags, "mobileEmulation": { "deviceMetrics": metrics } });
    let mut wishes = serde_json::Map::new();
    wishes.insert("goog:chromeOptions".to_owned(), options);
    let mut builder = ClientBuilder::new(HttpConnector::new());
    builder.capabilities(wishes).connect(&format!("http://127.0.0.1:{driver}")).await.unwrap()
}

/// Waits until the page has this, by itself.
pub async fn finds(client: &Client, what: Locator<'_>) -> Element {
    let wait = client.wait().at_most(Duration::from_mins(1));
    wait.for_element(what).await.unwrap_or_else(|_| panic!("{what:?} never came"))
}

/// Waits until the page begins with these words.
pub async fn sees(client: &Client, words: &str) {
    finds(client, Locator::XPath(&format!("//h1[text()='{words}']"))).await;
}
