//! Builds the page of a mistake that has no trace. It shows the test and the items that it uses, and
//! highlights the assertion that demonstrates the bug.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::source::{declared, identifiers};
use crate::story::{Page, excerpt};

/// Makes a page for each test in a `mistakes.rs` that does not have one yet.
pub(crate) fn pages(path: &str, code: &str, known: &[Page]) -> Vec<Page> {
    let Some(folder) = path.strip_suffix("/mistakes.rs") else { return Vec::new() };
    let lines: Vec<_> = code.lines().collect();
    let blocks = blocks(&lines);
    let tests = blocks.iter().filter_map(|test| {
        let start = test.clone().find(|line| lines[*line].starts_with("#[")
            && lines[*line].contains("test"))?;
        let line = (start..test.end).find(|line| !lines[*line].starts_with("#["))?;
        let name = declared(lines[line])?;
        let page = format!("{folder}/{name}.md");
        if known.iter().any(|known| known.path == page) {
            return None;
        }
        let about = lines[test.start..start].iter().filter_map(|line| line.strip_prefix("///"));
        let about = about.map(str::trim).collect::<Vec<_>>().join("\n");
        let title = name.replace('_', " ");
        let title = title[..1].to_uppercase() + &title[1..];
        let proof = proof(&lines, test);
        let is_test = |block: &Range<usize>| block.start == test.start;
        let used = used(&lines, &blocks, test).into_iter();
        let used = used.map(|block| if is_test(&block) { start..block.end } else { block });
        let mut shown: String = used.map(|block| excerpt("", code, 0, block)).collect();
        for line in proof {
            let id = format!("id=\"l0-{}\"", line + 1);
            shown = shown.replace(&id, &format!("class=\"at is-on is-bad\" {id}"));
        }
        let markdown = format!(
            "# {title}\n\n{about}\n\nThe highlighted assertion shows the bug. The test passes, so this is what really happens.\n\n\
             <div class=\"story-code is-alone\">\n\n{shown}</div>\n\n[The whole file](mistakes.rs#L{})\n\n\
             <link rel=\"stylesheet\" href=\"{}docs/book/lab/story.css\">\n",
            line + 1,
            "../".repeat(folder.split('/').count()),
        );
        Some(Page { path: page, title, markdown })
    });
    tests.collect()
}

/// Splits a file into its top-level items. Each starts with an unindented line after an empty one.
fn blocks(lines: &[&str]) -> Vec<Range<usize>> {
    let is_start = |at: &usize| {
        let follows_gap = *at == 0 || lines[at - 1].is_empty();
        follows_gap && lines[*at].starts_with(|first: char| !first.is_whitespace() && first != '}')
    };
    let starts: Vec<_> = (0..lines.len()).filter(is_start).collect();
    let ends = starts.iter().skip(1).map(|start| start - 1).chain([lines.len()]);
    starts.iter().zip(ends).map(|(start, end)| *start..end).collect()
}

/// Returns the test and every item that it uses, directly or not, in the file's order.
fn used(lines: &[&str], blocks: &[Range<usize>], test: &Range<usize>) -> Vec<Range<usize>> {
    let words = |block: &Range<usize>| {
        let code = lines[block.clone()].iter().filter(|line| !line.trim().starts_with("//"));
        code.flat_map(|line| identifiers(line)).collect::<BTreeSet<_>>()
    };
    let mut seen = BTreeSet::from([test.start]);
    let mut names = words(test);
    loop {
        let next = blocks.iter().find(|block| {
            let items = lines[(*block).clone()].iter().filter(|line| !line.starts_with([' ', '/']));
            !seen.contains(&block.start)
                && items.filter_map(|line| item(line)).any(|name| names.contains(name))
        });
        let Some(block) = next else { break };
        seen.insert(block.start);
        names.extend(words(block));
    }
    blocks.iter().filter(|block| seen.contains(&block.start)).cloned().collect()
}

/// Returns the name that a line declares, or the type of an `impl`.
fn item(line: &str) -> Option<&str> {
    let Some(of) = line.strip_prefix("impl") else { return declared(line) };
    let of = of.rsplit(" for ").next()?.trim_start();
    identifiers(of).next()
}

/// Returns the lines of a test's last assertion.
fn proof(lines: &[&str], test: &Range<usize>) -> Range<usize> {
    let is_proof = |line: &usize| lines[*line].trim().starts_with("assert");
    let start = test.clone().rev().find(is_proof).unwrap_or(test.end);
    let end = (start..test.end).find(|line| lines[*line].ends_with(';'));
    start..end.map_or(test.end, |end| end + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_has_the_test_what_it_uses_and_its_proof() {
        let code = "use x::Y;\n\nstruct Other;\n\nfn deep() {}\n\nstruct Used;\n\nimpl Used {\n    fn new() {\n\n        \
                    deep()\n    }\n}\n\n/// Why.\n#[test]\nfn it_fails() {\n    assert!(a);\n    assert_eq!(\n        Used, 1\n    );\n}\n";
        let pages = pages("a/tests/mistakes.rs", code, &[]);
        let [Page { path, title, markdown }] = &pages[..] else { panic!("one test") };
        assert_eq!((&**path, &**title), ("a/tests/it_fails.md", "It fails"));
        for part in ["# It fails\n\nWhy.\n", "fn deep", "struct Used", "fn it_fails"] {
            assert!(markdown.contains(part), "{part}: {markdown}");
        }
        assert!(!markdown.contains("Other") && !markdown.contains("use x"), "{markdown}");
        assert_eq!(markdown.matches("is-bad").count(), 3, "{markdown}");
    }
}
