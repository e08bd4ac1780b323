//! The game "You are the scheduler".
//!
//! A player chooses which thread takes the next step, and tries to break a small program. The test
//! plays a known solution for each level, and compares what the page shows with [`LEVELS`].

use std::fs;

use anyhow::ensure;

use crate::reader::Reader;

const PAGE: &str = "docs/game.html";

/// How to solve a level, and what the page must show afterwards.
struct Level {
    file: &'static str,
    /// The threads to run, in an order that solves the level.
    solution: &'static [u8],
    /// What the steps say that the threads have read or done.
    notes: &'static str,
    /// The shared memory at the end.
    shared: &'static str,
    verdict: &'static str,
    explanation: &'static str,
}

const LEVELS: [Level; 6] = [
    Level {
        file: "seat",
        solution: &[0, 1, 0, 1],
        notes: "free = 1|free = 1|returns true|returns true",
        shared: "seats = 0",
        verdict: "You broke it: the last seat was sold twice",
        explanation: "check-then-act",
    },
    Level {
        file: "transfer",
        solution: &[0, 1, 0],
        notes: "locks account A|locks account B, blocks in line 8|blocks in line 8",
        shared: "",
        verdict: "You broke it: the program hangs",
        explanation: "deadlock",
    },
    Level {
        file: "printer",
        solution: &[0, 0, 1, 1, 0, 0, 0, 0, 1, 1, 0, 0, 1, 1],
        notes: "takes a printer, free = 0|blocks in line 10|returns the printer|\
            takes a printer, free = 0|wakes up, takes a printer, free = -1|\
            returns the printer|returns the printer",
        shared: "",
        verdict: "You broke it: both threads had the printer at once",
        explanation: "wait_while",
    },
    Level {
        file: "clock",
        solution: &[0, 0, 1, 1, 1, 1, 0, 0],
        notes: "hour = 9|minute = 0|returns Some([9, 0])",
        shared: "busy = false, hour = 10, minute = 0",
        verdict: "You broke it: the time is wrong",
        explanation: "ABA problem",
    },
    Level {
        file: "log",
        solution: &[0, 0, 0, 0, 0, 1, 1, 0],
        notes: "flushes a message|finds nothing pending|leaves its message to the other thread",
        shared: "pending = 1, flushing = false",
        verdict: "You broke it: a message was never flushed",
        explanation: "lost wakeup",
    },
    Level {
        file: "seat_fixed",
        solution: &[0, 1, 0, 1],
        notes: "free = 1|free = 1|returns true|the exchange fails, free = 0, returns false",
        shared: "seats = 0",
        verdict: "The seat was sold once",
        explanation: "compare_exchange",
    },
];

pub(crate) async fn play_every_level(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open(PAGE).await?;
    check_that_only_a_solution_counts(reader).await?;

    for (index, level) in LEVELS.iter().enumerate() {
        if index > 0 {
            reader.press(".game-next").await?;
        }
        solve(reader, level, index + 1).await?;
    }

    reader.client.refresh().await?;
    reader.find("#game .cb-tabs .is-on").await?;
    let solved = reader.texts("#game .is-solved").await?;
    ensure!(solved.len() == LEVELS.len(), "after a reload, only {solved:?} are solved");
    Ok(())
}

/// Neither a harmless order nor the demonstration solves the first level. This restarts it afterwards.
async fn check_that_only_a_solution_counts(reader: &Reader<'_>) -> anyhow::Result<()> {
    play(reader, &[0, 0, 1]).await?;
    reader.sees(".game-result", "The program worked").await?;

    reader.press("[data-control=demonstrate]").await?;
    reader.sees(".game-result", "This order breaks it").await?;

    let solved = reader.texts("#game .is-solved").await?;
    ensure!(solved.is_empty(), "a level is solved too early");
    reader.press("[data-control=restart]").await
}

/// Checks that the game explains why it is missing, and that its keys then cause no error.
pub(crate) async fn open_without_levels(reader: &Reader<'_>) -> anyhow::Result<()> {
    // `Reader::open` would wait for the game to start.
    reader.client.goto(&format!("{}/{PAGE}", reader.book)).await?;
    reader.sees("#game", "The levels could not be loaded").await?;
    reader.find("body").await?.send_keys("1").await?;
    reader.screenshot("game-without-levels").await
}

/// Solves the level that is open. Its `number` starts at 1.
async fn solve(reader: &Reader<'_>, level: &Level, number: usize) -> anyhow::Result<()> {
    let tab = format!("#game .cb-tabs .is-on:nth-child({number})");
    reader.find(&tab).await?;
    check_code(reader, level.file).await?;
    reader.press(".game-hint:not([open]) summary").await?;
    reader.find(".game-hint[open] p").await?;

    play(reader, level.solution).await?;

    check_result(reader, level).await?;
    reader.find(&format!("{tab}.is-solved")).await?;
    reader.screenshot(level.file).await
}

/// Lets each of `threads` take one step, in this order.
async fn play(reader: &Reader<'_>, threads: &[u8]) -> anyhow::Result<()> {
    for (step, thread) in (1..).zip(threads) {
        reader.press(&format!("[data-thread='{thread}']:enabled")).await?;
        reader.find(&format!(".game-steps .t{thread}:nth-child({step})")).await?;
    }
    Ok(())
}

/// Checks the verdict, the steps and the shared memory of a level that has just been solved.
async fn check_result(reader: &Reader<'_>, level: &Level) -> anyhow::Result<()> {
    reader.sees(".game-result h3", level.verdict).await?;
    reader.sees(".game-result p", level.explanation).await?;
    reader.find(".game-result a[href*='exercises.html#']").await?;

    let notes = reader.texts(".game-steps b:not(:empty)").await?.join("|");
    ensure!(notes == level.notes, "the steps of {} say {notes:?}", level.file);
    let shared = reader.texts(".game-shared code").await?.concat();
    ensure!(shared == level.shared, "{} ends with {shared:?}", level.file);
    Ok(())
}

/// Checks that the game shows the level's own file, without its imports and notes.
async fn check_code(reader: &Reader<'_>, file: &str) -> anyhow::Result<()> {
    let source = fs::read_to_string(format!("../testing/book-tests/tests/levels/{file}.rs"))?;
    let is_hidden = |line: &str| {
        line.is_empty() || ["//!", "use ", "note!"].iter().any(|prefix| line.starts_with(prefix))
    };
    let expected: Vec<_> = source.lines().map(str::trim).filter(|line| !is_hidden(line)).collect();
    let shown = reader.texts(".game-code code:not(:empty)").await?;
    ensure!(shown == expected, "instead of {file}.rs the game shows {shown:#?}");
    Ok(())
}
