//! The HTML of the page.

use maud::{Markup, PreEscaped, html};

use crate::store::{Line, Snapshot};

const MAX_LINES: usize = 100;
/// A longer line is shortened on the page, which bounds the size of an update.
const MAX_LINE_BYTES: usize = 1000;

/// Renders the whole page around its [`parts`].
pub(crate) fn whole(filter: &str, parts: &[String]) -> String {
    let head = html! {
        title { @if !filter.is_empty() { (filter) " - " } "logs" }
        link rel="icon" href="data:,";
    };
    let body = html! {
        form role="search" {
            a href="./" { "logs" }
            input type="search" name="q" value=(filter) aria-label="Filter"
                placeholder="Text in a line or its source" autocapitalize="off";
            button { "Filter" }
            button formaction="text" { "All as text" }
        }
        main { (PreEscaped(parts.concat())) }
    };
    live_page::document(&head, &body, true)
}

/// Renders the parts that change: the status, and the latest matching lines.
pub(crate) fn parts(snapshot: &Snapshot, filter: &str, lost_packets: u64) -> Vec<String> {
    let status = html! {
        p id="status" {
            (snapshot.bytes().div_ceil(1000)) " kB stored."
            @if snapshot.has_deleted_lines() { " Older lines were deleted to make space." }
            @if lost_packets > 0 { " " b { "Lost UDP packets: " (lost_packets) } }
        }
    };
    let mut newest_first = snapshot.matching(filter).rev();
    let lines: Vec<Line<'_>> = newest_first.by_ref().take(MAX_LINES).collect();
    let has_more = newest_first.next().is_some();
    let list = html! {
        div id="lines" {
            ol { @for line in &lines { (row(line, filter)) } }
            @if lines.is_empty() { p.more { "No lines to show yet." } }
            @if has_more { p.more { "These are only the latest " (MAX_LINES) " lines." } }
        }
    };
    vec![status.into_string(), list.into_string()]
}

fn row(line: &Line<'_>, filter: &str) -> Markup {
    let file_name = line.source.rsplit('/').next().unwrap_or_default();
    let (shown, hidden) = line.text.split_at(line.text.floor_char_boundary(MAX_LINE_BYTES));
    html! {
        li {
            (live_page::time(line.time, "clock"))
            b title=(line.source) { (file_name) }
            span {
                @match shown.split_once(filter) {
                    Some((before, after)) if !filter.is_empty() => {
                        (before) mark { (filter) } (after)
                    }
                    _ => (shown),
                }
                @if !hidden.is_empty() { i { " and " (hidden.len()) " more bytes" } }
            }
        }
    }
}
