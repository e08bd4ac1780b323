//! Kills the program and breaks its disk, while sites and the webhook go down and come back.
//!
//! A check is acknowledged once the program has shown it. It must then stay in the history until
//! newer checks push it out. Whenever things calm down, the webhook must learn the true state.

use std::time::{Duration, Instant};

use serde_json::Value;
use test_support::{chaos_duration, sleep};

use crate::harness::Program;
use crate::servers::{FAST, Mode, Server};

const SITES: usize = 4;
const KEEP: usize = 50;
/// Long names make the log fill and delete a segment every few seconds.
const NAME_LENGTH: usize = 2_000;
const ROUNDS_PER_CALM: usize = 8;

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "simulating a full disk needs Linux")]
async fn nothing_that_was_shown_is_lost_and_the_webhook_learns_the_truth() {
    let webhook = Server::start(Mode::Up);
    let sites: Vec<Server> = (0..SITES).map(|_| Server::start(Mode::Up)).collect();
    let names: Vec<String> = (0..SITES).map(|site| site.to_string().repeat(NAME_LENGTH)).collect();
    let mut config = format!("{FAST}keep = {KEEP}\n{}", webhook.as_webhook());
    for (site, name) in sites.iter().zip(&names) {
        config += &site.as_site(name);
    }
    let mut program = Program::start(&config);

    let end = Instant::now() + chaos_duration(5);
    let mut kills = 0;
    let mut broken_disks = 0;
    let mut compared = 0;
    while Instant::now() < end {
        for _ in 0..ROUNDS_PER_CALM {
            for server in sites.iter().chain([&webhook]) {
                server.set(fastrand::choice([Mode::Up, Mode::Down, Mode::Hanging]).unwrap());
            }
            sleep(Duration::from_millis(fastrand::u64(..1_200))).await;
            let shown = histories(&program).await;
            if fastrand::u8(..5) == 0 {
                // The program notices only when it has a result to write.
                sites[0].set(Mode::Up);
                program.break_disk().await;
                broken_disks += 1;
            } else {
                program.process.kill().await;
                kills += 1;
            }
            program.restart();
            for (before, after) in shown.iter().zip(histories(&program).await) {
                compared += assert_continues(before, &after);
            }
        }

        webhook.set(Mode::Up);
        let mut down = Vec::new();
        for (site, name) in sites.iter().zip(&names) {
            let is_down = fastrand::bool();
            site.set(if is_down { Mode::Down } else { Mode::Up });
            if is_down {
                down.push(name.as_str());
            }
        }
        webhook.wait_for_alert(&down).await;
    }
    program.stop("TERM").await;
    println!(
        "COUNT sitewatch: {compared} shown checks found again after {kills} kills and \
         {broken_disks} broken disks"
    );
}

async fn histories(program: &Program) -> Vec<Vec<Value>> {
    let mut histories = Vec::new();
    for site in 0..SITES {
        histories.push(program.history(site).await);
    }
    histories
}

/// Checks that `after` is `before` with newer checks appended, and cut to the latest [`KEEP`].
/// Returns the number of checks that are in both.
fn assert_continues(before: &[Value], after: &[Value]) -> usize {
    let latest = before.last().and_then(|check| check["at"].as_i64());
    let old = after.iter().take_while(|check| check["at"].as_i64() <= latest).count();
    let new = after.len() - old;
    let expected = &before[before.len().saturating_sub(KEEP - new)..];
    assert!(after.starts_with(expected), "checks were lost:\n{before:?}\n{after:?}");
    expected.len()
}
