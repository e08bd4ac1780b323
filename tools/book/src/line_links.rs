//! Keeps links to Rust items working both on GitHub and in the book.
//!
//! GitHub can only link to a line number, and line numbers change. So a link also carries the name
//! of its item as its title: `[test](main.rs#L41 "one_by_one")`. Authors write the short form,
//! `main.rs#one_by_one`, and `cargo run --release -- links` adds or corrects the line number.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use crate::source::declared;

/// A Markdown file whose links need new line numbers.
pub(crate) struct Update {
    pub(crate) path: PathBuf,
    pub(crate) text: String,
}

/// Finds the Markdown files in `folder` and below whose links are out of date.
pub(crate) fn updates(folder: &Path) -> anyhow::Result<Vec<Update>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let path = entry.path();
        let name = entry.file_name();
        let is_hidden = name.to_string_lossy().starts_with('.');
        if name == "target" || is_hidden || entry.file_type()?.is_symlink() {
            continue;
        }

        if entry.file_type()?.is_dir() {
            found.extend(updates(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "md") {
            let old = fs::read_to_string(&path)?;
            let text = with_lines(folder, &old).with_context(|| path.display().to_string())?;
            if text != old {
                found.push(Update { path, text });
            }
        }
    }
    Ok(found)
}

/// Rewrites the links to the short form, from which the book finds the page of a test.
pub(crate) fn with_names(text: &str) -> anyhow::Result<String> {
    rewrite(text, |link| Ok(format!("{}#{}", link.file, link.item)))
}

/// Gives each link of a page in `folder` the line on which its item is declared.
fn with_lines(folder: &Path, text: &str) -> anyhow::Result<String> {
    rewrite(text, |Link { file, item }| {
        let code = fs::read_to_string(folder.join(file));
        let code = code.with_context(|| format!("cannot read {file}"))?;
        let index = code.lines().position(|line| declared(line) == Some(item));
        let index = index.with_context(|| format!("{file} does not declare `{item}`"))?;
        Ok(format!("{file}#L{} \"{item}\"", index + 1))
    })
}

/// Replaces the target of every link to a Rust item.
fn rewrite(
    text: &str,
    new_target: impl Fn(Link<'_>) -> anyhow::Result<String>,
) -> anyhow::Result<String> {
    let mut rewritten = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("](") {
        rewritten += before;
        rewritten += "](";
        rest = after;

        let Some((target, _)) = after.split_once(')') else { break };
        if let Some(link) = Link::parse(target) {
            rewritten += &new_target(link)?;
            rest = &after[target.len()..];
        }
    }
    Ok(rewritten + rest)
}

#[derive(Clone, Copy)]
struct Link<'a> {
    file: &'a str,
    item: &'a str,
}

impl<'a> Link<'a> {
    /// Accepts `file.rs#item` and `file.rs#L41 "item"`.
    fn parse(target: &'a str) -> Option<Self> {
        let (file, fragment) = target.split_once('#')?;
        if Path::new(file).extension()? != "rs" || file.contains("://") {
            return None;
        }
        let item = match fragment.split_once(" \"") {
            Some((_line, title)) => title.strip_suffix('"')?,
            None => fragment,
        };
        Some(Self { file, item })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_gets_the_current_line_of_its_item_and_other_links_are_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("a.rs"), "// fn b\n\nfn b() {}\n").unwrap();
        let others = "[file](a.rs) [page](c.md#d) [web](https://example.org/a.rs#L1) x[0](";

        for target in ["a.rs#b", "a.rs#L9 \"b\""] {
            let page = with_lines(folder.path(), &format!("[b]({target}) {others}")).unwrap();
            assert_eq!(page, format!("[b](a.rs#L3 \"b\") {others}"));
            assert_eq!(with_names(&page).unwrap(), format!("[b](a.rs#b) {others}"));
        }

        let error = with_lines(folder.path(), "[gone](a.rs#gone)").unwrap_err();
        assert_eq!(error.to_string(), "a.rs does not declare `gone`");
    }

    #[test]
    fn the_links_of_this_repository_are_up_to_date() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let outdated: Vec<_> = updates(&root).unwrap().into_iter().map(|page| page.path).collect();
        assert!(outdated.is_empty(), "run `cargo run --release -- links` to update {outdated:?}");
    }
}
