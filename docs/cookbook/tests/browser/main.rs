//! Uses the book in Chromium: by touch at the width of a phone, and by mouse at that of a desktop.
//!
//! `COOKBOOK_SHOTS=FOLDER` saves screenshots.

mod game;
mod lab;
mod layout;
mod reader;
mod search;
mod traces;

use std::process::Command;

use reader::Reader;
use test_support::Process;
use test_support::browser::at_both_widths;

/// Serves the book, and calls `test` once for each width.
async fn with_reader(test: impl AsyncFn(&Reader<'_>) -> anyhow::Result<()>) {
    let mut program = Command::new(env!("CARGO_BIN_EXE_cookbook"));
    program.args(["--port", "0"]).current_dir(env!("CARGO_MANIFEST_DIR"));
    let (_server, port) = Process::spawn_server(&mut program);
    let book = format!("http://127.0.0.1:{port}");
    at_both_widths(900, async |client, width| {
        let result = test(&Reader { client, book: &book, width }).await;
        result.unwrap_or_else(|error| panic!("at {width} pixels: {error:#}"));
    })
    .await;
}

#[tokio::test]
async fn a_reader_finds_the_way_and_every_page_fits() {
    with_reader(async |reader| {
        layout::navigate(reader).await?;
        layout::check_every_page(reader).await
    })
    .await;
}

#[tokio::test]
async fn searches_find_their_pages() {
    with_reader(async |reader| {
        search::use_the_dialog(reader).await?;
        search::check_the_ranking(reader).await
    })
    .await;
}

#[tokio::test]
async fn the_game_the_lab_and_the_traces_play_to_the_end() {
    with_reader(async |reader| {
        game::play_every_level(reader).await?;
        lab::watch_every_scene(reader).await?;
        lab::solve_challenges(reader).await?;
        traces::step_through(reader).await
    })
    .await;
}
