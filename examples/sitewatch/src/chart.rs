//! Draws a history as SVG: the values as a line, and each failed check as a red column.

use maud::{Markup, html};

use crate::history::{Check, History};

/// The height of the plot in its own coordinates. Each check is one unit wide.
const HEIGHT: f64 = 100.0;
/// The space above and below the values, which keeps the line from being cut off.
const MARGIN: f64 = 3.0;
/// A shorter history fills only the right part of the plot.
const MIN_COLUMNS: usize = 60;

pub(crate) fn draw(history: &History) -> Markup {
    let values: Vec<Option<f64>> = history.checks().map(Check::value).collect();
    let columns = values.len().max(MIN_COLUMNS);
    // The scale always includes zero.
    let top = values.iter().flatten().copied().fold(0.0, f64::max);
    let bottom = values.iter().flatten().copied().fold(0.0, f64::min);
    let span = if top > bottom { top - bottom } else { 1.0 };

    let mut line = String::new();
    let mut failures = String::new();
    let mut follows_a_value = false;
    for (x, value) in (columns - values.len()..).zip(values) {
        if let Some(value) = value {
            let y = HEIGHT - MARGIN - (HEIGHT - 2.0 * MARGIN) * (value - bottom) / span;
            // `L` continues the line, and `M` starts a new one after a gap. The empty segment `h0`
            // draws a point without neighbors as a dot.
            let command = if follows_a_value { 'L' } else { 'M' };
            line += &format!("{command}{x}.5 {y:.1}h0");
        } else {
            failures += &format!("M{x} 0h1V{HEIGHT}h-1z");
        }
        follows_a_value = value.is_some();
    }
    html! {
        svg viewBox={ "0 0 " (columns) " " (HEIGHT) } preserveAspectRatio="none" aria-hidden="true" {
            path.failures d=(failures) {}
            path.line d=(line) {}
        }
    }
}
