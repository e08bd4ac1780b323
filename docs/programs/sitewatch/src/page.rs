//! Renders the page. Each part that can change has an id, and is sent again when it has changed.
//!
//! A few sites get a card each. Many sites get a tile each, which links to the card.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use live_page::time;
use maud::{Markup, html};
use serde::Deserialize;

use crate::board::Board;
use crate::config::{Site, origin};
use crate::history::{DAY, DAYS, HOURS, History, Summary, now};
use crate::{chart, text};

const MAX_CARDS: usize = 20;
/// Beyond this number, tiles are small squares that show their name only on hover.
const MAX_NAMED_TILES: usize = 100;
/// Tiles are updated in blocks, so that an update does not resend all of them.
const TILES_PER_BLOCK: usize = 50;
const MAX_PROBLEMS: usize = 5;
const MAX_NAMES_PER_PROBLEM: usize = 12;
const MAX_PAST_INCIDENTS: usize = 8;
/// The number of days that a card has bars for.
const BARS: i64 = 90;
/// The number of days with downtime that an open card lists.
const MAX_LISTED_DAYS: usize = 5;
const GREEN: &str = "1a7f37";
const RED: &str = "d1242f";

/// The query string, which selects cards by the site's number or by a part of its name.
#[derive(Debug, Deserialize)]
pub(crate) struct Selection {
    site: Option<usize>,
    find: Option<String>,
}

/// A site, with its position in the configuration and its history.
#[derive(Clone, Copy)]
struct Entry<'a> {
    index: usize,
    site: &'a Site,
    history: &'a History,
}

/// One day or one check in the row of bars on a card.
#[derive(PartialEq)]
struct Bar {
    class: &'static str,
    description: String,
}

/// How the current state of a site is shown.
struct Badge {
    class: &'static str,
    label: &'static str,
}

/// Returns the whole page: the main one, or the one with the selected cards.
pub(crate) fn document(board: &Board, selection: &Selection) -> String {
    let histories = board.histories.read();
    let entries = entries(board, &histories);
    if selection.site.is_some() || selection.find.is_some() {
        return selection_page(board, &entries, selection);
    }
    let head = html! { (layout(board)) (title(board, &entries)) (icon(&entries)) };
    let body = html! {
        main {
            p.title { (board.title) }
            (summary(&entries))
            (outages(&entries))
            @if entries.len() > MAX_CARDS {
                (search_form(""))
                div.tiles.small[entries.len() > MAX_NAMED_TILES] {
                    @for part in sites(&entries) { (part) }
                }
            } @else {
                div.cards { @for part in sites(&entries) { (part) } }
            }
            (past_incidents(&entries))
        }
    };
    let is_live = true;
    live_page::document(&head, &body, is_live)
}

/// Returns the parts of the main page that can change.
pub(crate) fn parts(board: &Board) -> Vec<String> {
    let histories = board.histories.read();
    let entries = entries(board, &histories);
    let mut parts = vec![
        layout(board),
        title(board, &entries),
        icon(&entries),
        summary(&entries),
        outages(&entries),
        past_incidents(&entries),
    ];
    parts.extend(sites(&entries));
    parts.into_iter().map(Markup::into_string).collect()
}

fn entries<'a>(board: &'a Board, histories: &'a [History]) -> Vec<Entry<'a>> {
    let pairs = board.sites.iter().zip(histories).enumerate();
    pairs.map(|(index, (site, history))| Entry { index, site, history }).collect()
}

/// Renders a page with the selected cards. It reloads itself instead of following the event stream.
fn selection_page(board: &Board, entries: &[Entry<'_>], selection: &Selection) -> String {
    let find = selection.find.as_deref().unwrap_or_default();
    let lowercase = find.to_lowercase();
    let is_selected = |entry: &&Entry<'_>| {
        selection.site.is_none_or(|index| index == entry.index)
            && entry.site.name.to_lowercase().contains(&lowercase)
    };
    let found: Vec<_> = entries.iter().filter(is_selected).collect();
    let is_open = found.len() == 1;

    let head = html! {
        (title(board, entries))
        (icon(entries))
        meta http-equiv="refresh" content="60";
    };
    let body = html! {
        main {
            p.title { a href="./" { (board.title) " - back to all sites" } }
            (search_form(find))
            div.cards { @for entry in found.iter().take(MAX_CARDS) { (card(entry, is_open)) } }
            @if found.is_empty() { p.more { "No site has such a name." } }
            @if found.len() > MAX_CARDS { p.more { (found.len() - MAX_CARDS) " more sites match." } }
        }
    };
    let is_live = false;
    live_page::document(&head, &body, is_live)
}

/// Renders a tag with the number of sites. Open pages reload if a restart changes that number.
fn layout(board: &Board) -> Markup {
    html! { meta id="layout" name="sites" content=(board.sites.len()); }
}

fn down_sites<'a>(entries: &'a [Entry<'a>]) -> Vec<&'a Entry<'a>> {
    entries.iter().filter(|entry| entry.history.open_incident().is_some()).collect()
}

fn title(board: &Board, entries: &[Entry<'_>]) -> Markup {
    let count = down_sites(entries).len();
    html! { title id="title" { @if count > 0 { (count) " down - " } (board.title) } }
}

fn icon(entries: &[Entry<'_>]) -> Markup {
    let color = if down_sites(entries).is_empty() { GREEN } else { RED };
    let icon = format!(
        "data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'>\
         <circle cx='8' cy='8' r='7' fill='%23{color}'/></svg>"
    );
    html! { link id="icon" rel="icon" href=(icon); }
}

/// Renders the banner that says whether all sites are up.
fn summary(entries: &[Entry<'_>]) -> Markup {
    let checks = entries.iter().filter_map(|entry| entry.history.last_check.as_ref());
    let last_check = checks.map(|check| check.at).max();
    let is_unsure = entries.iter().any(|entry| last_check_failed(entry.history));
    let (class, heading) = match &down_sites(entries)[..] {
        [] if entries.is_empty() => ("none", "No sites yet".to_owned()),
        [] if last_check.is_none() => ("none", "Waiting for the first checks".to_owned()),
        [] if is_unsure => ("none", "A check has failed, and will be repeated".to_owned()),
        [] => ("good", "All sites are up".to_owned()),
        [entry] => ("bad", format!("{} is down", entry.site.name)),
        several => ("bad", format!("{} of {} sites are down", several.len(), entries.len())),
    };
    html! {
        header id="summary" class=(class) {
            h1 { (heading) }
            @if entries.is_empty() {
                p { "Add a " code { "[[site]]" } " to the configuration file, and restart sitewatch." }
            } @else if let Some(at) = last_check {
                p { "Last checked " (time(at, "ago")) }
            }
        }
    }
}

/// Lists each problem once, with the sites that have it.
fn outages(entries: &[Entry<'_>]) -> Markup {
    let mut by_problem = BTreeMap::<&str, Vec<&Entry<'_>>>::new();
    for entry in entries {
        if let Some(incident) = entry.history.open_incident() {
            by_problem.entry(&incident.problem).or_default().push(entry);
        }
    }
    let mut groups: Vec<_> = by_problem.into_iter().collect();
    groups.sort_by_key(|(_, group)| Reverse(group.len()));
    let unlisted: usize = groups.iter().skip(MAX_PROBLEMS).map(|(_, group)| group.len()).sum();
    html! {
        ul id="outages" {
            @for (problem, group) in groups.iter().take(MAX_PROBLEMS) {
                @let incidents = group.iter().filter_map(|entry| entry.history.open_incident());
                @let began = incidents.map(|incident| incident.began).min().unwrap_or_default();
                li {
                    p.names {
                        @for entry in group.iter().take(MAX_NAMES_PER_PROBLEM) {
                            a href={ "?site=" (entry.index) } { (entry.site.name) } " "
                        }
                        @if group.len() > MAX_NAMES_PER_PROBLEM {
                            span { "and " (group.len() - MAX_NAMES_PER_PROBLEM) " more" }
                        }
                    }
                    p { "Since " (time(began, "clock")) ": " (problem) }
                }
            }
            @if unlisted > 0 { li { p { "Down for other reasons: " (unlisted) } } }
        }
    }
}

fn search_form(find: &str) -> Markup {
    html! {
        form role="search" {
            input type="search" name="find" value=(find) placeholder="Find a site" aria-label="Find a site";
        }
    }
}

/// Returns a card for each site, or blocks of tiles if there are too many sites.
fn sites(entries: &[Entry<'_>]) -> Vec<Markup> {
    if entries.len() <= MAX_CARDS {
        let is_open = false;
        return entries.iter().map(|entry| card(entry, is_open)).collect();
    }
    let block = |block: &[Entry<'_>]| {
        html! {
            div id={ "tiles" (block[0].index) } {
                @for entry in block {
                    @let badge = badge(entry.history);
                    a class=(badge.class) href={ "?site=" (entry.index) }
                        title={ (entry.site.name) ": " (badge.label) } {
                        (entry.site.name)
                    }
                }
            }
        }
    };
    entries.chunks(TILES_PER_BLOCK).map(block).collect()
}

fn badge(history: &History) -> Badge {
    match (history.open_incident(), &history.last_check) {
        (Some(_), _) => Badge { class: "down", label: "Down" },
        (None, Some(_)) if last_check_failed(history) => {
            Badge { class: "unsure", label: "Checking again" }
        }
        (None, Some(_)) => Badge { class: "up", label: "Up" },
        (None, None) => Badge { class: "new", label: "Not checked yet" },
    }
}

fn last_check_failed(history: &History) -> bool {
    history.last_check.as_ref().is_some_and(|check| check.outcome.problem.is_some())
}

/// Renders a site's card: its state and its bars, and charts and facts that show when it is open.
fn card(entry: &Entry<'_>, is_open: bool) -> Markup {
    let Entry { index, site, history } = *entry;
    let Badge { class, label } = badge(history);
    let today = now() / DAY;
    let days: Vec<_> = (today - BARS + 1..=today).map(|day| history.summary(DAYS, day)).collect();
    let watched = days.iter().flatten().map(|day| day.watched).sum();
    let downtime = days.iter().flatten().map(|day| day.down).sum();
    // On its first day, a site shows a bar for each check instead of each day.
    let shows_days = history.has_several(DAYS);
    let bars = if shows_days {
        days.iter().map(|day| day_bar(*day)).collect()
    } else {
        check_bars(history)
    };
    html! {
        details id={ "s" (index) } class=(class) open[is_open] {
            summary {
                h2 { (site.name) }
                span.state { (label) }
                div.bars.days[shows_days] {
                    // A run of equal bars is one element, which the style sheet cuts into bars.
                    @for run in bars.chunk_by(PartialEq::eq) {
                        @let width = (run.len() < bars.len()).then(|| format!("flex:{}", run.len()));
                        i class=(run[0].class) data-description=(run[0].description) style=[width] {}
                    }
                }
                span.legend {
                    span { @if shows_days { (BARS) " days ago" } @else { "latest checks" } }
                    span.tip { @if watched > 0 { (uptime_percent(watched, downtime)) " % uptime" } }
                    span { @if shows_days { "today" } @else { "now" } }
                }
            }
            (charts(entry))
            (facts(entry, &days))
        }
    }
}

/// Renders a card's charts, as images that the browser loads only when the card is opened.
fn charts(entry: &Entry<'_>) -> Markup {
    let figure = |range: &str, caption: &str| {
        html! {
            figure {
                figcaption { (caption) }
                img src={ "charts/" (entry.index) "/" (range) } alt="" loading="lazy";
            }
        }
    };
    html! {
        div.charts {
            (figure("checks", chart::caption(entry.site)))
            @if entry.history.has_several(HOURS) { (figure("week", "By hour")) }
            @if entry.history.has_several(DAYS) { (figure("year", "By day")) }
        }
    }
}

/// Renders a card's details: the problem, the host, the certificate and recent days with downtime.
fn facts(entry: &Entry<'_>, days: &[Option<Summary>]) -> Markup {
    let Entry { site, history, .. } = entry;
    let outcome = history.last_check.as_ref().map(|check| &check.outcome);
    html! {
        dl {
            @if let Some(problem) = outcome.and_then(|outcome| outcome.problem.as_ref()) {
                dt { "Problem" } dd { (problem) }
            }
            @if let Some(url) = site.url.as_ref().filter(|_| !site.hidden) {
                dt { "Host" } dd { (origin(url)) }
            }
            @if let Some(expiry) = outcome.and_then(|outcome| outcome.certificate_expiry) {
                dt { "Certificate" } dd { "expires in " (text::duration(expiry - now())) }
            }
            @for day in days.iter().rev().flatten().filter(|day| day.down > 0).take(MAX_LISTED_DAYS) {
                dt { (time(day.period * DAY, "day")) }
                dd { (day_bar(Some(*day)).description) ", " (uptime_percent(day.watched, day.down)) " % uptime" }
            }
        }
    }
}

fn day_bar(day: Option<Summary>) -> Bar {
    match day {
        None => Bar { class: "none", description: "not monitored".to_owned() },
        Some(Summary { down: 0, .. }) => Bar { class: "good", description: "up".to_owned() },
        Some(Summary { down, watched, .. }) => Bar {
            // Less than 2 % of downtime gets a milder colour.
            class: if down * 50 < watched { "some" } else { "bad" },
            description: format!("down for {}", text::duration(down.max(1000))),
        },
    }
}

fn check_bars(history: &History) -> Vec<Bar> {
    let bar =
        |failed| Bar { class: if failed { "bad" } else { "good" }, description: String::new() };
    history.checks().iter().map(|check| bar(check.outcome.problem.is_some())).collect()
}

fn past_incidents(entries: &[Entry<'_>]) -> Markup {
    let mut past = Vec::new();
    for entry in entries {
        let ended = entry.history.incidents().filter(|incident| !incident.is_open);
        past.extend(ended.map(|incident| (entry.site, incident)));
    }
    past.sort_by_key(|(_, incident)| Reverse(incident.began));
    html! {
        section id="past" hidden[entries.is_empty()] {
            h2 { "Past incidents" }
            @if past.is_empty() { p { "None so far." } }
            ol {
                @for (site, incident) in past.iter().take(MAX_PAST_INCIDENTS) {
                    li {
                        strong { (site.name) } " was down for " (text::duration(incident.duration))
                        p { (time(incident.began, "clock")) ": " (incident.problem) }
                    }
                }
            }
        }
    }
}

/// Returns the uptime, rounded down to two decimals so that a site that was down never shows 100.
fn uptime_percent(watched: i64, down: i64) -> f64 {
    (10_000 * (watched - down).max(0) / watched.max(1)) as f64 / 100.0
}
