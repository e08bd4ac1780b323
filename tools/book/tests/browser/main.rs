//! Uses the book in Chromium: by touch at the width of a phone, and by mouse at that of a desktop.
//!
//! `COOKBOOK_SHOTS=FOLDER` saves screenshots.

mod game;
mod lab;
mod layout;
mod published;
mod reader;
mod search;
#[path = "../server/mod.rs"]
mod server;
mod sliders;
mod traces;

use published::Published;
use reader::Reader;
use server::Server;
use test_support::browser::{at_both_widths, has_browser};

/// Serves the book, and calls `test` once for each width.
async fn with_reader(test: impl AsyncFn(&Reader<'_>) -> anyhow::Result<()>) {
    if !has_browser("the book") {
        return;
    }
    let server = Server::shared();
    read(&format!("http://{}", server.address), test).await;
}

/// Like [`with_reader`], but with the static files that `build` writes when given these options.
async fn with_static_files(
    options: &[&str],
    test: impl AsyncFn(&Reader<'_>) -> anyhow::Result<()>,
) {
    if !has_browser("the published book") {
        return;
    }
    let published = Published::start(options).await;
    read(&published.url, test).await;
}

async fn read(book: &str, test: impl AsyncFn(&Reader<'_>) -> anyhow::Result<()>) {
    at_both_widths(900, async |client, width| {
        let result = test(&Reader { client, book, width }).await;
        result.unwrap_or_else(|error| panic!("at {width} pixels: {error:#}"));
    })
    .await;
}

#[tokio::test]
async fn links_lead_to_their_pages_and_the_main_pages_fit_the_screen() {
    with_reader(async |reader| {
        layout::navigate(reader).await?;
        layout::skip_to_the_text(reader).await?;
        layout::check_main_pages(reader).await?;
        if reader.is_on_phone() {
            layout::check_bold_cells(reader).await?;
            layout::check_line_of_verdict(reader).await?;
            layout::scroll_code(reader).await?;
        }
        Ok(())
    })
    .await;
}

#[tokio::test]
#[ignore = "run by .ci/nightly book"]
async fn every_page_fits_the_screen() {
    with_reader(layout::check_every_page).await;
}

#[tokio::test]
async fn searches_find_their_sections() {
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

#[tokio::test]
async fn the_game_says_so_if_its_levels_cannot_be_loaded() {
    if !has_browser("the published book") {
        return;
    }
    let published = Published::start(&["--no-wasm"]).await;
    published.remove("docs/lab/levels.json");
    read(&published.url, game::open_without_levels).await;
}

#[tokio::test]
async fn a_slider_changes_the_picture_without_a_server() {
    with_static_files(&["--no-wasm"], sliders::move_every_slider).await;
}

#[tokio::test]
#[ignore = "run by .ci/nightly lab"]
async fn the_published_lab_needs_no_server() {
    let server = Server::shared();
    with_static_files(&[], async |reader| {
        lab::crash_the_leader(reader).await?;
        lab::solve_challenges(reader).await?;
        lab::compare_with_server(reader, &server).await
    })
    .await;
}
