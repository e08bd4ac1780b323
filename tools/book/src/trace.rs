//! Builds the page that shows a failing schedule step by step, next to the code.
//!
//! A test names its stored trace with `schedule.matches("tests/schedules/name.txt")`. That trace has
//! no line numbers, so each step is found again by the text of its line. In the browser,
//! `docs/lab/trace.js` steps through the result.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::{fs, iter};

use anyhow::{Context as _, ensure};

use crate::html::{HIDE_SIDEBAR, escape};
use crate::repository::{self, path_to_root};
use crate::source::{Page, declared, doc_comment, excerpt, identifiers, title_of_test};

/// Returns a page for each stored trace that the tests in a file name.
pub(crate) fn pages(root: &Path, path: &str, code: &str) -> anyhow::Result<Vec<Page>> {
    let Some((package, _)) = path.split_once("/tests/") else { return Ok(Vec::new()) };

    let mut pages = Vec::new();
    for (index, line) in code.lines().enumerate() {
        let Some(trace_path) = named_in(line) else { continue };
        let trace_path = format!("{package}/{trace_path}");
        let context = || format!("cannot make a page of {trace_path}");

        let trace = fs::read_to_string(root.join(&trace_path)).with_context(context)?;
        let files = source_files(root, package, path)?;
        pages.push(render(&files, index, &trace).with_context(context)?);
    }
    Ok(pages)
}

/// Returns the path of the stored trace that a line of a test names, relative to the package.
pub(crate) fn named_in(line: &str) -> Option<&str> {
    // rustfmt moves a long call to a line of its own.
    let call = line.trim().trim_start_matches("schedule");
    call.strip_prefix(".matches(\"")?.strip_suffix("\");")
}

pub(crate) struct File {
    pub(crate) path: String,
    pub(crate) text: String,
}

/// Reads all Rust files of a package, because a step may be in any of them.
///
/// The file at `first` comes first in the result.
pub(crate) fn source_files(root: &Path, package: &str, first: &str) -> anyhow::Result<Vec<File>> {
    let mut files = Vec::new();
    for file in repository::files(&root.join(package))? {
        if repository::is_source(&file, "rs") {
            let path = repository::with_slashes(file.strip_prefix(root)?);
            files.push(File { path, text: fs::read_to_string(file)? });
        }
    }
    files.sort_by_key(|file| file.path != first);
    Ok(files)
}

/// Renders the page of one test and its trace.
///
/// The test is in `files[0]`, and `matches_line` is the index of its call to `schedule.matches`.
fn render(files: &[File], matches_line: usize, trace: &str) -> anyhow::Result<Page> {
    let File { path, text } = &files[0];
    let (folder, file_name) = path.rsplit_once('/').context("the test is in no folder")?;
    let test = Test::containing(text, matches_line)?;
    let (introduction, explanation) =
        test.comment.split_once("\n\n").unwrap_or((&test.comment, ""));

    let viewer = Listing::new(files, test.lines.clone(), trace).render(trace)?;
    let title = title_of_test(test.name);
    let markdown = format!(
        "{HIDE_SIDEBAR}# {title}\n\n{introduction}\n\n{viewer}\n\n\
         {explanation}\n\n[The whole test]({file_name}#L{first_line})\n\n\
         <link rel=\"stylesheet\" href=\"{root}docs/lab/trace.css\">\n\
         <script src=\"{root}docs/lab/trace.js\"></script>\n",
        first_line = test.lines.start + 1,
        root = path_to_root(path),
    );
    Ok(Page { path: format!("{folder}/{}.md", test.name), title, markdown })
}

/// Renders the trace of a recipe in which the lines `changed` of the file at `path` are wrong.
///
/// The lines `test` of `files[0]` are the test that fails.
pub(crate) fn of_mutant(
    files: &[File],
    test: Range<usize>,
    trace: &str,
    path: &str,
    changed: Range<usize>,
) -> anyhow::Result<String> {
    let file = files.iter().position(|file| file.path == path).context("no file is changed")?;
    let lines: Vec<_> = files[file].text.lines().collect();
    let function = functions(&lines, None).into_iter().find(|all| all.contains(&changed.start));
    let function = function.context("the change is in no function")?;

    let mut listing = Listing::new(files, test.clone(), trace);
    listing.functions.insert(FunctionStart { file: 0, line: test.start }, test.end);
    listing.functions.insert(FunctionStart { file, line: function.start }, function.end);
    listing.change = Some(Location { file, function, step: changed });
    listing.render(trace)
}

struct Test<'a> {
    name: &'a str,
    comment: String,
    /// The indexes of the lines to show. They start at `fn` and stop before the assertions about
    /// the schedule, because the page shows the schedule itself.
    lines: Range<usize>,
}

impl<'a> Test<'a> {
    /// Finds the test that contains the line with this index.
    fn containing(code: &'a str, line: usize) -> anyhow::Result<Self> {
        let lines: Vec<_> = code.lines().collect();
        let attribute = lines[..line].iter().rposition(|line| *line == "#[test]");
        let attribute = attribute.context("the trace is not named in a test")?;
        let start = attribute + 1;

        let mut end =
            (start..line).find(|&index| lines[index].contains("schedule.")).unwrap_or(line);
        // A long assertion starts in the line above its arguments.
        if lines[end - 1].trim() == "assert_eq!(" {
            end -= 1;
        }
        Ok(Self {
            name: declared(lines[start]).context("the test has no name")?,
            comment: doc_comment(&lines[..attribute]),
            lines: start..end,
        })
    }
}

/// A thread of a trace. Each has its own column, so sorting by `indent` gives the column order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Thread<'a> {
    indent: usize,
    name: &'a str,
}

/// A line of a stored trace.
struct Step<'a> {
    thread: Thread<'a>,
    /// The path of the function that the step is in. A step in a closure has none.
    function: Option<&'a str>,
    text: &'a str,
}

impl<'a> Step<'a> {
    /// Parses the columns `FUNCTION  THREAD TEXT`, of which the first may be blank.
    ///
    /// Returns `None` for the line that says that steps were omitted.
    fn parse(line: &'a str) -> Option<Self> {
        let (function, rest) = if line.starts_with(' ') {
            (None, line)
        } else {
            let (function, rest) = line.split_once("  ")?;
            (Some(function), rest)
        };
        let rest = rest.trim_start();
        let (name, text) = rest.split_once(' ')?;
        if name == "..." {
            return None;
        }
        let thread = Thread { indent: line.len() - rest.len(), name };
        Some(Self { thread, function, text: text.trim_start() })
    }

    /// Describes a step that has no line of code: a preemption, or a wait at an unknown place.
    fn event(&self) -> Option<&'a str> {
        if let Some(rest) = self.text.strip_prefix("---- ") {
            return rest.strip_suffix(" ----");
        }
        self.text.strip_prefix("// ").filter(|remark| remark.starts_with("waits forever "))
    }
}

/// Renders the steps of a trace, and collects the functions in which they are.
struct Listing<'a> {
    files: &'a [File],
    /// The lines of the test, which is in `files[0]`.
    test: Range<usize>,
    /// The wrong lines, if the mistake is in the recipe and not in the test.
    change: Option<Location>,
    threads: BTreeSet<Thread<'a>>,
    /// The functions to show, each with the index of the line after it.
    functions: BTreeMap<FunctionStart, usize>,
    /// The index of the line that each thread has reached in each function.
    reached: BTreeMap<(&'a str, Option<&'a str>), usize>,
}

/// The indexes of a file and of a line in it. Functions are shown in this order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct FunctionStart {
    file: usize,
    line: usize,
}

/// Where the code of a step is. The ranges hold indexes of lines.
struct Location {
    file: usize,
    function: Range<usize>,
    step: Range<usize>,
}

impl<'a> Listing<'a> {
    fn new(files: &'a [File], test: Range<usize>, trace: &'a str) -> Self {
        // The last line is the failure.
        let steps = trace.trim_end().lines().rev().skip(1).filter_map(Step::parse);
        let threads = steps.map(|step| step.thread).collect();
        Self {
            files,
            test,
            change: None,
            threads,
            functions: BTreeMap::new(),
            reached: BTreeMap::new(),
        }
    }

    /// Renders the steps next to their code.
    fn render(mut self, trace: &'a str) -> anyhow::Result<String> {
        let (trace, failure) = trace.trim_end().rsplit_once('\n').context("the trace is empty")?;
        let mut steps = self.thread_names();
        for line in trace.lines() {
            steps += &self.add_line(line)?;
        }
        Ok(format!(
            "<div class=\"trace\">\n<ol>\n{steps}<li class=\"end\">{failure}</li>\n</ol>\n\
             <div class=\"trace-code\">\n\n{code}</div>\n</div>",
            failure = escape(failure),
            code = self.code(),
        ))
    }

    /// Returns the first list item, which has a heading for each column.
    fn thread_names(&self) -> String {
        let mut names = String::new();
        for thread in &self.threads {
            names += &format!("<b {}>{}</b>", self.attributes(thread), escape(thread.name));
        }
        format!("<li class=\"threads\">{names}</li>\n")
    }

    /// Returns the list item for a line of the trace, and remembers the function that it is in.
    fn add_line(&mut self, line: &'a str) -> anyhow::Result<String> {
        let Some(step) = Step::parse(line) else {
            return Ok(format!("<li class=\"mark\">{}</li>\n", escape(line.trim())));
        };
        if let Some(event) = step.event() {
            return Ok(format!("<li class=\"mark\">{}: {event}</li>\n", escape(step.thread.name)));
        }

        let (code, remark) = step.text.split_once("  // ").unwrap_or((step.text, ""));
        let mut link = String::new();
        if let Some(Location { file, function, step: lines }) = self.locate(&step, code) {
            if self.files[file].path.contains("/src/") {
                if self.change.is_none() {
                    // Omit the steps inside the library, because the mistake is in the test's code.
                    return Ok(String::new());
                }
                link += &format!(" data-function=\"{}\"", step.function.unwrap_or_default());
            }
            self.functions.insert(FunctionStart { file, line: function.start }, function.end);
            self.reached.insert((step.thread.name, step.function), lines.end - 1);
            link += &format!(" href=\"#l{file}-{}\" data-end=\"{}\"", lines.start + 1, lines.end);
        } else {
            // A mutant's trace is not recorded again after every edit, so its lines may be gone.
            let function = step.function.unwrap_or("a closure");
            ensure!(self.change.is_some(), "no line of {function} has `{code}`");
        }

        let tag = if code.starts_with("// ") { "i" } else { "code" };
        Ok(format!(
            "<li {attributes}><a{link}><{tag}>{code}</{tag}></a><i>{remark}</i></li>\n",
            attributes = self.attributes(&step.thread),
            code = escape(code.trim_start_matches("// ")),
            remark = escape(remark),
        ))
    }

    /// Renders the functions that contain the steps.
    fn code(&self) -> String {
        let mut html = String::new();
        for (start, &end) in &self.functions {
            let File { path, text } = &self.files[start.file];
            let name = path.rsplit('/').next().unwrap_or(path);
            let change = self.change.as_ref().filter(|change| change.file == start.file);
            let highlighted = change.map_or(0..0, |change| change.step.clone());
            let function = excerpt(text, start.file, start.line..end, highlighted);
            html += &format!("<p>{name}</p>\n{function}");
        }
        html
    }

    /// Returns the HTML attributes that give an element the color and column of a thread.
    fn attributes(&self, thread: &Thread<'_>) -> String {
        let column = self.threads.iter().take_while(|other| *other < thread).count();
        let position = column as f64 / (self.threads.len() - 1).max(1) as f64;
        format!("class=\"t{column}\" style=\"--column: {position}\"")
    }

    /// Finds the lines that contain the `code` of a step.
    ///
    /// It searches the test first, and then the functions that match the step's. If several lines of
    /// a function match, it prefers the first one that the thread has not passed yet.
    fn locate(&self, step: &Step<'a>, code: &str) -> Option<Location> {
        let reached = self.reached.get(&(step.thread.name, step.function)).copied().unwrap_or(0);
        for (file, File { text, .. }) in self.files.iter().enumerate() {
            let lines: Vec<_> = text.lines().collect();
            let test = (file == 0).then(|| self.test.clone());

            for function in test.clone().into_iter().chain(functions(&lines, step.function)) {
                let Some(first) = find_code(&lines, function.clone(), code) else { continue };
                let rest = reached.max(function.start)..function.end;
                let step = find_code(&lines, rest, code).unwrap_or(first);
                // A function inside the test is shown as a part of the test.
                let enclosing = test.filter(|test| test.contains(&function.start));
                return Some(Location { file, function: enclosing.unwrap_or(function), step });
            }
        }
        None
    }
}

/// Returns the line ranges of the functions that are named like the last segment of `path`, or of
/// all functions if it is `None`. Those of the type in the segment before it come first.
///
/// This relies on rustfmt, which gives the closing brace the same indent as the signature.
pub(crate) fn functions(lines: &[&str], path: Option<&str>) -> Vec<Range<usize>> {
    let mut segments = path.unwrap_or_default().rsplit("::");
    let name = segments.next().filter(|name| !name.is_empty());
    let owner = segments.next();

    let mut found = Vec::new();
    for (start, line) in lines.iter().enumerate() {
        if !line.contains("fn ") || (name.is_some() && declared(line) != name) {
            continue;
        }
        let indent = &line[..line.len() - line.trim_start().len()];
        let closing_line = format!("{indent}}}");
        let last = (start..lines.len()).find(|&index| lines[index] == closing_line);
        found.push(start..last.unwrap_or(start) + 1);
    }
    found.sort_by_cached_key(|function| {
        let header = lines[..function.start].iter().rfind(|line| line.starts_with("impl"));
        !identifiers(header.unwrap_or(&"")).any(|word| Some(word) == owner)
    });
    found
}

/// Returns the first lines within `range` that contain `code`.
pub(crate) fn find_code(lines: &[&str], range: Range<usize>, code: &str) -> Option<Range<usize>> {
    let end = range.end;
    range.into_iter().find_map(|start| {
        let count = matching_lines(&lines[start..end], code)?;
        Some(start..start + count)
    })
}

/// Returns how many lines `code` spans, if `lines` start with it.
fn matching_lines(lines: &[&str], code: &str) -> Option<usize> {
    let first = lines.first()?;
    if let Some(note) = code.strip_prefix("// ") {
        return prints_note(first, note).then_some(1);
    }

    let code = without_spaces_and_comments(code);
    let first = without_spaces_and_comments(first);
    let mut joined = start_of_code(&first, &code)?.to_owned();

    // A trace joins the lines of a statement, so add lines for as long as they agree with it.
    let mut count = 1;
    while joined.len() < code.len() && code.starts_with(&joined) {
        joined += &without_spaces_and_comments(lines.get(count)?);
        count += 1;
    }
    joined.starts_with(&code).then_some(count)
}

/// Returns the rest of `line` from where `code` may start in it. Neither may contain whitespace.
///
/// A trace has only the body of a one-line closure or async block, so it can start after `|` or `{`.
fn start_of_code<'a>(line: &'a str, code: &str) -> Option<&'a str> {
    let bodies = line.match_indices(['|', '{']).map(|(index, _)| &line[index + 1..]);
    let mut candidates = iter::once(line).chain(bodies).filter(|rest| !rest.is_empty());
    candidates.find(|&rest| code.starts_with(rest) || rest.starts_with(code))
}

/// Returns whether a line such as `note!("reads {seen}")` can print a note such as "reads 0".
fn prints_note(line: &str, note: &str) -> bool {
    let Some((_, arguments)) = line.split_once("note!(\"") else { return false };
    let template = arguments.split('"').next().unwrap_or_default();

    // Literal text and placeholders alternate. The note must contain the literals in their order.
    let mut rest = note;
    for literal in template.split(['{', '}']).step_by(2) {
        let Some((_, after)) = rest.split_once(literal) else { return false };
        rest = after;
    }
    true
}

/// Normalizes code, so that it can be compared regardless of its formatting.
fn without_spaces_and_comments(code: &str) -> String {
    let lines = code.lines().filter_map(|line| line.split("// ").next());
    lines.flat_map(str::split_whitespace).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEST: &str = "\
fn other() {
    a.send(1);
}

/// What it does.
///
/// So do not.
#[test]
fn it_fails() {
    let schedule = fails(|| {
        a.send(
            1, // one
        );
        note!(\"sent {n} of 2\");
    });
    schedule.matches(\"tests/it.txt\");
}
";

    fn page(trace: &str) -> anyhow::Result<String> {
        let file = File { path: "x/tests/t.rs".to_owned(), text: TEST.to_owned() };
        let matches_line = TEST.lines().position(|line| line.contains("schedule.matches")).unwrap();
        Ok(render(&[file], matches_line, trace)?.markdown)
    }

    #[test]
    fn a_closure_finds_its_line() {
        let lines = ["(1..=3).for_each(|n| jobs.send(n).unwrap());", "x"];
        assert_eq!(matching_lines(&lines, "jobs.send(n).unwrap()"), Some(1));
        assert_eq!(matching_lines(&lines, "jobs.send(m).unwrap()"), None);
    }

    #[test]
    fn each_step_finds_its_line() {
        let page =
            page("  main a.send(1, );\n      T1   // sent 1 of 2\nT1 panicked: no\n").unwrap();
        assert!(page.contains("# It fails\n\nWhat it does.\n"), "{page}");
        assert!(page.contains("href=\"#l0-11\" data-end=\"13\"><code>a.send("), "{page}");
        assert!(page.contains("href=\"#l0-14\" data-end=\"14\"><i>sent 1 of 2"), "{page}");
        assert!(page.contains("So do not.\n\n[The whole test](t.rs#L9)"), "{page}");
    }

    #[test]
    fn named_threads_keep_the_order_of_their_columns() {
        let trace =
            "      baker ---- preempted ----\n  ... steps omitted\n  main a.send(1, );\nend\n";
        let page = page(trace).unwrap();
        assert!(
            page.contains(">main</b><b class=\"t1\" style=\"--column: 1\">baker</b></li>"),
            "{page}"
        );
        assert!(page.contains("<li class=\"mark\">baker: preempted</li>"), "{page}");
    }

    #[test]
    fn a_step_without_its_line_is_an_error() {
        for step in ["a.send(2);", "// sent it", "a.send(1); b"] {
            assert!(page(&format!("  main {step}\nmain panicked: no\n")).is_err(), "{step}");
        }
    }
}
