//! Navigation, and whether the book's pages fit the screen.

use anyhow::{Context as _, ensure};
use serde_json::json;
use test_support::browser::fantoccini::key::Key;

use crate::reader::Reader;

/// Lists what is cut off or scrolls sideways, code that wraps, and words that are split in tables.
///
/// Code may scroll on a phone, and so may the output of a program at any width.
const PROBLEMS: &str = r"
    const width = document.documentElement.clientWidth;
    const problems = [];
    for (const element of document.querySelectorAll('.content, .content *')) {
        const mustFit = width > 600 && element.matches('main > pre > code:not(.language-text)');
        if (element.closest('pre, .buttons, svg') && !mustFit) continue;
        const scrolls = element.clientWidth > 0 && element.scrollWidth > element.clientWidth + 1
            && getComputedStyle(element).display !== 'inline';
        if (scrolls || element.getBoundingClientRect().right > width + 1) problems.push(element.outerHTML.slice(0, 90));
    }
    for (const code of document.querySelectorAll('main pre > code')) {
        const height = code.offsetHeight;
        code.style.whiteSpace = 'pre';
        if (code.offsetHeight < height) problems.push(`this code wraps: ${code.textContent.slice(0, 60)}`);
    }
    for (const table of document.querySelectorAll('main table')) {
        const texts = document.createTreeWalker(table, NodeFilter.SHOW_TEXT);
        const range = new Range();
        while (texts.nextNode()) {
            for (const word of texts.currentNode.data.matchAll(/(?<!\S)[A-Za-z]{2,20}(?!\S)/g)) {
                range.setStart(texts.currentNode, word.index);
                range.setEnd(texts.currentNode, word.index + word[0].length);
                if (range.getClientRects().length > 1) problems.push(`the word ${word[0]} is split`);
            }
        }
    }
    return problems.slice(0, 3);
";

/// Follows links between a card, a recipe and its source, and opens folders by their URLs.
pub(crate) async fn navigate(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open("").await?;
    for (link, heading) in [
        (".cb-card[href*='semaphore']", "Semaphore"),
        ("main a[href*='src/lock.rs']", "patterns/semaphore/src/lock.rs"),
        (".cb-parent a", "Semaphore"),
    ] {
        reader.press(link).await?;
        reader.sees("main h1", heading).await?;
    }

    for (folder, heading) in [
        ("patterns/more/retry/", "Retry"),
        ("patterns/semaphore", "Semaphore"),
        ("patterns/worker-pool/src/", "Worker pool"),
        ("patterns/", "The patterns folder"),
        ("docs/", "The docs folder"),
    ] {
        reader.open(folder).await?;
        reader.sees("main h1", heading).await?;
    }
    Ok(())
}

/// Reaches the text of a page with the keyboard, without going through the sidebar.
pub(crate) async fn skip_to_the_text(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open("docs/channel-or-lock.html").await?;
    for (key, focused) in [(Key::Tab, ".cb-skip"), (Key::Enter, "main"), (Key::Tab, "main a")] {
        reader.client.active_element().await?.send_keys(&key).await?;
        reader.find(&format!("{focused}:focus")).await?;
    }
    Ok(())
}

/// Scrolls a long line of code, which must neither turn the page nor open the sidebar.
pub(crate) async fn scroll_code(reader: &Reader<'_>) -> anyhow::Result<()> {
    let code = "pre > code[tabindex='0']";
    reader.open("patterns/semaphore/README.html").await?;
    reader.find(code).await?.send_keys(&Key::Right).await?;
    let scroll = "const code = document.querySelector(arguments[0]);
        return code.scrollLeft > 0 || new Promise(done => code.onscroll = () => done(true))";
    reader.run::<bool>(scroll, json!(code)).await.context("the arrow key does not scroll")?;

    // WebDriver's finger is too slow for a swipe on a busy machine.
    let swipe = "const target = document.querySelector(arguments[0]);
        for (const [type, clientX] of [['touchstart', 30], ['touchmove', 300]]) {
            target.dispatchEvent(Object.assign(new Event(type, { bubbles: true }), { touches: [{ clientX }] }));
        }
        return document.documentElement.classList.contains('sidebar-visible')";
    ensure!(!reader.run::<bool>(swipe, json!(code)).await?, "a swipe on code opens the sidebar");
    ensure!(reader.run::<bool>(swipe, json!("main h1")).await?, "no swipe opens the sidebar");
    Ok(())
}

/// A stacked table names each row in bold, and shows its figures in plain type.
pub(crate) async fn check_bold_cells(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open("patterns/rw-lock/README.html").await?;
    let script = "return getComputedStyle(document.querySelector(arguments[0])).fontWeight";
    for (cell, expected) in [("td:first-child", "600"), ("td + td", "400")] {
        let weight: String = reader.run(script, json!(format!(".is-stacked {cell}"))).await?;
        ensure!(weight == expected, "`{cell}` has the weight {weight}");
    }
    Ok(())
}

/// A stacked table of results shows the two variants and their verdict on one line.
pub(crate) async fn check_line_of_verdict(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open("patterns/rw-lock/README.html").await?;
    let script = "const row = document.querySelector(arguments[0]).parentElement;
        const line = row.cells[1].getBoundingClientRect().bottom;
        const cells = [...row.cells].filter(cell => cell.getBoundingClientRect().bottom === line);
        return cells.map(cell => cell.querySelector('.cb-label').textContent)";
    let labels: Vec<String> = reader.run(script, json!(".is-stacked td[style*='right']")).await?;
    ensure!(labels == ["channel", "lock", "faster variant"], "the first line has {labels:?}");
    Ok(())
}

/// Checks one page of each kind, which is fast enough for every commit.
pub(crate) async fn check_main_pages(reader: &Reader<'_>) -> anyhow::Result<()> {
    let pages = [
        "README.html",
        "patterns/semaphore/README.html",
        "patterns/semaphore/HOWTO.html",
        "docs/choose.html",
        "docs/channel-or-lock.html",
        "docs/game.html",
        "docs/lab.html",
        "examples/photos/README.html",
    ];
    let sidebar = pages_in_sidebar(reader).await?;
    for page in pages {
        ensure!(sidebar.iter().any(|listed| listed == page), "the sidebar lacks {page}");
    }
    check_pages(reader, &pages.map(String::from)).await
}

pub(crate) async fn check_every_page(reader: &Reader<'_>) -> anyhow::Result<()> {
    // The search index also has the pages that are not in the sidebar.
    reader.open("").await?;
    let script = "return fetch('search.json').then(file => file.json()).then(pages => pages.map(page => page.url))";
    let pages: Vec<String> = reader.run(script, json!(null)).await?;
    check_pages(reader, &pages).await
}

async fn pages_in_sidebar(reader: &Reader<'_>) -> anyhow::Result<Vec<String>> {
    reader.open("").await?;
    let script = "return [...document.querySelectorAll('.chapter > li > span a')].map(link => link.pathname.slice(1))";
    let pages: Vec<String> = reader.run(script, json!(null)).await?;
    ensure!(pages.len() > 30, "the sidebar has only {pages:?}");
    ensure!(!pages.iter().any(|page| page.contains("/tests/")), "the sidebar lists test files");
    Ok(pages)
}

/// Opens each page, and reports everything that does not fit the screen.
async fn check_pages(reader: &Reader<'_>, pages: &[String]) -> anyhow::Result<()> {
    check_that_overflow_is_noticed(reader).await?;

    let mut problems = Vec::new();
    for page in pages {
        reader.open(page).await?;
        // A page fits its tables to the screen again once its fonts have loaded.
        let script =
            format!("return document.fonts.ready.then(() => {{ fitToScreen(); {PROBLEMS} }})");
        for problem in reader.run::<Vec<String>>(&script, json!(null)).await? {
            problems.push(format!("{page}: {problem}"));
        }
        reader.screenshot(page).await?;
    }
    ensure!(problems.is_empty(), "these do not fit: {problems:#?}");
    Ok(())
}

/// Makes the open page too wide, to prove that [`PROBLEMS`] is able to find something.
async fn check_that_overflow_is_noticed(reader: &Reader<'_>) -> anyhow::Result<()> {
    let add_to_page =
        "document.querySelector('main').insertAdjacentHTML('afterbegin', arguments[0])";
    reader.run::<()>(add_to_page, json!("<hr style='width: 2000px'>")).await?;
    let problems: Vec<String> = reader.run(PROBLEMS, json!(null)).await?;
    ensure!(!problems.is_empty(), "a line of 2000 pixels was not noticed");
    Ok(())
}
