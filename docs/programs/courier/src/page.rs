//! Renders the page. Each part has an id, by which the script replaces it when it changes.

use std::cmp::Reverse;

use live_page::time;
use maud::{Markup, PreEscaped, html};

use crate::courier::Courier;
use crate::deliveries::{self, Backlog, Counts, LogEntry, NO_RECEIVER, Preview, State};
use crate::receiver::{Health, Receiver};

const MAX_ROWS: usize = 50;
const MAX_RECEIVERS: usize = 20;
/// The number of attempts that a closed row shows as coloured marks.
const MAX_MARKS: usize = 12;
const ICON: &str = "data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'>\
    <path fill='%234a6cf7' d='M1 2l14 6-14 6 3-6z'/></svg>";

/// Selects the deliveries to show. Only the page without a filter is live.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Filter {
    state: Option<State>,
    before: Option<i64>,
}

/// The HTML of the parts of the page.
pub(crate) struct Parts {
    /// The summary, the receivers and the menu.
    pub(crate) top: Vec<String>,
    /// The newest comes first.
    pub(crate) rows: Vec<String>,
    /// The number of the last row, if the page is full.
    last_number: Option<i64>,
}

/// A receiver that is configured, or that has messages left from when it was.
struct ReceiverStatus<'a> {
    name: &'a str,
    /// `None` if the receiver is no longer configured.
    health: Option<Health>,
    counts: Counts,
}

impl Filter {
    /// Parses a query such as `failed` or `all&before=12`.
    pub(crate) fn parse(query: &str) -> Self {
        let mut states = [State::Waiting, State::Failed].into_iter();
        Self {
            state: states.find(|state| query.starts_with(state.name())),
            before: query.split_once("before=").and_then(|(_, number)| number.parse().ok()),
        }
    }

    fn link(self) -> String {
        let before = self.before.map_or(String::new(), |number| format!("&before={number}"));
        format!("./?{}{before}", self.state.map_or("all", State::name))
    }
}

impl ReceiverStatus<'_> {
    fn problem(&self) -> Option<&'static str> {
        match self.health {
            Some(Health::Unreachable) => Some("does not answer"),
            Some(Health::Failing) => Some("rejects every message"),
            None if self.counts.waiting > 0 => Some("is not configured"),
            Some(Health::Up) | None => None,
        }
    }

    fn class(&self) -> &'static str {
        if self.problem().is_some() {
            "bad"
        } else if self.counts.failed > 0 {
            "warning"
        } else if self.counts.waiting > 0 {
            "busy"
        } else {
            "good"
        }
    }
}

/// Reads the store and renders the parts. An empty page suggests the command `example`.
pub(crate) async fn render(
    courier: &Courier,
    filter: Filter,
    example: &str,
) -> anyhow::Result<Parts> {
    let backlog = deliveries::backlog(&courier.store).await?;
    let before = filter.before.unwrap_or(i64::MAX);
    let previews = deliveries::newest(&courier.store, filter.state, before, MAX_ROWS).await?;

    let statuses = statuses(courier, &backlog);
    let example = (previews.is_empty() && filter == Filter::default()).then_some(example);
    let top = [
        summary(courier, &backlog, &statuses, example),
        receivers(&statuses),
        menu(backlog.total(), filter),
    ];
    Ok(Parts {
        top: top.map(Markup::into_string).into(),
        rows: previews.iter().map(|preview| row(preview).into_string()).collect(),
        last_number: previews.get(MAX_ROWS - 1).map(|preview| preview.delivery.number),
    })
}

pub(crate) fn document(parts: &Parts, filter: Filter) -> String {
    let head = html! { title { "courier" } link rel="icon" href=(ICON); };
    let older = Filter { before: parts.last_number, ..filter };
    let body = html! {
        main {
            p.title { a href="./" { "courier" } }
            @for part in &parts.top { (PreEscaped(part)) }
            div id="list" { @for row in &parts.rows { (PreEscaped(row)) } }
            @if parts.last_number.is_some() {
                p.more { a href=(older.link()) { "Older messages" } }
            }
        }
    };
    let is_live = filter == Filter::default();
    live_page::document(&head, &body, is_live)
}

pub(crate) fn store_unavailable() -> String {
    let detail = html! { "Messages that were accepted are safe, and will be delivered later." };
    banner("bad", "The store is unavailable", &detail).into_string()
}

/// Lists the receivers. If there are too many to show, those that need attention come first.
fn statuses<'a>(courier: &'a Courier, backlog: &'a Backlog) -> Vec<ReceiverStatus<'a>> {
    let is_removed =
        |name: &&String| *name != NO_RECEIVER && !courier.receivers.contains_key(*name);
    let names = courier.receivers.keys().chain(backlog.by_receiver.keys().filter(is_removed));
    let mut statuses: Vec<_> = names
        .map(|name| ReceiverStatus {
            name,
            health: courier.receiver(name).map(Receiver::health),
            counts: backlog.by_receiver.get(name).copied().unwrap_or_default(),
        })
        .collect();
    if statuses.len() > MAX_RECEIVERS {
        statuses.sort_by_key(|status| {
            Reverse((status.problem().is_some(), status.counts.failed, status.counts.waiting))
        });
    }
    statuses
}

/// Renders the banner at the top, which reports the most serious news.
fn summary(
    courier: &Courier,
    backlog: &Backlog,
    statuses: &[ReceiverStatus<'_>],
    example: Option<&str>,
) -> Markup {
    if let Some((part, problem)) = courier.problem() {
        return banner("bad", part.headline(), &html! { (problem) });
    }
    let Counts { waiting, failed } = backlog.total();
    let on_the_way = format!("{} on the way", messages(waiting));
    let in_outbox =
        html! { @if backlog.outbox > 0 { " " (backlog.outbox) " still in the outbox." } };
    let detail = html! {
        @if waiting > 0 { (on_the_way) "." (in_outbox) } @else { "No messages are waiting." }
    };

    let problems: Vec<_> = statuses
        .iter()
        .filter_map(|status| Some(format!("{} {}", status.name, status.problem()?)))
        .collect();
    if let [problem] = &problems[..] {
        banner("bad", problem, &detail)
    } else if !problems.is_empty() {
        banner("bad", &format!("{} receivers are down", problems.len()), &detail)
    } else if failed > 0 {
        banner("bad", &format!("{} failed", messages(failed)), &detail)
    } else if waiting > 0 {
        banner("busy", &on_the_way, &html! { "None has failed." (in_outbox) })
    } else if let Some(example) = example {
        banner("none", "No messages yet", &html! { "Send the first one: " code { (example) } })
    } else {
        banner("good", "All messages have arrived", &detail)
    }
}

fn banner(class: &str, headline: &str, detail: &Markup) -> Markup {
    html! { header id="summary" class=(class) { h1 { (headline) } p { (detail) } } }
}

fn messages(count: u64) -> String {
    if count == 1 { "1 message".to_owned() } else { format!("{count} messages") }
}

fn receivers(statuses: &[ReceiverStatus<'_>]) -> Markup {
    html! {
        ul id="receivers" {
            @for status in statuses.iter().take(MAX_RECEIVERS) {
                li class=(status.class()) {
                    b { (status.name) }
                    span {
                        @if let Some(problem) = status.problem() { i { (problem) } }
                        @if status.counts.waiting > 0 { i { (status.counts.waiting) " waiting" } }
                        @if status.counts.failed > 0 { i { (status.counts.failed) " failed" } }
                    }
                }
            }
            @if statuses.len() > MAX_RECEIVERS {
                li.rest { i { "and " (statuses.len() - MAX_RECEIVERS) " more" } }
            }
        }
    }
}

fn menu(total: Counts, filter: Filter) -> Markup {
    let tabs = [
        ("All", None, None),
        ("Waiting", Some(State::Waiting), Some(total.waiting)),
        ("Failed", Some(State::Failed), Some(total.failed)),
    ];
    // The periods are in hours, and 0 means no limit.
    let periods = [
        (1, "from the last hour"),
        (24, "from the last day"),
        (7 * 24, "from the last week"),
        (0, "all"),
    ];
    html! {
        nav id="menu" {
            @for (name, state, count) in tabs {
                @let current = (state == filter.state).then_some("page");
                a href=(Filter { state, before: None }.link()) aria-current=[current] {
                    (name) @if let Some(count) = count { " " small { (count) } }
                }
            }
            @if total.failed > 0 {
                details id="failed" {
                    summary { "Resend failed" }
                    @for (hours, name) in periods {
                        form method="post" action={ "resend-failed/" (hours) } { button { (name) } }
                    }
                }
            }
        }
    }
}

fn row(Preview { delivery, body }: &Preview) -> Markup {
    let entries: Vec<LogEntry> =
        delivery.log.lines().filter_map(|line| serde_json::from_str(line).ok()).collect();
    let latest = &entries[entries.len().saturating_sub(MAX_MARKS)..];
    let class = |entry: &LogEntry| if entry.delivered { "good" } else { "bad" };
    let receiver =
        if delivery.receiver == NO_RECEIVER { "no receiver" } else { &delivery.receiver };
    html! {
        details id={ "d" (delivery.number) } class=(delivery.state.name()) {
            summary {
                span.what { b { (delivery.topic) } " " span.to { (receiver) } }
                span.attempts { @for entry in latest { i class=(class(entry)) {} } }
                span.state {
                    @match delivery.state {
                        State::Waiting if delivery.attempts == 0 => "on its way",
                        State::Waiting => { "retry " (time(delivery.time, "until")) }
                        State::Delivered => { "arrived " (time(delivery.time, "ago")) }
                        State::Failed => { "failed " (time(delivery.time, "ago")) }
                    }
                }
            }
            ol {
                @for entry in &entries {
                    li class=(class(entry)) {
                        (time(entry.time, "clock"))
                        span { (entry.response) }
                        small { (entry.milliseconds) " ms" }
                    }
                }
            }
            pre { (body) }
            form method="post" action={ "resend/" (delivery.number) } {
                code { (delivery.message_id) }
                button { @if delivery.state == State::Waiting { "Send now" } @else { "Resend" } }
            }
        }
    }
}
