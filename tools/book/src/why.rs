//! Builds the pages "Why is this line here?". Each changes a line of a recipe, and shows what breaks.
//!
//! The runs were recorded in `docs/why` by `tools/testing/mutator`, so nothing is compiled or run here. A
//! mark is found again by the name of its function and the text of its lines. If those were edited,
//! the mark is left out, so that a reader who experiments with a recipe can still open the book.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;

use anyhow::{Context as _, ensure};
use serde::Deserialize;

use crate::html::HIDE_SIDEBAR;
use crate::repository::{self, path_to_root};
use crate::source::{Page, title_of_test};
use crate::test_names::NamedTest;
use crate::trace::{self, File};

pub(crate) const QUESTION: &str = "Why is this line here?";
/// The number of unchanged lines that are shown above and below a change.
const CONTEXT: usize = 3;

#[derive(Deserialize)]
struct Marks {
    mark: Vec<Mark>,
}

#[derive(Deserialize)]
struct Mark {
    file: String,
    /// Starts with the name of the function, as in ``Queue::push: delete `x` ``.
    mutant: String,
    guarantee: String,
    cause: String,
    /// The test program and the path of the test, as in `schedules lock::a_test`.
    test: String,
    before: String,
    after: String,
    /// A test that only fails an assertion has none.
    run: Option<Run>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Run {
    Trace(String),
    Diagram(String),
}

/// A mark, and the indexes of its lines in the current source.
pub(crate) struct Marked {
    mark: Mark,
    pub(crate) lines: Range<usize>,
    /// The URL of its page, relative to that of the source file.
    pub(crate) page: String,
}

/// Returns the marks of a source file, from top to bottom.
pub(crate) fn marks(root: &Path, path: &str, code: &str) -> anyhow::Result<Vec<Marked>> {
    let Some((package, name)) = path.split_once("/src/") else { return Ok(Vec::new()) };
    let recipe = package.rsplit('/').next().unwrap_or(package);
    let list = format!("docs/why/{recipe}.toml");
    let Ok(text) = fs::read_to_string(root.join(&list)) else { return Ok(Vec::new()) };
    let all: Marks = toml::from_str(&text).with_context(|| format!("cannot read {list}"))?;

    let mut marks = Vec::new();
    for (number, mark) in (1..).zip(all.mark.into_iter().filter(|mark| mark.file == path)) {
        if let Some(lines) = mark.locate(code) {
            let page = format!("why-{}-{number}.html", name.trim_end_matches(".rs"));
            marks.push(Marked { mark, lines, page });
        }
    }
    marks.sort_by_key(|marked| marked.lines.start);
    Ok(marks)
}

/// Fails if a marked line can no longer be found, and names each of them.
pub(crate) fn check_marks(root: &Path) -> anyhow::Result<()> {
    let mut lost = String::new();
    for (list, marks) in all_marks(root)? {
        for mark in marks {
            let code = fs::read_to_string(root.join(&mark.file)).unwrap_or_default();
            if mark.locate(&code).is_none() {
                let line = mark.before.lines().next().unwrap_or_default();
                let function = mark.function();
                lost += &format!("  {}, in `{function}`: `{line}` (marked in {list})\n", mark.file);
            }
        }
    }
    ensure!(
        lost.is_empty(),
        "the book explains these lines, but cannot find them:\n{lost}\
         tools/testing/mutator/README.md says how to record them again"
    );
    Ok(())
}

/// Returns the test of every mark.
pub(crate) fn tests(root: &Path) -> anyhow::Result<Vec<NamedTest>> {
    let mut tests = Vec::new();
    for (list, marks) in all_marks(root)? {
        for mark in marks {
            tests.push(NamedTest { page: list.clone(), source: mark.file, path: mark.test });
        }
    }
    Ok(tests)
}

/// Returns the marks of all recipes, by the path of the file that lists them.
fn all_marks(root: &Path) -> anyhow::Result<BTreeMap<String, Vec<Mark>>> {
    let mut all = BTreeMap::new();
    let lists = repository::files(&root.join("docs/why"))?;
    for list in lists.iter().filter(|file| repository::is_source(file, "toml")) {
        let name = repository::with_slashes(list.strip_prefix(root)?);
        let text = fs::read_to_string(list)?;
        let marks: Marks = toml::from_str(&text).with_context(|| format!("cannot read {name}"))?;
        all.insert(name, marks.mark);
    }
    Ok(all)
}

/// Returns the list of marks at the top of a source file's page.
pub(crate) fn index(marks: &[Marked]) -> String {
    if marks.is_empty() {
        return String::new();
    }
    let mut text = format!(
        "**{QUESTION}** Each line with a red number is needed for a guarantee. \
         Select one to see what goes wrong if it is changed.\n\n"
    );
    for Marked { mark, lines, page } in marks {
        let number = lines.start + 1;
        text +=
            &format!("- [Line {number} in `{}`]({page}): {}\n", mark.function(), mark.guarantee);
    }
    text + "\n"
}

/// Returns a page for each mark of a source file.
pub(crate) fn pages(
    root: &Path,
    path: &str,
    code: &str,
    marks: &[Marked],
) -> anyhow::Result<Vec<Page>> {
    let Some((folder, name)) = path.rsplit_once('/') else { return Ok(Vec::new()) };
    let mut pages = Vec::new();
    for (position, marked) in marks.iter().enumerate() {
        let Marked { mark, lines, page } = marked;
        let next = marks.get(position + 1).map(|next| format!("[Next marked line]({})", next.page));
        let markdown = format!(
            "{HIDE_SIDEBAR}<link rel=\"stylesheet\" href=\"{root}docs/lab/trace.css\">\n\n\
             # {QUESTION}\n\n\
             [Line {number} of {name}]({name}#L{number}) is in `{function}`. {what_if}\n\n\
             ```diff\n{diff}```\n\n\
             **This guarantee breaks:** {guarantee}\n\n**Why:** {cause}\n\n\
             With the change, the test \"{test}\" fails.\n\n{run}\n\n{next}\n",
            function = mark.function(),
            number = lines.start + 1,
            what_if = mark.what_if(),
            diff = marked.diff(code),
            guarantee = mark.guarantee,
            cause = mark.cause,
            test = title_of_test(mark.test_name()),
            run = marked.run(root, path)?,
            next = next.unwrap_or_default(),
            root = path_to_root(path),
        );
        let path = format!("{folder}/{}", page.replace(".html", ".md"));
        pages.push(Page { path, title: QUESTION.to_owned(), markdown });
    }
    Ok(pages)
}

impl Mark {
    fn function(&self) -> &str {
        self.mutant.split(": ").next().unwrap_or_default()
    }

    fn test_name(&self) -> &str {
        self.test.rsplit([' ', ':']).next().unwrap_or_default()
    }

    fn locate(&self, code: &str) -> Option<Range<usize>> {
        let lines: Vec<_> = code.lines().collect();
        let function = trace::functions(&lines, Some(self.function())).into_iter().next()?;
        trace::find_code(&lines, function, &self.before)
    }

    fn what_if(&self) -> &str {
        match self.mutant.split(' ').nth(1) {
            Some("delete") => "What if this statement were deleted?",
            Some("swap") => "What if this statement and the next one were swapped?",
            Some("unlock") => "What if the lock were released for a moment before this line?",
            _ => "What if this line were changed as follows?",
        }
    }
}

impl Marked {
    /// Returns the change in the format of `diff`.
    fn diff(&self, code: &str) -> String {
        let lines: Vec<_> = code.lines().collect();
        let Range { start, end } = self.lines;
        let (added, end) = match self.mark.after.strip_suffix(&self.mark.before) {
            Some(inserted) => (inserted, start),
            None => (self.mark.after.as_str(), end),
        };
        let signed = |sign: char, line: &str| format!("{sign}{line}\n");
        let indented = |line| format!("{}{line}", indent(lines[start]));

        let mut diff = String::new();
        diff.extend(
            lines[start.saturating_sub(CONTEXT)..start].iter().map(|line| signed(' ', line)),
        );
        diff.extend(lines[start..end].iter().map(|line| signed('-', line)));
        diff.extend(added.lines().map(|line| signed('+', &indented(line))));
        diff.extend(lines[end..].iter().take(CONTEXT).map(|line| signed(' ', line)));
        diff
    }

    /// Renders the recorded run, if there is one.
    fn run(&self, root: &Path, path: &str) -> anyhow::Result<String> {
        Ok(match &self.mark.run {
            Some(Run::Trace(steps)) => {
                let (package, _) = path.split_once("/src/").context("a mark is in `src`")?;
                let mut files = trace::source_files(root, package, path)?;
                let changed = self.apply(&mut files[0].text);
                let test = self.move_test_to_front(&mut files);
                format!(
                    "{}\n\n<script src=\"{}docs/lab/trace.js\"></script>",
                    trace::of_mutant(&files, test, steps, path, changed)?,
                    path_to_root(path),
                )
            }
            Some(Run::Diagram(html)) => {
                let style = fs::read_to_string(root.join("tools/simnet/src/diagram.css"))?;
                format!("<style>\n{style}</style>\n\n{html}")
            }
            None => String::new(),
        })
    }

    /// Makes the change in a source file, and returns the lines that it now has.
    fn apply(&self, code: &mut String) -> Range<usize> {
        let mut lines: Vec<_> = code.lines().map(str::to_owned).collect();
        let indent = indent(&lines[self.lines.start]).to_owned();
        let after = if self.mark.after.is_empty() { "// deleted" } else { &self.mark.after };
        lines.splice(self.lines.clone(), after.lines().map(|line| format!("{indent}{line}")));
        *code = lines.join("\n");
        self.lines.start..self.lines.start + after.lines().count()
    }

    /// Puts the file of the test first, and returns the test's lines. A renamed test has none.
    fn move_test_to_front(&self, files: &mut [File]) -> Range<usize> {
        let program = self.mark.test.split(' ').next().unwrap_or_default();
        for (index, File { path, text }) in files.iter().enumerate() {
            let lines: Vec<_> = text.lines().collect();
            if path.contains(&format!("/tests/{program}"))
                && let Some(test) = trace::functions(&lines, Some(self.mark.test_name())).pop()
            {
                files[..=index].rotate_right(1);
                return test;
            }
        }
        0..0
    }
}

fn indent(line: &str) -> &str {
    &line[..line.len() - line.trim_start().len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    const CODE: &str = "\
impl Drop for Waiter {
    fn drop(&mut self) {
        self.wake();
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.release();
        self.wake();
    }
}
";

    const MARK: &str = r#"
        file = "a/b/src/lock.rs"
        mutant = "Permit::drop: delete `self.wake();`"
        guarantee = ""
        cause = ""
        test = "schedules gone"
        before = "self.wake();"
        after = ""
    "#;

    fn mark() -> Mark {
        toml::from_str(MARK).unwrap()
    }

    #[test]
    fn a_mark_follows_its_line_until_that_line_is_edited() {
        assert_eq!(mark().locate(CODE), Some(9..10));
        assert_eq!(mark().locate(&CODE.replace("self.release();", "a();\nb();")), Some(10..11));
        assert_eq!(mark().locate(&CODE.replace("wake();", "wake(); // Why.")), Some(9..10));
        assert_eq!(mark().locate(&CODE.replace("wake()", "wake_all()")), None);
    }

    #[test]
    fn a_trace_is_still_shown_after_its_test_and_its_other_lines_were_edited() {
        let files = [File { path: mark().file, text: CODE.to_owned() }];
        let steps = "Permit::drop  main self.gone();\nPermit::drop  main self.wake();\ndeadlock";
        let html = trace::of_mutant(&files, 0..0, steps, &files[0].path, 9..10).unwrap();
        assert!(html.contains("<code>self.gone();"), "{html}");
        assert!(html.contains("href=\"#l0-10\" data-end=\"10\"><code>self.wake();"), "{html}");
    }

    #[test]
    fn a_marked_line_that_is_gone_is_named() {
        let root = tempfile::tempdir().unwrap();
        let lists = root.path().join("docs/why");
        fs::create_dir_all(&lists).unwrap();
        fs::write(lists.join("b.toml"), format!("[[mark]]{MARK}")).unwrap();
        fs::write(lists.join(".DS_Store"), [0xff]).unwrap();

        let error = check_marks(root.path()).unwrap_err().to_string();

        assert!(error.contains("a/b/src/lock.rs, in `Permit::drop`: `self.wake();`"), "{error}");
    }

    #[test]
    fn every_marked_line_exists() {
        check_marks(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")).unwrap();
    }
}
