//! The HTML of the page.
//!
//! Times are shown in the server's zone, which is also the zone of a time in a query. A time that
//! is copied from the page therefore means the same in a search.

use std::sync::atomic::Ordering;

use chrono::{DateTime, Local};
use maud::{Markup, PreEscaped, html};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Map, Value};

use crate::entry::Line;
use crate::intake::Logs;
use crate::search::Found;
use crate::timestamp;

const ICON: &str = "data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'>\
    <path stroke='%230f9d8a' stroke-width='2.5' stroke-linecap='round' d='M2 3h12M2 8h8M2 13h10'/></svg>";
const LEVEL_TABS: [(&str, &str); 3] =
    [("All", ""), ("Warnings", "level=warn"), ("Errors", "level=error")];
/// The fields of a JSON line that may hold its message.
const MESSAGE_FIELDS: [&str; 4] = ["msg", "message", "event", "log"];
/// The fields that a summary leaves out, because the row already shows the time and the level.
const SHOWN_FIELDS: [&str; 5] = ["time", "ts", "timestamp", "@timestamp", "level"];
/// A closed row shows at most this many characters of a plain line.
const MAX_SUMMARY_LENGTH: usize = 500;

/// Renders the whole page around `status` and `results`, which are already HTML.
pub(crate) fn whole(query: &str, status: &str, results: &str, is_live: bool) -> String {
    let head = html! {
        title { @if !query.is_empty() { (query) " - " } "logs" }
        link rel="icon" href=(ICON);
    };
    let body = html! {
        header {
            form role="search" {
                a href="./" { "logs" }
                input type="search" name="q" value=(query) aria-label="Search"
                    placeholder="words, user=7, since=15m" autocapitalize="off";
                button { "Search" }
            }
            nav {
                @for (name, level) in LEVEL_TABS {
                    @let link = search_link(&with_level(query, level));
                    a href=(link) aria-current=[(link == search_link(query)).then_some("page")] { (name) }
                }
                (PreEscaped(status))
            }
        }
        main id="log" tabindex="0" {
            div id="list" {
                (PreEscaped(results))
                @if results.is_empty() {
                    p.none { @if query.is_empty() { "No lines have arrived yet." } @else { "No line matches." } }
                }
            }
        }
        @if !is_live { a.back href=(search_link(query)) { "Newest lines" } }
        button id="more" hidden { "Show new lines" }
    };
    live_page::document(&head, &body, is_live)
}

/// A link to older lines if there are any, the lines, and the warnings.
pub(crate) fn results(query: &str, found: &Found) -> String {
    let markup = html! {
        @if let Some(cursor) = found.older() {
            a.gap href={ (search_link(query)) "&before=" (cursor.to_string()) } { "Older lines" }
        }
        @for line in found.lines.values() { (row(line)) }
        @for warning in &found.warnings { p.warning { (warning) } }
    };
    markup.into_string()
}

pub(crate) fn error(error: &anyhow::Error) -> String {
    html! { p.warning { (error.to_string()) } }.into_string()
}

/// Renders the status line: the size of the store, or the reason why nothing can be stored.
///
/// `last_number` tells the script where to resume after a lost connection.
pub(crate) fn status(logs: &Logs, last_number: u64) -> String {
    let contents = logs.store.contents();
    let line_count = contents.line_count();
    let megabytes = contents.size().div_ceil(1 << 20);
    drop(contents);
    let problem = logs.problem.lock().clone();
    let warnings = logs.warnings.load(Ordering::Relaxed);
    let markup = html! {
        p id="status" class=[problem.as_ref().map(|_| "bad")] data-last=(last_number) {
            @if let Some(problem) = &problem {
                b { "Nothing new is stored. " } "Files will be read when this is fixed: " (problem)
            } @else {
                (with_thousands_separators(line_count)) " lines, " (megabytes) " MB, times in UTC" (Local::now().format("%:z").to_string())
            }
            @if warnings > 0 {
                " " a href=(search_link("from=logs level=warn")) { (warnings) " missing" }
            }
        }
    };
    markup.into_string()
}

fn search_link(query: &str) -> String {
    format!("./?q={}", utf8_percent_encode(query, NON_ALPHANUMERIC))
}

/// Replaces the query's `level=` term with `level`, which may be empty.
fn with_level(query: &str, level: &str) -> String {
    let others = query.split(' ').filter(|word| !word.starts_with("level="));
    others.chain([level]).collect::<Vec<_>>().join(" ").trim().to_owned()
}

fn row(line: &Line) -> Markup {
    let Line { number, entry } = line;
    let time =
        DateTime::from_timestamp_millis(entry.time).unwrap_or_default().with_timezone(&Local);
    let hue = source_hue(&entry.source);
    let summary = Summary::of_json(&entry.text).unwrap_or_else(|| Summary::of_text(&entry.text));
    html! {
        details id={ "n" (number) } class=(entry.level.name()) data-time=(entry.time) {
            summary {
                small { (time.format("%F %T%.3f").to_string()) }
                b title=(entry.source) style={ "--hue:" (hue) } { (short_source(&entry.source)) }
                span { (summary.message) @if !summary.extra.is_empty() { " " i { (summary.extra) } } }
            }
            pre { (entry.text) }
        }
    }
}

/// Picks one of eight hues from green to pink, which avoids the colours of warnings and errors.
fn source_hue(source: &str) -> u32 {
    const GREEN: u32 = 150;
    const DEGREES_APART: u32 = 25;
    let choice = crc32fast::hash(source.as_bytes()) % 8;
    GREEN + choice * DEGREES_APART
}

fn with_thousands_separators(number: u64) -> String {
    let digits = number.to_string();
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    groups.join(",")
}

/// A file's name, a program's name, or `pod/container`.
fn short_source(source: &str) -> String {
    if let Some(path) = source.strip_prefix("file=") {
        return path.rsplit('/').next().unwrap_or(path).to_owned();
    }
    let values: Vec<&str> = source.split(' ').filter_map(|field| field.split('=').nth(1)).collect();
    match values[..] {
        [_, pod, container] => format!("{pod}/{container}"),
        [.., last] => last.to_owned(),
        [] => String::new(),
    }
}

/// What a closed row shows.
struct Summary {
    message: String,
    extra: String,
}

impl Summary {
    fn of_json(text: &str) -> Option<Self> {
        let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let mut fields: Map<String, Value> = serde_json::from_str(text).ok()?;
        let key = MESSAGE_FIELDS.into_iter().find(|key| fields.contains_key(*key))?;
        let message = plain(&fields.remove(key)?);
        fields.retain(|key, _| !SHOWN_FIELDS.contains(&key.as_str()));
        let extra: Vec<_> =
            fields.iter().map(|(key, value)| format!("{key}={}", plain(value))).collect();
        Some(Self { message, extra: extra.join(" ") })
    }

    /// The first line, without a leading timestamp.
    fn of_text(text: &str) -> Self {
        let (first, rest) = text.split_once('\n').unwrap_or((text, ""));
        let leading = timestamp::find(first, Local::now()).filter(|found| found.span.start < 2);
        let message = &first[leading.map_or(0, |found| found.span.end)..];
        let message =
            message.trim_start_matches([' ', ']', ':']).chars().take(MAX_SUMMARY_LENGTH).collect();
        let extra = match rest.lines().count() {
            0 => String::new(),
            1 => "+1 line".to_owned(),
            count => format!("+{count} lines"),
        };
        Self { message, extra }
    }
}
