//! The page, and the parts of it that change. Each part has an id: whoever looks puts it in the place of the old one.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use live_page::time;
use maud::{Markup, PreEscaped, html};

use crate::board::{Check, DAY, Incident, SHOWN, Site, Span, now};
use crate::store::History;

/// So many sites that are down, or were, stand in a list.
const MOST: usize = 20;

pub(crate) fn whole(title: &str, sites: &[Site]) -> String {
    live_page::document(&head(title, sites), &body(title, sites), true)
}

/// All that changes.
pub(crate) fn all(title: &str, sites: &[Site]) -> String {
    head(title, sites).into_string() + &body(title, sites).into_string()
}

/// What is new after some checks: nothing of a site that is as it was. `is_more`: there is an incident, or a first check.
pub(crate) fn changes(
    title: &str,
    sites: &mut [Site],
    checked: &BTreeSet<usize>,
    is_more: bool,
) -> String {
    let mut page = String::new();
    for &number in checked {
        let card = card(number, &sites[number]).into_string();
        if card != sites[number].card {
            page += &card;
            sites[number].card = card;
        }
    }
    if is_more {
        page += &html! { (head(title, sites)) (banner(sites)) (past(sites)) }.into_string();
    }
    page + &seen(sites, checked).into_string()
}

fn down(sites: &[Site]) -> impl Iterator<Item = (usize, &Site, &Incident)> {
    sites.iter().enumerate().filter_map(|(number, site)| Some((number, site, site.incident()?)))
}

fn head(title: &str, sites: &[Site]) -> Markup {
    let count = down(sites).count();
    let color = if count > 0 { "d1242f" } else { "1a7f37" };
    let icon = format!(
        "data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'>\
         <circle cx='8' cy='8' r='7' fill='%23{color}'/></svg>"
    );
    html! {
        title id="title" { @if count > 0 { (count) " down - " } (title) }
        link id="icon" rel="icon" href=(icon);
    }
}

fn body(title: &str, sites: &[Site]) -> Markup {
    html! {
        main id="all" {
            p.title { (title) }
            (banner(sites))
            div.sites { @for (number, site) in sites.iter().enumerate() { (card(number, site)) } }
            (past(sites))
        }
    }
}

fn banner(sites: &[Site]) -> Markup {
    let down: Vec<_> = down(sites).collect();
    let (class, words) = match &down[..] {
        [] if sites.is_empty() => ("none", "Nothing is watched yet".to_owned()),
        [] if last(sites).is_none() => ("none", "The first checks are under way".to_owned()),
        [] => ("good", "All sites are up".to_owned()),
        [(_, site, _)] => ("bad", format!("{} is down", site.name)),
        more => ("bad", format!("{} of {} sites are down", more.len(), sites.len())),
    };
    html! {
        header id="summary" class=(class) {
            h1 { (words) }
            @if sites.is_empty() { p { "Write a " code { "[[site]]" } " into the file that sitewatch was started with." } }
            @else { p { "Last checked " (seen(sites, &BTreeSet::new())) } }
        }
    }
}

fn last(sites: &[Site]) -> Option<i64> {
    sites.iter().filter_map(|site| Some(site.history.checks.last()?.at)).max()
}

/// With the numbers of those that were checked, for whoever looks closer at one.
fn seen(sites: &[Site], checked: &BTreeSet<usize>) -> Markup {
    let checked: Vec<_> = checked.iter().map(ToString::to_string).collect();
    html! { span id="seen" data-checked=(checked.join(" ")) { @if let Some(at) = last(sites) { (time(at, "ago")) } @else { "never" } } }
}

pub(crate) fn card(number: usize, site: &Site) -> Markup {
    let (class, state) = match (site.incident(), site.history.checks.last()) {
        (Some(_), _) => ("down", "Down"),
        (None, Some(_)) => ("up", "Up"),
        (None, None) => ("new", "Not checked yet"),
    };
    let problem = site.history.checks.last().and_then(|it| it.problem.as_ref());
    let today = now() / DAY;
    let mut total = Span::default();
    let days = || (today - SHOWN + 1..=today).map(|day| (day, site.history.days.get(&day)));
    days().filter_map(|(_, span)| span).for_each(|span| total.add(*span));
    html! {
        details id={ "s" (number) } class=(class) {
            summary {
                h2 { (site.name) }
                span.state { (state) }
                @if let Some(incident) = site.incident() {
                    p.why { (incident.problem) ", since " (time(incident.began, "clock")) }
                }
                (bars(site))
                span.legend {
                    span { @if is_new(site) { "last checks" } @else { (SHOWN) " days ago" } }
                    span.tip { @if total.watched > 0 { (percent(total)) " % up" } }
                    span { @if is_new(site) { "now" } @else { "today" } }
                }
            }
            figure {
                figcaption { @if let Some(problem) = problem { (problem) } @else { "Response times" } }
                img src={ "times/" (number) } alt="" loading="lazy";
            }
            dl {
                @if let Some(address) = &site.address {
                    dt { "Address" }
                    dd { @if address.starts_with("http") { a href=(address) rel="noopener" { (address) } } @else { (address) } }
                }
                @if let Some(ends) = site.certificate { dt { "Certificate" } dd { (days_left(ends)) " days left" } }
                @for (day, span) in days().rev().filter_map(|(day, it)| Some((day, it?))).filter(|it| it.1.down > 0).take(10) {
                    dt { (time(day * DAY, "day")) }
                    dd { "down for " (lasting(span.down.max(1000))) ", " (percent(*span)) " % up" }
                }
            }
        }
    }
}

/// On its first day a site shows its last checks in place of days.
fn is_new(site: &Site) -> bool {
    site.history.days.len() < 2
}

/// What is equal is one stripe, and the style cuts all of it into 90 bars.
fn bars(site: &Site) -> Markup {
    let History { checks, days, .. } = &site.history;
    let spans: Vec<_> = if is_new(site) {
        let check = |it: &Check| Some(Span { watched: 1, down: it.problem.is_some().into() });
        checks.iter().map(check).collect()
    } else {
        let today = now() / DAY;
        (today - SHOWN + 1..=today).map(|day| days.get(&day).copied()).collect()
    };
    let bar = |day: &Option<Span>| match day {
        None => ("none", "not watched".to_owned()),
        Some(Span { down: 0, .. }) => ("good", "always up".to_owned()),
        Some(Span { down, watched }) => {
            let class = if down * 50 < *watched { "some" } else { "bad" };
            (class, format!("down for {}", lasting(*down.max(&1000))))
        }
    };
    let bars: Vec<_> = spans.iter().map(bar).collect();
    html! {
        div.bars.days[!is_new(site)] {
            @for equal in bars.chunk_by(|one, next| one == next) {
                // One alone is as long as all, and stays as it is.
                @let length = (equal.len() < bars.len()).then(|| format!("flex:{}", equal.len()));
                i class=(equal[0].0) data-is=(equal[0].1) style=[length] {}
            }
        }
    }
}

/// A picture of how long the last checks took. It is loaded when somebody opens the site.
pub(crate) fn times(site: &Site) -> String {
    let checks = &site.history.checks;
    let answers = checks.iter().filter(|it| it.problem.is_none());
    let most = answers.map(|it| it.ms).max().unwrap_or(1).max(1);
    let power = 10_i64.pow(most.ilog10());
    let top = power * [1, 2, 5, 10].into_iter().find(|it| it * power >= most).unwrap_or(10);
    let (mut line, mut failed, mut pen) = (String::new(), String::new(), 'M');
    for (at, check) in checks.iter().enumerate() {
        let x = (at + SHOWN as usize - checks.len()) * 4 + 2;
        if check.problem.is_some() {
            let _ = write!(failed, "M{x} 0V60");
            pen = 'M';
        } else {
            let _ = write!(line, "{pen}{x} {}", 60 - 58 * check.ms / top);
            pen = 'L';
        }
    }
    let since = checks.first().zip(checks.last()).map_or(0, |(first, last)| last.at - first.at);
    let picture = html! {
        svg xmlns="http://www.w3.org/2000/svg" {
            style { (PreEscaped(include_str!("../page/times.css"))) }
            text y="12" { (top) " ms" }
            @if let Some(last) = checks.last().filter(|it| it.problem.is_none()) {
                text.now x="100%" y="12" { "last: " (last.ms) " ms" }
            }
            svg y="18" height="84" viewBox={ "0 0 " (SHOWN * 4) " 60" } preserveAspectRatio="none" {
                path.failed d=(failed) {}
                path.line d=(line) {}
            }
            text y="118" { (lasting(since)) " ago" }
            text.now x="100%" y="118" { "now" }
        }
    };
    picture.into_string()
}

fn past(sites: &[Site]) -> Markup {
    let all = sites.iter().flat_map(|site| site.history.incidents.iter().map(move |it| (site, it)));
    let mut ended: Vec<_> = all.filter_map(|(site, it)| Some((site, it, it.ended?))).collect();
    ended.sort_by_key(|(_, incident, _)| -incident.began);
    html! {
        section id="past" {
            h2 { "Past incidents" }
            @if ended.is_empty() { p { "None so far." } }
            ol {
                @for (site, incident, end) in ended.iter().take(MOST) {
                    li {
                        strong { (site.name) } " was down for " (lasting(end - incident.began))
                        p { (time(incident.began, "clock")) ": " (incident.problem) }
                    }
                }
            }
        }
    }
}

/// Never rounded up: 100 is said of no site that was down.
fn percent(Span { watched, down }: Span) -> f64 {
    (10_000 * (watched - down).max(0) / watched.max(1)) as f64 / 100.0
}

pub(crate) fn days_left(ends: i64) -> i64 {
    (ends - now()).div_euclid(DAY)
}

/// It may end before it began, if the clock was set.
pub(crate) fn lasting(ms: i64) -> String {
    match ms.max(0) / 1000 {
        seconds @ ..60 => format!("{seconds} s"),
        seconds @ ..7_200 => format!("{} min", seconds / 60),
        seconds @ ..172_800 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}
