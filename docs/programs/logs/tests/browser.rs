//! Uses the page in Chromium, during a flood of lines and a restart of the program.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use test_support::Process;
use test_support::browser::fantoccini::Client;
use test_support::browser::fantoccini::Locator::XPath;
use test_support::browser::{check_page, wait_for_element};

const TOKEN: &str = "hunter2hunter2hunter2";

#[tokio::test]
async fn the_live_page_misses_nothing_and_stands_still_while_it_is_read() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("in")).unwrap();
    let log = File::create(folder.path().join("in/shop.log")).unwrap();
    let write = |lines: &str| (&log).write_all(lines.as_bytes()).unwrap();
    let (running, port) = start_program(folder.path(), "0");
    let running = RefCell::new(Some(running));
    let home = format!("http://:{TOKEN}@127.0.0.1:{port}/");

    check_page(async |client, width| {
        client.goto(&home).await.unwrap();
        write(&format!("begins {width}\n"));
        wait_for_last_line(client, &format!("begins {width}")).await;

        // An opened line stays where it is, however many lines arrive.
        run_script(client, "document.querySelector('details:last-child').open = true").await;
        wait_for_element(client, XPath("//details/nav")).await;
        let top = "return document.querySelector('details[open]').getBoundingClientRect().top";
        let before = run_script(client, top).await;
        write(&orders(400, width));
        let more = wait_for_element(client, XPath("//button[@id = 'more'][not(@hidden)]")).await;
        assert_eq!(run_script(client, top).await, before);
        more.click().await.unwrap();
        wait_for_last_line(client, &format!("order 399 {width}")).await;
        assert_complete_from(client, &format!("begins {width}")).await;

        // Lines that are written while the program is down appear when it is back.
        drop(running.take());
        wait_for_element(client, XPath("//p[@id = 'connection'][contains(., 'No connection')]"))
            .await;
        write(&orders(300, width + 1));
        let (restarted, _) = start_program(folder.path(), &port);
        running.replace(Some(restarted));
        wait_for_last_line(client, &format!("order 299 {}", width + 1)).await;
        assert_complete_from(client, &format!("order 0 {}", width + 1)).await;

        // Search terms are marked, and a field's value links to all lines that have it.
        client.goto(&format!("{home}?q=order+7+{width}")).await.unwrap();
        wait_for_element(client, XPath("//mark[. = '7']")).await;
        run_script(client, "document.querySelector('details:last-child').open = true").await;
        wait_for_element(client, XPath("//dd/a[. = 'warn']")).await.click().await.unwrap();
        wait_for_last_line(client, &format!("order 299 {}", width + 1)).await;
    })
    .await;
}

#[tokio::test]
async fn a_late_line_is_inserted_at_its_time() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("in")).unwrap();
    let (_running, port) = start_program(folder.path(), "0");
    check_page(async |client, width| {
        client.goto(&format!("http://:{TOKEN}@127.0.0.1:{port}/?q={width}")).await.unwrap();
        for millis in [300, 100, 200] {
            let line = format!("2025-12-21T17:57:46.{millis}Z at {millis} of {width}\n");
            fs::write(folder.path().join(format!("in/{millis}x{width}.log")), line).unwrap();
            wait_for_element(client, XPath(&format!("//details[contains(., 'at {millis}')]"))).await;
        }
        let millis = "return [...document.querySelectorAll('small')].map((time) => time.textContent.slice(-3))";
        assert_eq!(run_script(client, millis).await, json!(["100", "200", "300"]));
    })
    .await;
}

/// Starts the program, and returns it with its port. Port 0 stands for any free port.
fn start_program(folder: &Path, port: &str) -> (Process, String) {
    let config = format!("listen = '127.0.0.1:{port}'\ntoken = '{TOKEN}'\nfiles = ['in']");
    fs::write(folder.join("logs.toml"), config).unwrap();
    let mut program = Command::new(env!("CARGO_BIN_EXE_logs"));
    Process::spawn_server(program.arg("logs.toml").current_dir(folder))
}

/// Waits until the last line on the page is this one.
async fn wait_for_last_line(client: &Client, words: &str) {
    wait_for_element(client, XPath(&format!("//details[last()]//span[starts-with(., '{words}')]")))
        .await;
}

async fn run_script(client: &Client, script: &str) -> Value {
    client.execute(script, vec![]).await.unwrap()
}

/// Loads older lines back to `first`, and checks that the page has every line since, in order.
async fn assert_complete_from(client: &Client, first: &str) {
    let clicker = "window.clicker = setInterval(() => document.querySelector('.gap')?.click(), 50)";
    run_script(client, clicker).await;
    wait_for_element(client, XPath(&format!("//details[contains(., '{first}')]"))).await;
    let holes = "clearInterval(window.clicker);
        const numbers = [...document.querySelectorAll('details')].map((row) => Number(row.id.slice(1)));
        return numbers.filter((number, index) => index > 0 && number !== numbers[index - 1] + 1)";
    assert_eq!(run_script(client, holes).await, json!([]));
}

/// Returns `count` JSON lines with the message `order NUMBER ROUND`.
fn orders(count: usize, round: u32) -> String {
    let order = |number| json!({ "level": "warn", "msg": format!("order {number} {round}") });
    (0..count).map(|number| order(number).to_string() + "\n").collect()
}
