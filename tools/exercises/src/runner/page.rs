//! Formats exercises and verdicts as HTML. [`crate::terminal`] does the same in plain text.
//!
//! `page.js` fetches the result, and steps through its trace. All text that comes from the reader's
//! file or from its output is escaped.

use exercises::report::Failure;

use crate::check::{CompileError, Verdict};
use crate::exercise::{Exercise, display_path, paragraphs, without_task};
use crate::terminal::{EXERCISES_WITH_LEGEND, LEGEND, color_index};

/// Shows `source` next to its verdict, which is `None` during the check.
pub(crate) fn view(
    exercise: &Exercise,
    source: &str,
    verdict: Option<&Verdict>,
    list: &str,
) -> String {
    let Exercise { number, name, .. } = exercise;
    let errors = match verdict {
        Some(Verdict::DoesNotCompile(errors)) => &errors[..],
        _ => &[],
    };
    format!(
        r#"<header><nav><span>Exercise {number}: {name}</span><a href="/open/next">Next exercise</a></nav>
        <h1>{title}</h1>{task}<p>Edit <code>{path}</code> in your editor. Every save is checked.</p></header>
        <div class="columns"><section id="code" aria-label="Your code">{code}</section>
        <section id="verdict" aria-label="Verdict">{verdict}</section></div><footer>{help}</footer>"#,
        title = escape(&exercise.title),
        task = prose(&exercise.task()),
        path = escape(&display_path(&exercise.path())),
        code = code(source, errors),
        verdict = verdict_section(exercise, verdict),
        help = help_sections(exercise, list),
    )
}

/// Lists the exercises as links. `solved` has one entry for each of them.
pub(crate) fn list(exercises: &[Exercise], solved: &[bool]) -> String {
    let mut items = String::new();
    for (Exercise { name, title, .. }, is_solved) in exercises.iter().zip(solved) {
        let state = if *is_solved { r#" <b class="good">solved</b>"# } else { "" };
        let title = escape(title);
        items += &format!(r#"<li><a href="/open/{name}">{name}</a>: {title}{state}</li>"#);
    }
    format!("<ol>{items}</ol>")
}

/// Returns a collapsed section for each hint, for the solution and for the list of exercises.
fn help_sections(exercise: &Exercise, list: &str) -> String {
    let name = &exercise.name;
    let mut html = String::new();
    for (index, hint) in exercise.hints.iter().enumerate() {
        let number = index + 1;
        html += &details(&format!("{name}-hint-{number}"), &format!("Hint {number}"), &prose(hint));
    }

    let code = escape(&without_task(&exercise.solution));
    let solution = format!("<pre>{code}</pre>{}", prose(&exercise.explanation));
    html += &details(&format!("{name}-solution"), "Solution", &solution);
    html += &details("list", "All exercises", list);
    html
}

/// Shows the reader's code with line numbers, and each compile error below its line.
fn code(source: &str, errors: &[CompileError]) -> String {
    let mut html = String::new();
    // The task is already shown above.
    let lines = (1..).zip(source.lines());
    for (number, line) in lines.skip_while(|(_, line)| line.starts_with("//!") || line.is_empty()) {
        // The indentation is a separate element, so that a line that wraps stays indented.
        let (indent, line) = line.split_at(line.len() - line.trim_start().len());
        let class = if line.starts_with("//") { "soft" } else { "" };
        html += &format!(
            r#"<div class="line" id="line-{number}"><i>{number}</i>
            <span class="indent">{indent}</span><code class="{class}">{}</code></div>"#,
            escape(line)
        );
        for error in errors.iter().filter(|error| error.line == Some(number)) {
            let summary = error.text.lines().next().unwrap_or_default();
            html += &format!(r#"<div class="error">{}</div>"#, escape(summary));
        }
    }
    html
}

fn verdict_section(exercise: &Exercise, verdict: Option<&Verdict>) -> String {
    match verdict {
        None => r#"<h2 class="soft">Checking ...</h2>"#.to_owned(),
        Some(Verdict::Passes { schedules }) => format!(
            r#"<h2 class="good">Solved: it passes under all {schedules} schedules</h2>{}
            <p><a href="/open/next">Next exercise</a></p>"#,
            prose(&exercise.explanation)
        ),
        Some(Verdict::Fails { failure, output }) => {
            let mut html = trace(failure) + &preformatted(output);
            if exercise.number <= EXERCISES_WITH_LEGEND {
                html += &format!(r#"<div class="soft">{}</div>"#, prose(LEGEND));
            }
            html
        }
        Some(Verdict::DoesNotCompile(errors)) => {
            let errors: String = errors.iter().map(|error| preformatted(&error.text)).collect();
            format!(r#"<h2 class="bad">It does not compile</h2>{errors}"#)
        }
        Some(Verdict::Aborted { reason, output }) => {
            format!(r#"<h2 class="bad">{}</h2>{}"#, escape(reason), preformatted(output))
        }
    }
}

/// Shows the steps that led to a failure. `page.js` finds a step's line by its `data-line`.
fn trace(failure: &Failure) -> String {
    let mut steps = String::new();
    for step in &failure.steps {
        steps += &format!(
            r#"<li class="thread-{color} {kind}" data-thread="{thread}" data-line="{line}">
            <b>{thread}</b> <code>{code}</code> <em>{remark}</em></li>"#,
            color = color_index(failure, &step.thread),
            kind = if step.is_preemption { "preemption" } else { "" },
            thread = escape(&step.thread),
            line = step.line.map(|line| line.to_string()).unwrap_or_default(),
            code = escape(&step.code),
            remark = escape(&step.remark),
        );
    }
    format!(
        r#"<h2 class="bad">It fails in this scenario</h2>{}
        <p class="stepper"><button id="back">Back</button> <button id="forward">Step</button>
        <span id="position" class="soft"></span></p><ol id="trace">{steps}</ol>
        <p class="bad conclusion">{}</p>"#,
        prose(&failure.scenario),
        escape(&failure.conclusion),
    )
}

fn details(id: &str, summary: &str, html: &str) -> String {
    format!(r#"<details id="{id}"><summary>{summary}</summary>{html}</details>"#)
}

pub(crate) fn preformatted(text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("<pre>{}</pre>", escape(text)) }
}

/// Converts the paragraphs and code spans of Markdown to HTML.
fn prose(markdown: &str) -> String {
    let mut html = String::new();
    for paragraph in paragraphs(markdown) {
        html += "<p>";
        for (index, part) in escape(&paragraph).split('`').enumerate() {
            let is_between_backticks = index % 2 == 1;
            if is_between_backticks {
                html += &format!("<code>{part}</code>");
            } else {
                html += part;
            }
        }
        html += "</p>";
    }
    html
}

pub(crate) fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
