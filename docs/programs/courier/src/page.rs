//! The page, and the parts of it that change. Each part has an id: whoever looks puts it in the place of the old one.

use std::collections::BTreeMap;

use live_page::time;
use maud::{Markup, PreEscaped, html};

use crate::store::{Delivery, State};
use crate::work::Courier;

/// So many messages stand on a page.
const MOST: usize = 50;
const ICON: &str = "data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'>\
    <path fill='%234a6cf7' d='M1 2l14 6-14 6 3-6z'/></svg>";

/// What somebody looks at: those in this state, or all, and older than this one.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Filter {
    state: Option<State>,
    before: Option<i64>,
}

pub(crate) struct Parts {
    pub(crate) top: Vec<String>,
    /// The newest first.
    pub(crate) rows: Vec<String>,
    /// What is older than this one stands on another page.
    last: Option<i64>,
}

/// When it was, how many ms it took, whether it arrived, and what the receiver said.
type Try = (i64, i64, bool, String);
type Counts = BTreeMap<(String, State), i64>;

impl Filter {
    /// `failed`, `failed&before=12`, `before=12`.
    pub(crate) fn parse(query: &str) -> Self {
        let state =
            [State::Waiting, State::Failed].into_iter().find(|it| query.starts_with(it.name()));
        Self { state, before: query.rsplit("before=").next().and_then(|it| it.parse().ok()) }
    }

    fn link(self) -> String {
        let before = self.before.map_or(String::new(), |it| format!("&before={it}"));
        format!("./?{}{before}", self.state.map_or("all", State::name))
    }
}

pub(crate) async fn read(courier: &Courier, filter: Filter) -> anyhow::Result<Parts> {
    let open = "deliveries WHERE state <> 'done' GROUP BY receiver, state";
    let counts = courier.store.read("receiver, state, count(*)", open, &[]).await?;
    let counts = counts.into_iter().map(|(name, state, count)| ((name, state), count)).collect();
    let state = match filter.state {
        Some(state) => format!("state <> 'done' AND state = '{}' AND", state.name()),
        None => String::new(),
    };
    let which = format!("{state} number < CAST($1 AS BIGINT) ORDER BY number DESC LIMIT {MOST}");
    let before = filter.before.unwrap_or(i64::MAX).to_string();
    let rows = courier.store.find(&which, &[&before]).await?;
    let top = [
        summary(courier, &counts, rows.is_empty()),
        receivers(courier, &counts),
        menu(&counts, filter),
    ];
    let last = rows.get(MOST - 1).map(|it| it.number);
    let rows = rows.iter().map(|it| row(it).into_string()).collect();
    Ok(Parts { top: top.map(Markup::into_string).into(), rows, last })
}

pub(crate) fn whole(parts: &Parts, filter: Filter) -> String {
    let head = html! { title { "courier" } link rel="icon" href=(ICON); };
    let body = html! {
        main {
            p.title { a href="./" { "courier" } }
            @for part in &parts.top { (PreEscaped(part)) }
            div id="list" { @for row in &parts.rows { (PreEscaped(row)) } }
            @if parts.last.is_some() {
                p.more { a href=(Filter { before: parts.last, ..filter }.link()) { "Older messages" } }
            }
        }
    };
    live_page::document(&head, &body, filter == Filter::default())
}

pub(crate) fn no_store() -> String {
    let more = html! { "What was taken in is safe, and waits." };
    banner("bad", "The store does not answer", &more).into_string()
}

fn banner(class: &str, words: &str, more: &Markup) -> Markup {
    html! { header id="summary" class=(class) { h1 { (words) } p { (more) } } }
}

fn sum(counts: &Counts, state: State) -> i64 {
    counts.iter().filter(|((_, it), _)| *it == state).map(|(_, count)| count).sum()
}

fn messages(count: i64) -> String {
    if count == 1 { "1 message".into() } else { format!("{count} messages") }
}

fn summary(courier: &Courier, counts: &Counts, is_empty: bool) -> Markup {
    let (waiting, failed) = (sum(counts, State::Waiting), sum(counts, State::Failed));
    let down: Vec<_> = courier.receivers.values().filter(|it| it.is_down()).collect();
    let way = format!("{} on the way", messages(waiting));
    let more = html! { @if waiting > 0 { (way) "." } @else { "Nothing else waits." } };
    match &down[..] {
        [one] => banner("bad", &format!("{} does not answer", one.config.name), &more),
        [_, ..] => banner("bad", &format!("{} receivers do not answer", down.len()), &more),
        [] if failed > 0 => banner("bad", &format!("{} failed", messages(failed)), &more),
        [] if waiting > 0 => banner("busy", &way, &html! { "None has failed." }),
        [] if is_empty => banner(
            "none",
            "No messages yet",
            &html! { "Send the first one: " code { (courier.example) } },
        ),
        [] => banner(
            "good",
            "All messages have arrived",
            &html! { "Nothing waits, and none has failed." },
        ),
    }
}

fn receivers(courier: &Courier, counts: &Counts) -> Markup {
    let count = |name: &str, state| counts.get(&(name.to_owned(), state)).copied().unwrap_or(0);
    html! {
        ul id="receivers" {
            @for (name, it) in &courier.receivers {
                @let (waiting, failed) = (count(name, State::Waiting), count(name, State::Failed));
                li class=(if it.is_down() { "bad" } else { "good" }) {
                    b { (name) }
                    span {
                        @if it.is_down() { i { "does not answer" } }
                        @if waiting > 0 { i { (waiting) " waiting" } }
                        @if failed > 0 { i { (failed) " failed" } }
                    }
                }
            }
        }
    }
}

fn menu(counts: &Counts, filter: Filter) -> Markup {
    let tabs = [(None, "All"), (Some(State::Waiting), "Waiting"), (Some(State::Failed), "Failed")];
    let spans =
        [(1, "of the last hour"), (24, "of the last day"), (168, "of the last week"), (0, "all")];
    html! {
        nav id="menu" {
            @for (state, name) in tabs {
                @let here = (state == filter.state).then_some("page");
                a href=(Filter { state, before: None }.link()) aria-current=[here] {
                    (name) @if let Some(state) = state { " " small { (sum(counts, state)) } }
                }
            }
            @if sum(counts, State::Failed) > 0 {
                details id="failed" {
                    summary { "Send failed again" }
                    @for (hours, name) in spans {
                        form method="post" action={ "failed/" (hours) } { button { (name) } }
                    }
                }
            }
        }
    }
}

fn row(it: &Delivery) -> Markup {
    let tries = it.log.lines().filter_map(|line| serde_json::from_str(line).ok());
    let tries: Vec<Try> = tries.collect();
    let mark = |it: &Try| if it.2 { "good" } else { "bad" };
    html! {
        details id={ "d" (it.number) } class=(it.state.name()) {
            summary {
                span.what { b { (it.topic) } " " span.to { (it.receiver) } }
                span.tries { @for it in &tries[tries.len().saturating_sub(12)..] { i class=(mark(it)) {} } }
                span.state {
                    @match (it.state, it.tries) {
                        (State::Waiting, 0) => "on its way",
                        (State::Waiting, _) => { "again " (time(it.time, "until")) }
                        (State::Done, _) => { "arrived " (time(it.time, "ago")) }
                        (State::Failed, _) => { "failed " (time(it.time, "ago")) }
                    }
                }
            }
            ol {
                @for it in &tries {
                    li class=(mark(it)) { (time(it.0, "clock")) span { (it.3) } small { (it.1) " ms" } }
                }
            }
            pre { (it.body) }
            form method="post" action={ "again/" (it.number) } {
                code { (it.id) }
                button { @if it.state == State::Waiting { "Send now" } @else { "Send again" } }
            }
        }
    }
}
