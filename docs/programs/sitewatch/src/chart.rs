//! Draws the values of a site as SVG: the mean as a line, and the extremes as a band around it.

use maud::{PreEscaped, html};
use serde::Deserialize;

use crate::config::Site;
use crate::history::{CHECKS, DAY, DAYS, HOUR, HOURS, History, Ring, Values, now};
use crate::text;

/// The height of the plot in its own coordinates. Each point is one unit wide.
const HEIGHT: f64 = 100.0;

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Range {
    Checks,
    Week,
    Year,
}

#[derive(Clone, Copy, Debug, Default)]
struct Point {
    values: Option<Values>,
    failed: bool,
}

/// Returns what the site's values mean.
pub(crate) fn caption(site: &Site) -> &str {
    let default = if site.heartbeat.is_some() { "Time since a heartbeat" } else { "Response time" };
    site.metric_name().unwrap_or(default)
}

pub(crate) fn draw(site: &Site, history: &History, range: Range) -> String {
    let (points, start) = match range {
        Range::Checks => checks(history),
        Range::Week => (summaries(history, HOURS, now() / HOUR), "7 days ago".to_owned()),
        Range::Year => (summaries(history, DAYS, now() / DAY), "a year ago".to_owned()),
    };
    let values = || points.iter().filter_map(|point| point.values);
    let highest = values().map(|values| values.max).reduce(f64::max);
    let top = highest.unwrap_or(0.0).max(0.0);
    let bottom = values().map(|values| values.min).fold(0.0, f64::min);
    let span = if top > bottom { top - bottom } else { 1.0 };
    let y = |value: f64| format!("{:.1}", 2.0 + (HEIGHT - 4.0) * (1.0 - (value - bottom) / span));

    let mut line = String::new();
    let mut band = String::new();
    let mut failures = String::new();
    let mut continues = false;
    for (x, point) in points.iter().enumerate() {
        if point.failed {
            failures += &format!("M{x} 0h1V{HEIGHT}h-1z");
        }
        if let Some(Values { mean, min, max, .. }) = point.values {
            // The empty segment draws a point without neighbours as a dot.
            line += &format!("{}{x}.5 {}h0", if continues { 'L' } else { 'M' }, y(mean));
            band += &format!("M{x} {}h1V{}h-1z", y(max), y(min));
        }
        continues = point.values.is_some();
    }

    let svg = html! {
        svg xmlns="http://www.w3.org/2000/svg" {
            style { (PreEscaped(include_str!("../page/chart.css"))) }
            @if let Some(highest) = highest {
                text y="12" { "highest: " (label(site, highest)) }
            }
            @if let Some(last) = points.last().and_then(|point| point.values) {
                text.end x="100%" y="12" { "latest: " (label(site, last.mean)) }
            }
            svg y="18" height="84" viewBox={ "0 0 " (points.len()) " " (HEIGHT) } preserveAspectRatio="none" {
                path.zero d={ "M0 " (y(0.0)) "H" (points.len()) } {}
                path.failures d=(failures) {}
                path.band d=(band) {}
                path.line d=(line) {}
            }
            text y="118" { (start) }
            text.end x="100%" y="118" { "now" }
        }
    };
    svg.into_string()
}

/// Returns the points, and the label of their left end.
fn checks(history: &History) -> (Vec<Point>, String) {
    let checks = history.checks();
    let mut points = vec![Point::default(); CHECKS.length as usize - checks.len()];
    points.extend(checks.iter().map(|check| Point {
        values: check.outcome.value.map(Values::of),
        failed: check.outcome.problem.is_some(),
    }));
    (points, format!("{} checks ago", CHECKS.length))
}

fn summaries(history: &History, ring: Ring, current: i64) -> Vec<Point> {
    let point = |period| {
        let summary = history.summary(ring, period).unwrap_or_default();
        Point { values: summary.values, failed: summary.down > 0 }
    };
    (current - ring.length + 1..=current).map(point).collect()
}

fn label(site: &Site, value: f64) -> String {
    if site.heartbeat.is_some() {
        text::duration((value * 1000.0) as i64)
    } else if site.value.is_some() {
        text::number(value)
    } else {
        format!("{} ms", text::number(value))
    }
}
