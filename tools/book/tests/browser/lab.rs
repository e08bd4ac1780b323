//! The page "Break Raft yourself".
//!
//! Its scenes are recorded runs of a Raft cluster. A reader solves a challenge by pausing a scene and
//! interfering with it. The tests follow what happens in the page's list of events.

use anyhow::ensure;
use serde_json::{Value, json};
use test_support::browser::fantoccini::key::Key;

use crate::reader::Reader;
use crate::server::Server;

const PAGE: &str = "docs/lab.html";
const EVENTS: &str = ".lab-events";

// The heights of swipes that cut links, as fractions of the picture's size from its middle.
const BELOW_NODE_1: f64 = -0.27;
const ABOVE_NODES_3_AND_4: f64 = 0.07;

/// Where a swipe starts and ends, in the same unit: just inside the left and right edges.
const SWIPE_ENDS: [f64; 2] = [-0.45, 0.45];

/// Checks that each scene reaches its turning point, and that watching alone solves no challenge.
pub(crate) async fn watch_every_scene(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open(PAGE).await?;
    for (scene, turning_point, explanation) in [
        ("an-election", "Node 2 becomes the leader of term 2", "No candidate won term 1"),
        ("the-leader-crashes", "Node 2 refuses to vote for node 4", "whose log is behind its own"),
        ("a-network-partition", "Node 1 replaces B with C", "only 2 of the 5 nodes"),
        ("a-lost-disk", "B was committed, and is lost", "An erased disk"),
        ("figure-8", "B is on a majority, but is not committed", "entries of its own term"),
    ] {
        choose_scene(reader, scene).await?;
        skip_to_end(reader).await?;
        reader.sees(".lab-events b", turning_point).await?;
        reader.sees(".lab-events p", explanation).await?;
        reader.screenshot(scene).await?;
    }
    let solved = reader.texts("[data-challenge].is-solved").await?;
    ensure!(solved.is_empty(), "watching the scenes has solved {solved:?}");
    Ok(())
}

/// Solves all four challenges, and checks that they stay solved after a reload.
pub(crate) async fn solve_challenges(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open(PAGE).await?;
    solve_save_b(reader).await?;
    solve_lost_command(reader).await?;
    solve_two_leaders(reader).await?;
    solve_no_leader(reader).await?;

    // The address holds the whole run, and the browser remembers the challenges.
    reader.client.refresh().await?;
    reader.sees(EVENTS, "4 links are cut").await?;
    let solved = reader.texts("[data-challenge].is-solved").await?;
    ensure!(solved.len() == 4, "after a reload, only {solved:?} are solved");
    Ok(())
}

/// Stops the leader, and waits until the other nodes have elected a new one.
pub(crate) async fn crash_the_leader(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open(PAGE).await?;
    pause_at(reader, "an-election", "Node 2 becomes the leader of term 2").await?;
    act(reader, "[data-node='2']", "Node 2 is stopped").await?;
    reader.sees(EVENTS, "becomes the leader of term 3").await?;
    reader.screenshot("a-new-leader").await
}

/// Checks that a link means the same run in WebAssembly, where `usize` has 32 bits, as on the server.
pub(crate) async fn compare_with_server(
    reader: &Reader<'_>,
    server: &Server,
) -> anyhow::Result<()> {
    let malformed = "1/9/5.stop.6";
    let mut runs = vec![malformed.to_owned(), format!("{}/10000/", u64::MAX)];
    for seed in 0..10 {
        runs.push(format!(
            "{seed}/2000/20.timeout.1,200.propose.1.1,300.cut.1.2,310.propose.1.2,400.erase.3,\
             450.start.3,600.stop.1,1200.heal.1.2,1300.start.1"
        ));
    }

    let in_browser = recordings(reader, &runs).await?;
    let book = format!("http://{}", server.address);
    let on_server = recordings(&Reader { book: &book, ..*reader }, &runs).await?;
    for (index, run) in runs.iter().enumerate() {
        ensure!(on_server[index].is_null() == (run == malformed), "the server misjudges {run}");
        ensure!(in_browser[index] == on_server[index], "the recordings of {run} differ");
    }
    Ok(())
}

/// Returns what the page gets from its simulator for each run, or null if the run is refused.
async fn recordings(reader: &Reader<'_>, runs: &[String]) -> anyhow::Result<Vec<Value>> {
    reader.open(PAGE).await?;
    let script = "return import(new URL('lab/simulator.js', location)).then(({ play }) =>
        Promise.all(arguments[0].map(run => play(run).then(JSON.stringify, () => null))))";
    reader.run(script, json!(runs)).await
}

/// A new command from the leader's own term commits B too.
async fn solve_save_b(reader: &Reader<'_>) -> anyhow::Result<()> {
    pause_at(reader, "figure-8", "B is on a majority").await?;
    reader.press("[value=propose] + span").await?;
    act(reader, "[data-node='1']", "Node 1 appends D").await?;
    expect_solved(reader, "save-b").await
}

/// The scene loses a command by itself. After any action, the rest of it counts as the reader's own.
async fn solve_lost_command(reader: &Reader<'_>) -> anyhow::Result<()> {
    pause_at(reader, "a-lost-disk", "Node 5 appends C").await?;
    act(reader, "[data-link='1-2']", "Node 1 is cut off from 2").await?;
    expect_solved(reader, "lost-command").await
}

/// The isolated leader does not learn that the others elect a new one.
async fn solve_two_leaders(reader: &Reader<'_>) -> anyhow::Result<()> {
    pause_at(reader, "a-network-partition", "A is committed").await?;
    swipe(reader, BELOW_NODE_1).await?;
    reader.sees(EVENTS, "Node 1 is cut off from 2, 3, 4 and 5").await?;
    expect_solved(reader, "two-leaders").await
}

/// Two swipes split the cluster so that no part has a majority.
async fn solve_no_leader(reader: &Reader<'_>) -> anyhow::Result<()> {
    pause_at(reader, "an-election", "asks for votes in term 1").await?;
    swipe(reader, BELOW_NODE_1).await?;
    reader.sees(EVENTS, "Node 1 is cut off").await?;
    rewind_to(reader, "Node 1 is cut off").await?;
    swipe(reader, ABOVE_NODES_3_AND_4).await?;
    reader.sees(EVENTS, "4 links are cut").await?;
    expect_solved(reader, "no-leader").await
}

async fn choose_scene(reader: &Reader<'_>, scene: &str) -> anyhow::Result<()> {
    // The first scene opens by itself, and the tabs work from then on.
    reader.find("[data-control=play]:not(:empty)").await?;
    // The tab may be selected already. Unmark it, to see when its scene has been loaded again.
    let unmark = "document.querySelector('[data-scene].is-on')?.classList.remove('is-on')";
    reader.run::<()>(unmark, json!(null)).await?;
    reader.press(&format!("[data-scene='{scene}']")).await?;
    reader.find(&format!("[data-scene='{scene}'].is-on")).await?;
    Ok(())
}

/// Moves the timeline to its end, which also pauses the run.
async fn skip_to_end(reader: &Reader<'_>) -> anyhow::Result<()> {
    Ok(reader.find(".lab-timeline input").await?.send_keys(&Key::End).await?)
}

/// Pauses at the first event that contains `event`, by pressing its time.
async fn rewind_to(reader: &Reader<'_>, event: &str) -> anyhow::Result<()> {
    skip_to_end(reader).await?;
    let script = "return [...document.querySelectorAll('.lab-events li')]
        .findLast(item => item.textContent.includes(arguments[0])).firstChild.dataset.time";
    let time: String = reader.run(script, json!(event)).await?;
    reader.press(&format!("[data-time='{time}']")).await?;
    reader.find(&format!(".lab-events li:first-child [data-time='{time}']")).await?;
    Ok(())
}

async fn pause_at(reader: &Reader<'_>, scene: &str, event: &str) -> anyhow::Result<()> {
    choose_scene(reader, scene).await?;
    rewind_to(reader, event).await
}

/// Presses a node or a link, and waits for the event that this causes.
async fn act(reader: &Reader<'_>, selector: &str, event: &str) -> anyhow::Result<()> {
    reader.press(selector).await?;
    reader.sees(EVENTS, event).await
}

/// Swipes across the picture of the nodes, at a height relative to its middle and its size.
async fn swipe(reader: &Reader<'_>, height: f64) -> anyhow::Result<()> {
    let picture = ".lab-stage svg";
    let (_x, _y, _width, size) = reader.find(picture).await?.rectangle().await?;
    reader.drag(picture, SWIPE_ENDS.map(|x| [x * size, height * size])).await
}

async fn expect_solved(reader: &Reader<'_>, challenge: &str) -> anyhow::Result<()> {
    skip_to_end(reader).await?;
    reader.find(&format!("[data-challenge='{challenge}'].is-solved")).await?;
    Ok(())
}
