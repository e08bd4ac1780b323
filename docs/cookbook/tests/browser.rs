//! Reads the book in Chromium: on a phone and on a desk, by day and by night.
//!
//! `COOKBOOK_SHOTS=FOLDER` keeps pictures.

use std::path::PathBuf;
use std::process::Command;
use std::{env, fs};

use anyhow::{Context as _, ensure};
use fantoccini::actions::{InputSource as _, MouseActions, PointerAction, TouchActions};
use fantoccini::{Client, Locator};
use live_page::browser::{Guard, start, windows};

/// The book, and where it is.
fn begin() -> (Guard, String) {
    let mut program = Command::new(env!("CARGO_BIN_EXE_cookbook"));
    let program = program.args(["--port", "0"]).current_dir(env!("CARGO_MANIFEST_DIR"));
    let (book, port) = start(program, "127.0.0.1:");
    (book, format!("http://127.0.0.1:{port}"))
}

/// What is cut off, or scrolls sideways though it is no code.
const LOOK: &str = r"
    const width = document.documentElement.clientWidth, wrong = [];
    for (const it of document.querySelectorAll('.content, .content *')) {
        if (it.closest('pre, .buttons, svg')) continue;
        const right = it.getBoundingClientRect().right;
        if (right > width + 1 || it.scrollWidth > it.clientWidth + 1 && it.clientWidth > 0
            && getComputedStyle(it).display !== 'inline')
            wrong.push(it.outerHTML.slice(0, 90));
    }
    return wrong.slice(0, 3);
";

#[tokio::test]
async fn a_reader_finds_the_way_and_every_page_fits() {
    let (_book, book) = begin();
    windows(900, async |client, width| {
        let wrong = read(client, &book, width).await.unwrap();
        assert!(wrong.is_empty(), "these do not fit:\n{}", wrong.join("\n"));
    })
    .await;
}

#[tokio::test]
async fn raft_and_a_story_play_by_click_and_by_touch() {
    let (_book, book) = begin();
    windows(900, async |client, width| {
        break_raft(client, &book, width).await.unwrap();
        read_a_story(client, &book, width).await.unwrap();
        schedule(client, &book, width).await.unwrap();
    })
    .await;
}

async fn break_raft(client: &Client, book: &str, width: u32) -> anyhow::Result<()> {
    client.goto(&format!("{book}/docs/book/src/lab.html")).await?;
    for (scene, end) in [
        ("an-election", "2 leads term 2"),
        ("a-leader-that-stops", "2 does not vote for 4: its own log is newer"),
        ("two-against-three", "1 drops B: its leader has C there"),
        ("a-lost-disk", "B was committed, and is lost"),
        ("figure-8", "3 drops B: its leader has C there"),
    ] {
        let button = format!("[data-scene='{scene}']");
        client.wait().for_element(Locator::Css(&button)).await?.click().await?;
        let is_on = format!("{button}.is-on");
        client.wait().for_element(Locator::Css(&is_on)).await?;
        shoot(client, scene, width).await?;
        client.find(Locator::Css("#lab [type=range]")).await?.send_keys("\u{e010}").await?; // End
        wait_for(client, end).await?;
    }
    for (place, words) in [("node='2'", "2 is stopped"), ("line='3-4'", "3 is cut off from 4")] {
        touch(client, &format!("[data-{place}]"), width).await?;
        wait_for(client, words).await?;
    }
    // The link has it all.
    let link = client.current_url().await?;
    client.goto("about:blank").await?;
    client.goto(link.as_str()).await?;
    wait_for(client, "3 is cut off from 4").await
}

/// By a finger on a phone, by a mouse on a desk.
async fn touch(client: &Client, what: &str, width: u32) -> anyhow::Result<()> {
    let element = client.wait().for_element(Locator::Css(what)).await?;
    let there = PointerAction::MoveToElement { element, duration: None, x: 0.0, y: 0.0 };
    let (down, up) = (PointerAction::Down { button: 0 }, PointerAction::Up { button: 0 });
    if width < 600 {
        let finger = TouchActions::new("finger".to_owned());
        client.perform_actions(finger.then(there).then(down).then(up)).await?;
    } else {
        let mouse = MouseActions::new("mouse".to_owned());
        client.perform_actions(mouse.then(there).then(down).then(up)).await?;
    }
    Ok(())
}

/// From "See the failing schedule" on a recipe's page to the line that each step is.
async fn read_a_story(client: &Client, book: &str, width: u32) -> anyhow::Result<()> {
    client.goto(&format!("{book}/patterns/semaphore/README.html")).await?;
    let link = "main a[href$='waking_one_waiter_per_permit_raises_the_limit.html']";
    client.find(Locator::Css(link)).await?.click().await?;
    for step in ["thread::spawn", "let mut state", "runs with 1"] {
        let is_on = format!("//li[contains(@class, 'is-on') and contains(., '{step}')]");
        client.wait().for_element(Locator::XPath(&is_on)).await.context(step)?;
        if step == "thread::spawn" {
            client.find(Locator::Css("body")).await?.send_keys("\u{e014}").await?; // an arrow
        } else if step == "let mut state" {
            touch(client, ".story-bar button + button", width).await?;
        }
    }
    client.find(Locator::Css(".story-code .is-on")).await.context("no line is marked")?;
    shoot(client, "a-story", width).await
}

/// Breaks a program, and has another one broken.
async fn schedule(client: &Client, book: &str, width: u32) -> anyhow::Result<()> {
    client.goto(&format!("{book}/docs/book/src/scheduler.html")).await?;
    for thread in ["t0", "t1", "t0", "t1"] {
        touch(client, &format!("#levels button.{thread}:enabled"), width).await?;
    }
    for end in ["the one seat is sold twice", "somebody waits for ever"] {
        let end = format!("//p[@class='end' and contains(., '{end}')]");
        client.wait().for_element(Locator::XPath(&end)).await?;
        shoot(client, "scheduler", width).await?;
        touch(client, ".levels-tabs button:nth-child(4)", width).await?;
        touch(client, "#levels .story-bar button:last-child", width).await?; // "Show me"
    }
    Ok(())
}

/// Waits until the page has told this.
async fn wait_for(client: &Client, words: &str) -> anyhow::Result<()> {
    let line = format!("//ol[contains(@class, 'lab-story')]/li[contains(., '{words}')]");
    let found = client.wait().for_element(Locator::XPath(&line)).await;
    found.map(drop).with_context(|| format!("nobody says {words:?}"))
}

/// What does not fit.
async fn read(client: &Client, book: &str, width: u32) -> anyhow::Result<Vec<String>> {
    client.goto(book).await?;
    let pages = "return [...document.querySelectorAll('#mdbook-sidebar .chapter > li > span a[href]')].map(it => it.href)";
    let pages: Vec<String> = serde_json::from_value(client.execute(pages, vec![]).await?)?;

    // It must see what is too wide.
    let spoil = "document.querySelector('main').insertAdjacentHTML('afterbegin', '<hr style=width:2000px>')";
    client.execute(spoil, vec![]).await?;
    ensure!(client.execute(LOOK, vec![]).await?.to_string().contains("<hr"), "nothing is too wide");
    client.refresh().await?;

    // From the front page to a recipe, to its source, to a function there, and back.
    for (link, expected) in [
        ("main a[href*='semaphore/README']", "semaphore/README.html"),
        ("main a[href*='src/lock.rs']", "semaphore/src/lock.rs.html"),
        ("main a[href='#L20']", "lock.rs.html#L20"),
    ] {
        client.find(Locator::Css(link)).await?.click().await?;
        ensure!(client.current_url().await?.as_str().ends_with(expected), "{link} leads elsewhere");
        shoot(client, expected, width).await?;
    }
    for _ in 0..3 {
        client.back().await?;
    }
    ensure!(client.current_url().await?.path() == "/", "back does not lead back");

    for (words, hit) in [
        ("hangs on shutdown", "shutdown"),
        ("future cannot be sent between threads", "future cannot"),
        ("token bucket", "rate limiter"),
        ("dead letter", "job queue"),
        ("in order per key", "keyed queue"),
        ("request coalescing", "single-flight"),
        ("actor cloneable handles", "actor"),
        ("CPU-bound rayon", "fork-join"),
        ("SPSC ring buffer", "byte queue"),
        ("which channel", "which channel"),
        ("which memory ordering", "which memory ordering"),
        ("clean up when a future is dropped", "clean up when"),
        ("stop work that blocks", "stop work that blocks"),
        ("where does my task hang", "where does my task hang"),
        ("send is not general enough", "not general enough"),
        ("which async runtime", "which async runtime"),
        // In the words of people who do not know our headings.
        ("which channel should I use", "which channel"),
        ("crossbeam vs flume", "which channel"),
        ("multiple receivers", "which channel"),
        ("when to use SeqCst", "which memory ordering"),
        ("async destructor", "clean up when"),
        ("cancel spawn_blocking", "stop work that blocks"),
        ("debug a stuck task", "where does my task hang"),
        ("higher-ranked lifetime error", "not general enough"),
        ("tokio vs async-std", "which async runtime"),
        ("distributed tracing", "one request is slow"),
    ] {
        client.goto(&format!("{book}/?search={}", words.replace(' ', "+"))).await?;
        let first = client.wait().for_element(Locator::Css("#mdbook-searchresults li")).await?;
        let first = first.text().await?.to_lowercase();
        ensure!(first.contains(hit), "the search for {words:?} finds {first:?}");
    }
    ensure!(pages.len() > 30, "the table of contents is short");
    let mut wrong = Vec::new();
    for theme in ["light", "navy"] {
        let choose = format!("localStorage.setItem('mdbook-theme', '{theme}')");
        client.execute(&choose, vec![]).await?;
        for page in &pages {
            client.goto(page).await?;
            for it in serde_json::from_value::<Vec<String>>(client.execute(LOOK, vec![]).await?)? {
                wrong.push(format!("{page} at {width}: {it}"));
            }
            shoot(client, &format!("{theme}{}", page.trim_start_matches(book)), width).await?;
        }
    }
    Ok(wrong)
}

async fn shoot(client: &Client, page: &str, width: u32) -> anyhow::Result<()> {
    if let Some(folder) = env::var_os("COOKBOOK_SHOTS").map(PathBuf::from) {
        fs::create_dir_all(&folder)?;
        let name = page.replace(['/', '#'], "-");
        fs::write(folder.join(format!("{name}-{width}.png")), client.screenshot().await?)?;
    }
    Ok(())
}
