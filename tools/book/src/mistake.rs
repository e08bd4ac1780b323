//! Builds the page of a mistake that has no trace. It shows the test and the items that it uses, and
//! highlights the assertion that demonstrates the bug.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::repository::path_to_root;
use crate::source::{Page, declared, doc_comment, excerpt, identifiers, title_of_test};

/// Returns a page for each test in a `mistakes.rs` that is not among the `existing` pages.
pub(crate) fn pages(path: &str, code: &str, existing: &[Page]) -> Vec<Page> {
    let Some(folder) = path.strip_suffix("/mistakes.rs") else { return Vec::new() };
    let lines: Vec<_> = code.lines().collect();
    let items = items(&lines);

    let mut pages = Vec::new();
    for item in &items {
        let Some(test) = Test::parse(&lines, item) else { continue };
        let page_path = format!("{folder}/{}.md", test.name);
        if !existing.iter().any(|page| page.path == page_path) {
            let excerpts = excerpts(code, &items, item, &test);
            let introduction = doc_comment(&lines[..test.attribute_line]);
            let markdown = markdown(path, &test, &introduction, &excerpts);
            pages.push(Page { path: page_path, title: title_of_test(test.name), markdown });
        }
    }
    pages
}

/// Renders a test, which is in the lines `item`, and those of the `items` that it uses.
fn excerpts(code: &str, items: &[Range<usize>], item: &Range<usize>, test: &Test<'_>) -> String {
    /// The page shows only one file.
    const FILE_INDEX: usize = 0;

    let lines: Vec<_> = code.lines().collect();
    let assertion = last_assertion(&lines, item);
    let mut html = String::new();
    for used in used_items(&lines, items, item) {
        // The test's comment is left out, because it becomes the page's introduction.
        let shown = if used == *item { test.attribute_line..used.end } else { used };
        html += &excerpt(code, FILE_INDEX, shown, assertion.clone());
    }
    html
}

fn markdown(path: &str, test: &Test<'_>, introduction: &str, excerpts: &str) -> String {
    format!(
        "# {title}\n\n{introduction}\n\n\
         The highlighted assertion shows the bug. The test passes, so this is what really happens.\n\n\
         <div class=\"trace-code is-alone\">\n\n{excerpts}</div>\n\n\
         [The whole file](mistakes.rs#L{first_line})\n\n\
         <link rel=\"stylesheet\" href=\"{root}docs/lab/trace.css\">\n",
        title = title_of_test(test.name),
        first_line = test.signature_line + 1,
        root = path_to_root(path),
    )
}

struct Test<'a> {
    name: &'a str,
    attribute_line: usize,
    signature_line: usize,
}

impl<'a> Test<'a> {
    /// Returns `None` if the item is not a test.
    fn parse(lines: &[&'a str], item: &Range<usize>) -> Option<Self> {
        let is_attribute = |index: usize| lines[index].starts_with("#[");
        let is_test_attribute = |index: usize| is_attribute(index) && lines[index].contains("test");

        let attribute_line = item.clone().find(|&index| is_test_attribute(index))?;
        let signature_line = (attribute_line..item.end).find(|&index| !is_attribute(index))?;
        Some(Self { name: declared(lines[signature_line])?, attribute_line, signature_line })
    }
}

/// Splits a file into its top-level items. Each starts with an unindented line after an empty one.
fn items(lines: &[&str]) -> Vec<Range<usize>> {
    let is_start = |&index: &usize| {
        let follows_gap = index == 0 || lines[index - 1].is_empty();
        follows_gap
            && lines[index].starts_with(|first: char| !first.is_whitespace() && first != '}')
    };
    let starts: Vec<_> = (0..lines.len()).filter(is_start).collect();
    // An item ends at the empty line before the next one.
    let ends = starts.iter().skip(1).map(|start| start - 1).chain([lines.len()]);
    starts.iter().zip(ends).map(|(start, end)| *start..end).collect()
}

/// Returns the test and every item that it uses, directly or not, in the file's order.
fn used_items(lines: &[&str], items: &[Range<usize>], test: &Range<usize>) -> Vec<Range<usize>> {
    let mut used = vec![test.clone()];
    let mut names = mentioned_names(&lines[test.clone()]);
    loop {
        let mut unused = items.iter().filter(|item| !used.contains(item));
        let next = unused.find(|&item| defines_any(&lines[item.clone()], &names));
        let Some(item) = next else { break };

        names.extend(mentioned_names(&lines[item.clone()]));
        used.push(item.clone());
    }
    used.sort_by_key(|item| item.start);
    used
}

fn mentioned_names<'a>(item: &[&'a str]) -> BTreeSet<&'a str> {
    let code = item.iter().filter(|line| !line.trim().starts_with("//"));
    code.flat_map(|line| identifiers(line)).collect()
}

fn defines_any(item: &[&str], names: &BTreeSet<&str>) -> bool {
    let top_level = item.iter().filter(|line| !line.starts_with([' ', '/']));
    top_level.filter_map(|line| defined_name(line)).any(|name| names.contains(name))
}

/// Returns the name that a line declares, or the type of an `impl`.
fn defined_name(line: &str) -> Option<&str> {
    let Some(header) = line.strip_prefix("impl") else { return declared(line) };
    let self_type = header.rsplit(" for ").next()?;
    identifiers(self_type).next()
}

/// Returns the lines of a test's last assertion, or an empty range if it has none.
fn last_assertion(lines: &[&str], test: &Range<usize>) -> Range<usize> {
    let start = test.clone().rfind(|&index| lines[index].trim().starts_with("assert"));
    let Some(start) = start else { return test.end..test.end };
    let last = (start..test.end).find(|&index| lines[index].ends_with(';'));
    start..last.map_or(test.end, |last| last + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    const CODE: &str = "\
use x::Y;

struct Other;

fn deep() {}

struct Used;

impl Used {
    fn new() {

        deep()
    }
}

/// Why.
#[test]
fn it_fails() {
    assert!(a);
    assert_eq!(
        Used, 1
    );
}
";

    #[test]
    fn a_page_shows_the_test_and_what_it_uses_and_highlights_the_last_assertion() {
        let pages = pages("a/tests/mistakes.rs", CODE, &[]);

        let [Page { path, title, markdown }] = &pages[..] else { panic!("there is one test") };
        assert_eq!(path, "a/tests/it_fails.md");
        assert_eq!(title, "It fails");
        for part in ["# It fails\n\nWhy.\n", "fn deep", "struct Used", "fn it_fails"] {
            assert!(markdown.contains(part), "{part}: {markdown}");
        }
        assert!(!markdown.contains("Other") && !markdown.contains("use x"), "{markdown}");
        let highlighted_lines = markdown.matches("is-bad").count();
        assert_eq!(highlighted_lines, 3, "`assert_eq!` has three lines: {markdown}");
    }
}
