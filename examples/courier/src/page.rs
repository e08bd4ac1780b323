//! Renders the page. Each part has an id, by which the script replaces it when it changes.

use std::sync::Arc;
use std::time::UNIX_EPOCH;

use maud::{Markup, PreEscaped, html};

use crate::endpoint::Outcome;
use crate::receiver::{Receiver, Report, Status};

const ICON: &str = "data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'>\
    <path fill='%234a6cf7' d='M1 2l14 6-14 6 3-6z'/></svg>";
/// The number of characters of a message's ID that the page shows.
const SHORT_ID_LENGTH: usize = 8;

/// A receiver at one moment, so that all parts of the page agree.
struct Snapshot<'a> {
    name: &'a str,
    status: Status,
    /// Completes a sentence that starts with the name.
    problem: Option<&'static str>,
}

/// Renders the summary, the buttons, and a card for each receiver.
pub(crate) fn parts(receivers: &[Arc<Receiver>]) -> Vec<String> {
    let snapshots: Vec<_> = receivers.iter().map(|receiver| snapshot(receiver)).collect();
    let mut parts = vec![summary(&snapshots), buttons(&snapshots)];
    parts.extend(snapshots.iter().map(card));
    parts.into_iter().map(Markup::into_string).collect()
}

pub(crate) fn document(parts: &[String]) -> String {
    let head = html! { title { "courier" } link rel="icon" href=(ICON); };
    let body = html! {
        main {
            p.title { "courier" }
            @for part in parts { (PreEscaped(part)) }
        }
    };
    live_page::document(&head, &body, true)
}

fn snapshot(receiver: &Receiver) -> Snapshot<'_> {
    let status = receiver.status();
    let problem = if status.is_queue_unavailable {
        Some("cannot reach its queue")
    } else if receiver.endpoint.is_down() {
        Some("is down")
    } else if receiver.is_full() {
        Some("has a full queue")
    } else if receiver.endpoint.is_paused() {
        Some("has asked for a pause")
    } else if status.stats.undecodable > 0 {
        Some("has messages in an unknown format")
    } else {
        None
    };
    Snapshot { name: &receiver.name, status, problem }
}

/// Renders the banner at the top, which reports the most serious news.
fn summary(receivers: &[Snapshot<'_>]) -> Markup {
    let waiting: u64 = receivers.iter().map(|receiver| receiver.status.stats.length).sum();
    let failed: u64 = receivers.iter().map(|receiver| receiver.status.stats.dead_letters).sum();
    let problem = receivers
        .iter()
        .find_map(|receiver| Some(format!("{} {}", receiver.name, receiver.problem?)));

    let (class, headline) = if let Some(problem) = problem {
        ("bad", problem)
    } else if failed > 0 {
        ("bad", format!("{} failed", messages(failed)))
    } else if waiting > 0 {
        ("busy", format!("{} on the way", messages(waiting)))
    } else {
        ("good", "All messages have arrived".to_owned())
    };
    html! {
        header id="summary" class=(class) {
            h1 { (headline) }
            p { (waiting) " waiting and " (failed) " failed in total." }
        }
    }
}

/// The buttons are not in the cards, which are replaced so often that a click could get lost.
fn buttons(receivers: &[Snapshot<'_>]) -> Markup {
    html! {
        div id="buttons" {
            @for Snapshot { name, status, .. } in receivers {
                @if status.stats.dead_letters > 0 {
                    form method="post" action={ "resend/" (name) } {
                        button { "Resend the failed messages of " (name) }
                    }
                }
            }
        }
    }
}

fn card(Snapshot { name, status, problem }: &Snapshot<'_>) -> Markup {
    let stats = status.stats;
    let class = if problem.is_some() || stats.dead_letters > 0 {
        "bad"
    } else if stats.length > 0 {
        "busy"
    } else {
        "good"
    };
    html! {
        section id={ "receiver-" (name) } class=(class) {
            header {
                h2 { (name) @if let Some(problem) = problem { " " (problem) } }
                p { (stats.length) " waiting, " (stats.dead_letters) " failed" }
            }
            ol { @for report in &status.recent { (row(report)) } }
        }
    }
}

fn row(Report { id, ordering_key, attempt }: &Report) -> Markup {
    let started_at = attempt.started_at.duration_since(UNIX_EPOCH).unwrap_or_default();
    let milliseconds = i64::try_from(started_at.as_millis()).unwrap_or_default();
    let short_id: String = id.chars().take(SHORT_ID_LENGTH).collect();
    html! {
        li class=(if attempt.outcome == Outcome::Delivered { "good" } else { "bad" }) {
            (live_page::time(milliseconds, "clock"))
            span { code { (short_id) } @if let Some(key) = ordering_key { " " (key) } }
            b { (attempt.response) }
            small { (attempt.duration.as_millis()) " ms" }
        }
    }
}

fn messages(count: u64) -> String {
    if count == 1 { "1 message".to_owned() } else { format!("{count} messages") }
}
