//! Renders the page. Each part that can change has an id, and is sent again when it has changed.
//!
//! A few sites get a card each. Many sites get a small tile each, which links to the card.

use live_page::time;
use maud::{Markup, html};

use crate::chart;
use crate::config::{Config, Site};
use crate::history::{Check, History, Outcome, State};

const MAX_CARDS: usize = 20;
/// Tiles are updated in blocks, so that an update does not resend all of them.
const TILES_PER_BLOCK: usize = 50;
const MAX_LISTED_OUTAGES: usize = 10;

/// A site, with its position in the configuration and its history.
struct Entry<'a> {
    index: usize,
    site: &'a Site,
    history: &'a History,
}

/// How the state of a site is shown.
struct Badge {
    class: &'static str,
    label: &'static str,
}

/// Returns the main page, which follows the event stream.
pub(crate) fn overview(config: &Config, histories: &[History]) -> String {
    let entries = entries(config, histories);
    let head = html! { title { (config.title) } (layout(&entries)) };
    let body = html! {
        main {
            p.title { (config.title) }
            (summary(&entries))
            (outages(&entries))
            div class=(if entries.len() > MAX_CARDS { "tiles" } else { "cards" }) {
                @for part in sites(&entries) { (part) }
            }
        }
    };
    let is_live = true;
    live_page::document(&head, &body, is_live)
}

/// Returns the parts of the main page that can change.
pub(crate) fn parts(config: &Config, histories: &[History]) -> Vec<String> {
    let entries = entries(config, histories);
    let mut parts = vec![layout(&entries), summary(&entries), outages(&entries)];
    parts.extend(sites(&entries));
    parts.into_iter().map(Markup::into_string).collect()
}

/// Returns a page with one card. It reloads itself instead of following the event stream.
pub(crate) fn one_site(config: &Config, histories: &[History], index: usize) -> Option<String> {
    let entry = Entry { index, site: config.sites.get(index)?, history: &histories[index] };
    let head = html! { title { (entry.site.name) } meta http-equiv="refresh" content="10"; };
    let body = html! {
        main {
            p.title { a href="./" { (config.title) " - back to all sites" } }
            div.cards { (card(&entry)) }
        }
    };
    let is_live = false;
    Some(live_page::document(&head, &body, is_live))
}

fn entries<'a>(config: &'a Config, histories: &'a [History]) -> Vec<Entry<'a>> {
    let pairs = config.sites.iter().zip(histories).enumerate();
    pairs.map(|(index, (site, history))| Entry { index, site, history }).collect()
}

fn in_state<'a>(entries: &'a [Entry<'a>], state: State) -> Vec<&'a Entry<'a>> {
    entries.iter().filter(|entry| entry.history.state() == state).collect()
}

/// Renders a tag with the number of sites. Open pages reload if a restart changes that number.
fn layout(entries: &[Entry<'_>]) -> Markup {
    html! { meta id="layout" name="sites" content=(entries.len()); }
}

/// Renders the banner that says whether all sites are up.
fn summary(entries: &[Entry<'_>]) -> Markup {
    let any_is = |state| !in_state(entries, state).is_empty();
    let (class, heading) = match &in_state(entries, State::Down)[..] {
        [] if any_is(State::Failing) => ("none", "A check has failed".to_owned()),
        [] if any_is(State::NotChecked) => ("none", "Waiting for the first checks".to_owned()),
        [] => ("good", "All sites are up".to_owned()),
        [entry] => ("bad", format!("{} is down", entry.site.name)),
        several => ("bad", format!("{} of {} sites are down", several.len(), entries.len())),
    };
    // The site that has waited longest for its next check shows whether the monitor keeps up.
    let latest_checks = entries.iter().filter_map(|entry| entry.history.latest());
    let stalest = latest_checks.map(|check| check.at).min();
    html! {
        header id="summary" class=(class) {
            h1 { (heading) }
            @if let Some(at) = stalest { p { "The oldest result is from " (time(at, "ago")) } }
        }
    }
}

/// Names the sites that are down, unless they have cards that do so.
fn outages(entries: &[Entry<'_>]) -> Markup {
    let down = if entries.len() > MAX_CARDS { in_state(entries, State::Down) } else { Vec::new() };
    html! {
        ul id="outages" {
            @for entry in down.iter().take(MAX_LISTED_OUTAGES) {
                li { a href={ "?site=" (entry.index) } { (entry.site.name) } " " (latest(entry)) }
            }
            @if down.len() > MAX_LISTED_OUTAGES {
                li { "and " (down.len() - MAX_LISTED_OUTAGES) " more" }
            }
        }
    }
}

/// Returns a card for each site, or blocks of tiles if there are too many sites.
fn sites(entries: &[Entry<'_>]) -> Vec<Markup> {
    if entries.len() > MAX_CARDS {
        entries.chunks(TILES_PER_BLOCK).map(tiles).collect()
    } else {
        entries.iter().map(card).collect()
    }
}

fn tiles(block: &[Entry<'_>]) -> Markup {
    html! {
        div id={ "tiles" (block[0].index) } {
            @for entry in block {
                @let Badge { class, label } = badge(entry);
                a class=(class) href={ "?site=" (entry.index) } title={ (entry.site.name) ": " (label) } {}
            }
        }
    }
}

fn card(entry: &Entry<'_>) -> Markup {
    let Badge { class, label } = badge(entry);
    let highest = entry.history.checks().filter_map(Check::value).reduce(f64::max);
    html! {
        section id={ "s" (entry.index) } class=(class) {
            div { h2 { (entry.site.name) } span.state { (label) } }
            p {
                (latest(entry))
                @if let Some(highest) = highest { span { "highest: " (highest) (unit(entry)) } }
            }
            (chart::draw(entry.history))
            p {
                @if let (Some(first), Some(last)) = (entry.history.checks().next(), entry.history.latest()) {
                    span { "since " (time(first.at, "clock")) }
                    span { "checked " (time(last.at, "ago")) }
                }
            }
        }
    }
}

/// Renders what the latest check has found.
fn latest(entry: &Entry<'_>) -> Markup {
    let caption = entry.site.metric.as_deref().unwrap_or("Response time");
    html! {
        @match entry.history.latest().map(|check| &check.outcome) {
            Some(Outcome::Value(value)) => span { (caption) ": " (value) (unit(entry)) },
            Some(Outcome::Problem(problem)) => span { (problem) },
            None => span { (caption) },
        }
    }
}

fn unit(entry: &Entry<'_>) -> &'static str {
    if entry.site.metric.is_some() { "" } else { " ms" }
}

fn badge(entry: &Entry<'_>) -> Badge {
    match entry.history.state() {
        State::NotChecked => Badge { class: "new", label: "Not checked yet" },
        State::Up => Badge { class: "up", label: "Up" },
        State::Failing => Badge { class: "failing", label: "Failing" },
        State::Down => Badge { class: "down", label: "Down" },
    }
}
