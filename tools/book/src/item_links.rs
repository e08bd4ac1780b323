//! Makes a link to a Rust item work both in the book and on GitHub.
//!
//! An author names the item, as in `[text](src/lock.rs#acquire)`. The book can follow such a link,
//! but GitHub would show the top of the file. So `redraw` points it at the item's line, and keeps
//! the name as its title: `[text](src/lock.rs#L69 "lock.rs#acquire")`. A link to a test that has a
//! stored trace is pointed at that trace instead. The book turns both back into the name.

use std::fs;
use std::path::Path;

use anyhow::Context as _;

use crate::source::declared;
use crate::{html, trace};

/// Returns a page whose links name their items.
pub(crate) fn for_book(page: &str) -> String {
    let mut text = page.to_owned();
    for ItemLink { written, folder, file, item } in item_links(page) {
        text = text.replace(&format!("]({written})"), &format!("]({folder}{file}#{item})"));
    }
    text
}

/// Returns a page whose links lead to the current lines or traces of their items.
pub(crate) fn for_github(page_folder: &Path, page: &str) -> anyhow::Result<String> {
    let mut text = page.to_owned();
    for ItemLink { written, folder, file, item } in item_links(page) {
        let code = fs::read_to_string(page_folder.join(folder).join(file)).unwrap_or_default();
        let place = place(file, &code, item);
        let place = place.with_context(|| format!("{folder}{file} declares no `{item}`"))?;
        let link = format!("]({folder}{place} \"{file}#{item}\")");
        text = text.replace(&format!("]({written})"), &link);
    }
    Ok(text)
}

/// Returns where GitHub shows the first item of that name, relative to the folder of its `file`.
///
/// A test's trace is stored in the same folder.
fn place(file: &str, code: &str, item: &str) -> Option<String> {
    let index = code.lines().position(|line| declared(line) == Some(item))?;
    let mut body = code.lines().skip(index).take_while(|line| *line != "}").peekable();
    // The end of any other item is not that easy to find.
    let is_free_function = body.peek()?.starts_with("fn ");
    Some(match body.find_map(trace::named_in).filter(|_| is_free_function) {
        Some(trace) => trace.rsplit('/').next()?.to_owned(),
        None => format!("{file}#L{}", index + 1),
    })
}

struct ItemLink<'a> {
    /// All that is between the link's parentheses.
    written: &'a str,
    /// Relative to the page. It is empty or ends with a slash.
    folder: &'a str,
    file: &'a str,
    item: &'a str,
}

fn item_links(page: &str) -> impl Iterator<Item = ItemLink<'_>> {
    html::between(page, "](", ")").filter(|url| !url.contains("://")).filter_map(parse)
}

fn parse(written: &str) -> Option<ItemLink<'_>> {
    let (url, title) = written.split_once(' ').unwrap_or((written, ""));
    let (folder, last_part) = url.split_at(url.rfind('/').map_or(0, |slash| slash + 1));
    let name = if title.is_empty() { last_part } else { title.trim_matches('"') };
    let (file, item) = name.split_once('#')?;
    let is_rust = Path::new(file).extension().is_some_and(|extension| extension == "rs");
    is_rust.then_some(ItemLink { written, folder, file, item })
}

#[cfg(test)]
mod tests {
    use super::*;

    const CODE: &str = "\
fn plain() {
}

fn traced() {
    schedule.matches(\"tests/a.txt\");
}
";

    fn on_github(page: &str) -> anyhow::Result<String> {
        let folder = tempfile::tempdir()?;
        fs::create_dir(folder.path().join("tests"))?;
        fs::write(folder.path().join("tests/t.rs"), CODE)?;
        for_github(folder.path(), page)
    }

    #[test]
    fn github_gets_the_line_or_the_trace_and_the_book_gets_the_name() {
        let page = "[a](tests/t.rs#plain) [b](tests/t.rs#traced) [c](c.md#d)";

        let stored = on_github(page).unwrap();

        let expected =
            r#"[a](tests/t.rs#L1 "t.rs#plain") [b](tests/a.txt "t.rs#traced") [c](c.md#d)"#;
        assert_eq!(stored, expected);
        assert_eq!(for_book(&stored), page);
    }

    #[test]
    fn a_link_follows_an_item_that_has_moved() {
        let stored = on_github(r#"[a](tests/t.rs#L9 "t.rs#plain")"#).unwrap();

        assert_eq!(stored, r#"[a](tests/t.rs#L1 "t.rs#plain")"#);
    }

    #[test]
    fn a_link_to_an_item_that_is_gone_is_an_error() {
        let error = on_github("[a](tests/t.rs#gone)").unwrap_err();

        assert_eq!(error.to_string(), "tests/t.rs declares no `gone`");
    }
}
