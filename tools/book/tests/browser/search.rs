//! The search dialog, and how well it ranks sections.
//!
//! Each line of `searches.tsv` has a query, a tab, and the sections that answer it. One of those
//! sections must be among the first three results.

use anyhow::{Context as _, ensure};
use serde_json::json;
use test_support::browser::fantoccini::key::Key;

use crate::reader::Reader;

const INPUT: &str = "dialog input";

/// Small batches stay within the browser's timeout for a script on a slow machine.
const QUERIES_PER_SCRIPT: usize = 10;

pub(crate) async fn use_the_dialog(reader: &Reader<'_>) -> anyhow::Result<()> {
    arrow_keys_turn_the_page(reader).await?;
    arrow_keys_do_not_leave_the_game_or_the_lab(reader).await?;
    a_typo_is_corrected(reader).await?;
    a_result_leads_to_the_matching_section(reader).await?;
    an_unknown_word_is_left_out(reader).await?;
    a_search_without_matches_suggests_pages(reader).await
}

/// The keys that are pressed in the dialog must not turn it.
async fn arrow_keys_turn_the_page(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open("docs/threads.html?search=mutx").await?;
    reader.find(INPUT).await?.send_keys(&format!("{}{}e", Key::End, Key::Left)).await?;
    reader.sees("dialog ol[data-query=mutex]", "Mutex").await?;
    // Down moves the focus from the input to a result.
    reader.find(INPUT).await?.send_keys(&format!("{}{}", Key::Down, Key::Left)).await?;
    reader.press("dialog form button").await?;
    reader.find("body").await?.send_keys(&Key::Right).await?;
    reader.find(".nav-chapters.previous[href$='threads.html']").await?;
    Ok(())
}

async fn arrow_keys_do_not_leave_the_game_or_the_lab(reader: &Reader<'_>) -> anyhow::Result<()> {
    for page in ["docs/game.html", "docs/lab.html"] {
        reader.open(page).await?;
        reader.find("body").await?.send_keys(&Key::Right).await?;
        ensure!(reader.client.current_url().await?.path().ends_with(page), "a key left {page}");
    }
    Ok(())
}

async fn a_typo_is_corrected(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open("patterns/more/retry/README.html").await?;
    reader.press(".cb-open-search").await?;
    reader.find(INPUT).await?.send_keys("circut breaker").await?;
    reader.sees("dialog p", "\"circuit\" instead of \"circut\"").await?;
    reader.sees("dialog li:first-child b", "Circuit breaker").await?;
    reader.screenshot("search").await?;
    reader.find(INPUT).await?.send_keys(&Key::Enter).await?;
    reader.sees("main h1", "Circuit breaker").await
}

async fn a_result_leads_to_the_matching_section(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open("?search=cannot+start+a+runtime+from+within+a+runtime").await?;
    reader.press("dialog a[href*='symptoms.html#cannot-start']").await?;
    reader.sees(":target", "Cannot start a runtime").await
}

async fn an_unknown_word_is_left_out(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open("?search=semaphore+xylophonist").await?;
    reader.sees("dialog p", "No page contains \"xylophonist\"").await?;
    reader.sees("dialog li:first-child b", "Semaphore").await
}

async fn a_search_without_matches_suggests_pages(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open("?search=semmafoorz").await?;
    reader.sees("dialog p", "Nothing matches").await?;
    reader.sees("dialog ol", "Semaphore").await
}

/// Types each query into the dialog, and returns its first three results as `page#section`.
const TOP_SECTIONS: &str = r"
    const input = document.querySelector('dialog input');
    const list = document.querySelector('dialog ol');
    const name = link => link.pathname.replace(/(\/README)?\.html$/, '').replace('/HOWTO', '-how-to').split('/').at(-1) + link.hash;
    const found = [];
    for (const query of arguments[0]) {
        input.value = query;
        input.dispatchEvent(new Event('input'));
        while (list.dataset.query !== query) await new Promise(resolve => setTimeout(resolve));
        found.push([...list.querySelectorAll('a')].slice(0, 3).map(name));
    }
    return found;
";

/// Runs every search in `searches.tsv`, and reports all that miss their sections.
pub(crate) async fn check_the_ranking(reader: &Reader<'_>) -> anyhow::Result<()> {
    if reader.is_on_phone() {
        return Ok(()); // The ranking is the same at any width.
    }
    reader.open("?search=mutex").await?;
    reader.find("dialog li").await?;

    let lines = include_str!("searches.tsv").lines().filter(|line| !line.starts_with('#'));
    let searches: Option<Vec<_>> = lines.map(|line| line.split_once('\t')).collect();
    let script = format!("return (async () => {{ {TOP_SECTIONS} }})()");
    let mut misses = Vec::new();
    for batch in searches.context("a line has no tab")?.chunks(QUERIES_PER_SCRIPT) {
        let queries: Vec<_> = batch.iter().map(|(query, _)| query).collect();
        let results: Vec<Vec<String>> = reader.run(&script, json!(queries)).await?;
        for ((query, expected), found) in batch.iter().zip(results) {
            if !found.iter().any(|result| expected.split(' ').any(|name| name == result)) {
                misses.push(format!("{query}: found {found:?} instead of {expected}"));
            }
        }
    }
    ensure!(misses.is_empty(), "these searches miss, so add keywords: {misses:#?}");
    Ok(())
}
