//! Builds the page that shows a failing schedule step by step, next to the code.
//!
//! A test names its stored trace with `schedule.matches("tests/schedules/name.txt")`. That trace has no
//! line numbers, so each step is found again by the text of its line.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::ops::Range;
use std::path::Path;
use std::{fs, iter};

use anyhow::Context as _;

use crate::book;
use crate::html::HIDE_SIDEBAR;
use crate::source::declared;

pub(crate) struct Page {
    pub(crate) path: String,
    pub(crate) title: String,
    pub(crate) markdown: String,
}

/// Returns a page for each stored trace that the tests in a file name.
pub(crate) fn pages(root: &Path, path: &str, code: &str) -> anyhow::Result<Vec<Page>> {
    let Some((package, _)) = path.split_once("/tests/") else { return Ok(Vec::new()) };
    let mut pages = Vec::new();
    for (at, line) in code.lines().enumerate() {
        let stored = line.trim().strip_prefix("schedule.matches(\"");
        let Some(stored) = stored.and_then(|rest| rest.strip_suffix("\");")) else { continue };
        let stored = format!("{package}/{stored}");
        let page = fs::read_to_string(root.join(&stored)).map_err(anyhow::Error::from);
        let page = page.and_then(|trace| {
            let mut files = vec![File { path: path.to_owned(), text: code.to_owned() }];
            // A step may also be in any other source file of the package.
            for file in book::files(&root.join(package))? {
                let other = file.strip_prefix(root)?.display().to_string();
                if file.extension().is_some_and(|extension| extension == "rs") && other != path {
                    files.push(File { path: other, text: fs::read_to_string(file)? });
                }
            }
            render(&files, at, &trace)
        });
        pages.push(page.with_context(|| format!("cannot make a page of {stored}"))?);
    }
    Ok(pages)
}

struct File {
    path: String,
    text: String,
}

/// Returns the page of the test that names its trace in line `at` of the first file.
fn render(files: &[File], at: usize, trace: &str) -> anyhow::Result<Page> {
    let lines: Vec<_> = files[0].text.lines().collect();
    let test = lines[..at].iter().rposition(|line| *line == "#[test]").context("it has no test")?;
    let name = declared(lines[test + 1]).context("the test has no name")?;
    let comment = lines[..test].iter().rev().map_while(|line| line.strip_prefix("///"));
    let comment: Vec<_> = comment.map(str::trim).collect();
    let comment = comment.into_iter().rev().collect::<Vec<_>>().join("\n");
    let (what, why) = comment.split_once("\n\n").unwrap_or((&comment, ""));
    // The assertions about the schedule are left out, because the page shows the same.
    let end = (test..at).find(|line| lines[*line].contains("schedule.")).unwrap_or(at);
    let own = test + 1..end - usize::from(lines[end - 1].trim() == "assert_eq!(");

    let (trace, end) = trace.trim_end().rsplit_once('\n').context("it is empty")?;
    let threads: BTreeSet<_> = trace.lines().filter_map(parse).map(|step| step.thread).collect();
    let style = |thread: &Thread<'_>| {
        let column = threads.range(..thread).count();
        let place = column as f64 / (threads.len() - 1).max(1) as f64;
        format!("class=\"t{column}\" style=\"--at: {place}\"")
    };
    let mut steps = String::new();
    for thread in &threads {
        let _ = write!(steps, "<b {}>{}</b>", style(thread), escape(thread.name));
    }
    steps = format!("<li class=\"heads\">{steps}</li>\n");
    let mut shown = BTreeMap::new();
    for line in trace.lines() {
        let Some(Step { thread, function, text }) = parse(line) else {
            let _ = writeln!(steps, "<li class=\"mark\">{}</li>", escape(line.trim()));
            continue;
        };
        // A preemption has no line of code, and neither has a task that waits at an unknown place.
        let preemption = text.strip_prefix("---- ").and_then(|rest| rest.strip_suffix(" ----"));
        let wait = text.strip_prefix("// ").filter(|remark| remark.starts_with("waits forever "));
        if let Some(mark) = preemption.or(wait) {
            let _ = writeln!(steps, "<li class=\"mark\">{}: {mark}</li>", escape(thread.name));
            continue;
        }
        let task = style(&thread);
        let (code, remark) = text.split_once("  // ").unwrap_or((text, ""));
        let remark = escape(remark);
        let found = find(files, &own, function, code);
        let (file, block, Range { start, end }) =
            found.with_context(|| format!("no line of {function} has `{code}`"))?;
        if files[file].path.contains("/src/") {
            continue; // The steps inside a variant are not part of the mistake.
        }
        shown.insert((file, block.start), block.end);
        let tag = if code.starts_with("// ") { "i" } else { "code" };
        let code = escape(code.trim_start_matches("// "));
        let _ = writeln!(
            steps,
            "<li {task}><a href=\"#l{file}-{}\" data-end=\"{end}\"><{tag}>{code}</{tag}></a><i>{remark}</i></li>",
            start + 1,
        );
    }
    let code: String = shown
        .into_iter()
        .map(|((at, start), end)| excerpt(&files[at].path, &files[at].text, at, start..end))
        .collect();
    let (folder, file) = files[0].path.rsplit_once('/').context("it is in no folder")?;
    let up = "../".repeat(folder.split('/').count());
    let title = name.replace('_', " ");
    let title = title[..1].to_uppercase() + &title[1..];
    let markdown = format!(
        "{HIDE_SIDEBAR}# {title}\n\n{what}\n\n<div class=\"story\">\n<ol>\n{steps}<li class=\"end\">{}</li>\n</ol>\n\
         <div class=\"story-code\">\n\n{code}</div>\n</div>\n\n{why}\n\n[The whole test]({file}#L{})\n\n\
         <link rel=\"stylesheet\" href=\"{up}docs/book/lab/story.css\">\n\
         <script src=\"{up}docs/book/lab/story.js\"></script>\n",
        escape(end),
        test + 2,
    );
    Ok(Page { path: format!("{folder}/{name}.md"), title, markdown })
}

/// Threads are ordered by their columns in the trace.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Thread<'a> {
    indent: usize,
    name: &'a str,
}

/// A line of a stored trace. The function is empty in a closure.
struct Step<'a> {
    thread: Thread<'a>,
    function: &'a str,
    text: &'a str,
}

/// Returns `None` for the line that stands for omitted steps.
fn parse(line: &str) -> Option<Step<'_>> {
    let (function, rest) = if line.starts_with(' ') { ("", line) } else { line.split_once("  ")? };
    let rest = rest.trim_start();
    let (name, text) = rest.split_once(' ').filter(|(name, _)| *name != "...")?;
    let thread = Thread { indent: line.len() - rest.len(), name };
    Some(Step { thread, function, text: text.trim_start() })
}

/// The index of a file, the lines of a function in it, and the lines of a step.
type Found = (usize, Range<usize>, Range<usize>);

/// Finds the lines that contain `text`, preferably among the test's `own`.
fn find(files: &[File], own: &Range<usize>, function: &str, text: &str) -> Option<Found> {
    let name = function.rsplit("::").next().filter(|name| !name.is_empty());
    files.iter().enumerate().find_map(|(number, file)| {
        let lines: Vec<_> = file.text.lines().collect();
        let functions = lines.iter().enumerate().filter(|(_, line)| line.contains("fn "));
        let functions =
            functions.filter(|(_, line)| name.is_none_or(|name| declared(line) == Some(name)));
        let blocks = functions.map(|(start, line)| {
            let end = format!("{}}}", &line[..line.len() - line.trim_start().len()]);
            let length = lines[start..].iter().position(|line| *line == end);
            start..start + length.map_or(1, |length| length + 1)
        });
        let first = (number == 0).then(|| own.clone());
        first.into_iter().chain(blocks).find_map(|block| {
            let found = block
                .clone()
                .find_map(|start| Some(start..start + length(&lines[start..block.end], text)?))?;
            let is_inside = number == 0 && own.contains(&block.start);
            Some((number, if is_inside { own.clone() } else { block }, found))
        })
    })
}

/// Returns how many lines `text` spans, if `lines` start with it.
fn length(lines: &[&str], text: &str) -> Option<usize> {
    if let Some(said) = text.strip_prefix("// ") {
        // `note!("reads {seen}")` said "reads 0".
        let note = lines.first()?.split_once("note!(\"")?.1.split('"').next()?;
        let mut parts = note.split(['{', '}']).step_by(2);
        return parts.try_fold(said, |rest, part| Some(rest.split_once(part)?.1)).map(|_| 1);
    }
    let text = squeeze(text);
    let line = squeeze(lines.first()?);
    // A trace has only the body of a one-line closure or async block.
    let starts = iter::once(0).chain(line.match_indices(['|', '{']).map(|(index, _)| index + 1));
    let mut rests = starts.map(|start| &line[start..]).filter(|rest| !rest.is_empty());
    let mut seen = rests.find(|rest| text.starts_with(rest) || rest.starts_with(&text))?.to_owned();
    let mut length = 1;
    while seen.len() < text.len() && text.starts_with(&seen) {
        seen += &squeeze(lines.get(length)?);
        length += 1;
    }
    seen.starts_with(&text).then_some(length)
}

/// Removes whitespace and comments.
fn squeeze(line: &str) -> String {
    line.split("// ").next().unwrap_or_default().split_whitespace().collect()
}

/// Renders some lines of file number `at`, with their numbers.
pub(crate) fn excerpt(path: &str, text: &str, at: usize, lines: Range<usize>) -> String {
    let code: Vec<_> = text.lines().skip(lines.start).take(lines.len()).collect();
    let numbers = lines.map(|line| format!("<a id=\"l{at}-{0}\">{0}</a>", line + 1));
    let numbers = numbers.collect::<Vec<_>>().join("\n");
    let name = path.rsplit('/').next().filter(|name| !name.is_empty());
    let name = name.map_or(String::new(), |name| format!("<p>{name}</p>\n"));
    format!(
        "{name}<div class=\"cb-source\">\n<pre class=\"cb-lines\">{numbers}</pre>\n\n\
         ~~~~~~rs\n{}\n~~~~~~\n\n</div>\n\n",
        code.join("\n")
    )
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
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
        Ok(render(&[file], 15, trace)?.markdown)
    }

    #[test]
    fn a_closure_finds_its_line() {
        let lines = ["(1..=3).for_each(|n| jobs.send(n).unwrap());", "x"];
        assert_eq!(length(&lines, "jobs.send(n).unwrap()"), Some(1));
        assert_eq!(length(&lines, "jobs.send(m).unwrap()"), None);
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
            page.contains(">main</b><b class=\"t1\" style=\"--at: 1\">baker</b></li>"),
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
