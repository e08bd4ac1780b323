//! Turns the README into the front page, where each row of its tables becomes a card with a picture.

use std::fs;
use std::path::Path;

use crate::html::HIDE_SIDEBAR;

/// `search.js` makes this button open the search.
const SEARCH: &str = "<button class=\"cb-open-search\"></button>\n\n";

/// The search button goes below the title and the first paragraph.
const PARAGRAPHS_ABOVE_SEARCH: usize = 2;

/// Lines that start like this are only for readers outside the book: table headers, galleries and the
/// command that starts the book.
const HIDDEN: &[&str] = &[
    "<a ",
    "<p>",
    "</p>",
    "[![",
    "|--",
    "| Pattern |",
    "| Tool |",
    "| Program |",
    "cargo run --release ",
];

/// A part of the front page.
enum Block {
    Card(String),
    Text(String),
}

impl Block {
    fn content(&self) -> &str {
        match self {
            Self::Card(content) | Self::Text(content) => content,
        }
    }
}

/// Turns each table row of the form `| [Name](page.md) | problem |` into a card.
///
/// The row of a recipe has a third cell, which says whether it is for threads or for async code.
pub(crate) fn cards(root: &Path, text: &str) -> String {
    let text = with_search_button(text);
    let is_shown = |line: &&str| !HIDDEN.iter().any(|start| line.starts_with(start));

    let mut blocks = Vec::new();
    for line in text.lines().filter(is_shown) {
        blocks.push(match card(root, line) {
            Some(card) => Block::Card(card),
            None => Block::Text(format!("{line}\n")),
        });
        if line == "## More patterns" {
            blocks.push(Block::Text(group_links(&text)));
        }
    }
    format!("{HIDE_SIDEBAR}{}", join_with_grids(&blocks))
}

fn with_search_button(text: &str) -> String {
    let mut paragraphs: Vec<_> = text.split_inclusive("\n\n").collect();
    paragraphs.insert(PARAGRAPHS_ABOVE_SEARCH, SEARCH);
    paragraphs.concat()
}

/// Joins the blocks, and puts cards that follow each other into one grid.
fn join_with_grids(blocks: &[Block]) -> String {
    let is_card = |block: &Block| matches!(block, Block::Card(_));
    let mut page = String::new();
    for group in blocks.chunk_by(|one, next| is_card(one) == is_card(next)) {
        let content: String = group.iter().map(Block::content).collect();
        if is_card(&group[0]) {
            page += &format!("<div class=\"cb-cards\">\n{content}</div>\n");
        } else {
            page += &content;
        }
    }
    page
}

/// Links to the groups of patterns, which are the headings of the third level.
fn group_links(text: &str) -> String {
    let mut links = String::new();
    for title in text.lines().filter_map(|line| line.strip_prefix("### ")) {
        let id = title.to_lowercase().replace(' ', "-");
        links += &format!("<a href=\"#{id}\">{title}</a>\n");
    }
    format!("\n<nav class=\"cb-groups\">\n{links}</nav>\n")
}

/// Returns the HTML of a card, or `None` if the line is not a table row that links to a page.
fn card(root: &Path, line: &str) -> Option<String> {
    let row = line.strip_prefix("| [")?.strip_suffix(" |")?;
    let (name, rest) = row.split_once("](")?;
    let (path, cells) = rest.split_once(".md) | ")?;
    let (problem, label) = match cells.split_once(" | ") {
        Some((problem, "both")) => (problem, " <small>threads and async</small>".to_owned()),
        Some((problem, kind)) => (problem, format!(" <small>{kind}</small>")),
        None => (cells, String::new()),
    };
    let preview = preview(root, path)?;
    Some(format!(
        "<a class=\"cb-card\" href=\"{path}\"><b>{name}{label}</b>\n<span>{problem}</span>\n{preview}\n</a>\n"
    ))
}

/// Returns a page's picture, or else its screenshot, or else its first paragraph.
///
/// `path` is the page's path without the extension.
fn preview(root: &Path, path: &str) -> Option<String> {
    let name = path.trim_end_matches("/README").rsplit('/').next()?;
    let picture = format!("docs/pictures/{name}.svg");
    if root.join(&picture).is_file() {
        return Some(format!("![]({picture})"));
    }

    let screenshot = format!("{}small.webp", path.trim_end_matches("README"));
    if root.join(&screenshot).is_file() {
        return Some(format!("<img loading=\"lazy\" alt=\"\" src=\"{screenshot}\">"));
    }

    let page = fs::read_to_string(root.join(format!("{path}.md"))).ok()?;
    let sentences = page.split("\n\n").nth(1)?.split_inclusive(". ");
    // The card is a link, and links cannot be nested.
    let text: String = sentences.filter(|sentence| !sentence.contains("](")).collect();
    // Markdown is not rendered inside HTML, so the backticks of code would show.
    Some(format!("<p>{}</p>", text.replace('`', "")))
}
