//! A mistake that needs no schedule: its test, with what it uses of its file, and the line that proves it marked.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::source::declared;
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
        if known.iter().any(|it| it.path == page) {
            return None;
        }
        let about = lines[test.start..start].iter().filter_map(|line| line.strip_prefix("///"));
        let about = about.map(str::trim).collect::<Vec<_>>().join("\n");
        let title = name.replace('_', " ");
        let title = title[..1].to_uppercase() + &title[1..];
        let proof = proof(&lines, test);
        let is_test = |block: &Range<usize>| block.start == test.start;
        let used = used(&lines, &blocks, test).into_iter();
        let used = used.map(|it| if is_test(&it) { start..it.end } else { it });
        let mut shown: String = used.map(|block| excerpt("", code, 0, block)).collect();
        for line in proof {
            let id = format!("id=\"l0-{}\"", line + 1);
            shown = shown.replace(&id, &format!("class=\"at is-on is-bad\" {id}"));
        }
        let markdown = format!(
            "# {title}\n\n{about}\n\nThis test passes, so what the red line says is what happens.\n\n\
             <div class=\"story-code is-alone\">\n\n{shown}</div>\n\n[The whole file](mistakes.rs#L{})\n\n\
             <link rel=\"stylesheet\" href=\"{}docs/book/lab/story.css\">\n",
            line + 1,
            "../".repeat(folder.split('/').count()),
        );
        Some(Page { path: page, title, markdown })
    });
    tests.collect()
}

/// What stands together, and what belongs to it: a new one begins behind an empty line, at the margin.
fn blocks(lines: &[&str]) -> Vec<Range<usize>> {
    let is_start = |at: &usize| {
        let is_behind = *at == 0 || lines[at - 1].is_empty();
        is_behind && lines[*at].starts_with(|it: char| !it.is_whitespace() && it != '}')
    };
    let starts: Vec<_> = (0..lines.len()).filter(is_start).collect();
    let ends = starts.iter().skip(1).map(|start| start - 1).chain([lines.len()]);
    starts.iter().zip(ends).map(|(start, end)| *start..end).collect()
}

/// The test, and all that it names, in the file's order.
fn used(lines: &[&str], blocks: &[Range<usize>], test: &Range<usize>) -> Vec<Range<usize>> {
    let words = |block: &Range<usize>| {
        let code = lines[block.clone()].iter().filter(|line| !line.trim().starts_with("//"));
        code.flat_map(|line| line.split(|it: char| !it.is_alphanumeric() && it != '_'))
            .collect::<BTreeSet<_>>()
    };
    let mut seen = BTreeSet::from([test.start]);
    let mut names = words(test);
    loop {
        let next = blocks.iter().find(|block| {
            let items = lines[(*block).clone()].iter().filter(|line| !line.starts_with([' ', '/']));
            !seen.contains(&block.start)
                && items.filter_map(|it| item(it)).any(|it| names.contains(it))
        });
        let Some(block) = next else { break };
        seen.insert(block.start);
        names.extend(words(block));
    }
    blocks.iter().filter(|block| seen.contains(&block.start)).cloned().collect()
}

/// What a line declares, or the type of an `impl`.
fn item(line: &str) -> Option<&str> {
    let Some(of) = line.strip_prefix("impl") else { return declared(line) };
    let of = of.rsplit(" for ").next()?.trim_start();
    of.split(|it: char| !it.is_alphanumeric() && it != '_').next()
}

/// The last thing that a test asserts.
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
