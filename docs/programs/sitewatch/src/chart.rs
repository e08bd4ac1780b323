//! Draws the values of a site as SVG: the mean as a line, and the extremes as a band around it.

use maud::{PreEscaped, html};
use serde::Deserialize;

use crate::config::Site;
use crate::history::{CHECKS, DAY, DAYS, HOUR, HOURS, History, Ring, Values, now};
use crate::text;

/// The height of the plot in its own coordinates. Each point is one unit wide.
const HEIGHT: f64 = 100.0;
/// The space above and below the values, which keeps the line from being cut off.
const MARGIN: f64 = 2.0;

/// The stretch of time that a chart shows.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Range {
    Checks,
    Week,
    Year,
}

/// One column of the plot: a check, an hour or a day.
#[derive(Clone, Copy, Debug, Default)]
struct Point {
    values: Option<Values>,
    failed: bool,
}

/// Maps values to vertical positions. The range of values always includes zero.
struct Scale {
    bottom: f64,
    span: f64,
}

/// The SVG path data of the plot's three layers.
#[derive(Default)]
struct Paths {
    line: String,
    band: String,
    failures: String,
}

/// Returns what the site's values mean.
pub(crate) fn caption(site: &Site) -> &str {
    let default = if site.heartbeat.is_some() { "Time since a heartbeat" } else { "Response time" };
    site.metric_name().unwrap_or(default)
}

/// Returns a chart as a complete SVG document.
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
    let scale = Scale::new(bottom, top);
    let Paths { line, band, failures } = Paths::new(&points, &scale);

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
                path.zero d={ "M0 " (scale.y(0.0)) "H" (points.len()) } {}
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

impl Scale {
    fn new(bottom: f64, top: f64) -> Self {
        let span = if top > bottom { top - bottom } else { 1.0 };
        Self { bottom, span }
    }

    /// Returns the SVG coordinate of a value, which is measured from the top.
    fn y(&self, value: f64) -> String {
        let fraction = (value - self.bottom) / self.span;
        format!("{:.1}", MARGIN + (HEIGHT - 2.0 * MARGIN) * (1.0 - fraction))
    }
}

impl Paths {
    fn new(points: &[Point], scale: &Scale) -> Self {
        let mut paths = Self::default();
        let mut follows_a_value = false;
        for (x, point) in points.iter().enumerate() {
            if point.failed {
                paths.failures += &format!("M{x} 0h1V{HEIGHT}h-1z");
            }
            if let Some(Values { mean, min, max, .. }) = point.values {
                // `L` continues the line, and `M` starts a new one after a gap. The empty segment
                // `h0` draws a point without neighbours as a dot.
                let command = if follows_a_value { 'L' } else { 'M' };
                paths.line += &format!("{command}{x}.5 {}h0", scale.y(mean));
                paths.band += &format!("M{x} {}h1V{}h-1z", scale.y(max), scale.y(min));
            }
            follows_a_value = point.values.is_some();
        }
        paths
    }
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

/// Returns a point for each hour or day that the ring holds, up to the `current` one.
fn summaries(history: &History, ring: Ring, current: i64) -> Vec<Point> {
    let point = |period| {
        let summary = history.summary(ring, period).unwrap_or_default();
        Point { values: summary.values, failed: summary.down > 0 }
    };
    (current - ring.length + 1..=current).map(point).collect()
}

/// Formats a value in the unit that the site measures.
fn label(site: &Site, value: f64) -> String {
    if site.heartbeat.is_some() {
        text::duration((value * 1000.0) as i64)
    } else if site.value.is_some() {
        text::number(value)
    } else {
        format!("{} ms", text::number(value))
    }
}
