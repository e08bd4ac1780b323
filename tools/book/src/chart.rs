//! Draws a recipe's measurements as horizontal bars, and has the parts that all charts share.

use bench_results::format_time;

use crate::record::Runs;

/// A phone shows a chart of this width without shrinking it.
pub(crate) const WIDTH: f64 = 360.0;

/// The width in pixels on GitHub, which would otherwise stretch a chart across the whole page.
const SHOWN_WIDTH: u32 = 440;

/// The colors for readers outside the book, which has its own.
const STYLE: &str = "\
<style>
svg { --ink: #1f2328; --soft: #59636e; --muted: #8c959f; --grid: #d1d9e0; --c1: #0969da; --c2: #bc4c00; --c3: #1a7f37; --c4: #8250df }
@media (prefers-color-scheme: dark) { svg { --ink: #e6edf3; --soft: #9aa5b1; --muted: #6e7681; --grid: #4a525c; --c1: #4493f8; --c2: #f0883e; --c3: #3fb950; --c4: #d2a8ff } }
.cb-ink { fill: var(--ink) } .cb-soft { fill: var(--soft) } .cb-muted { fill: var(--muted) } .cb-c1 { fill: var(--c1) } .cb-c2 { fill: var(--c2) }
.cb-s-ink { stroke: var(--ink) } .cb-s-grid { stroke: var(--grid) } .cb-s-c1 { stroke: var(--c1) } .cb-s-c2 { stroke: var(--c2) } .cb-s-c3 { stroke: var(--c3) } .cb-s-c4 { stroke: var(--c4) }
</style>
";

/// The space between the text and the left and right edges.
const MARGIN: f64 = 4.0;

/// The space that the title takes at the top.
const TITLE_HEIGHT: f64 = 26.0;

const ROW_HEIGHT: f64 = 18.0;
const SPACE_ABOVE_HEADING: f64 = 4.0;
const SPACE_BELOW_BARS: f64 = 10.0;

// The bars lie between the names and the times.
const BAR_LEFT: f64 = 122.0;
const BAR_HEIGHT: f64 = 10.0;
const LONGEST_BAR: f64 = 170.0;

/// Draws a bar for each contender in each of a recipe's workloads. Other crates are gray.
pub(crate) fn svg(workloads: &[Runs], is_ours: impl Fn(&str) -> bool) -> String {
    let mut bars = String::new();
    let mut y = TITLE_HEIGHT;
    for runs in workloads {
        y += ROW_HEIGHT + SPACE_ABOVE_HEADING;
        let heading = format!("<tspan font-weight=\"bold\">{}</tspan>", runs.workload());
        bars += &text(MARGIN, y, "start", "cb-ink", &heading);

        let times = runs.times();
        let slowest = times.iter().map(|(_, time)| *time).fold(0.0, f64::max);
        for (contender, time) in times {
            y += ROW_HEIGHT;
            let color = match contender {
                "channel" => "cb-c2",
                contender if is_ours(contender) => "cb-c1",
                _ => "cb-muted",
            };
            bars += &text(MARGIN, y, "start", "cb-ink", contender);
            bars += &bar(y, time / slowest, color);
            bars += &text(WIDTH - MARGIN, y, "end", "cb-ink", &format_time(time));
        }
    }
    let recipe = workloads[0].recipe();
    document(&format!("{recipe}: time per operation"), y + SPACE_BELOW_BARS, &bars)
}

/// Draws text with its baseline at `y`. `anchor` says which part of it is at `x`.
pub(crate) fn text(x: f64, y: f64, anchor: &str, class: &str, content: &str) -> String {
    let position = format!("x=\"{x:.0}\" y=\"{y:.0}\" text-anchor=\"{anchor}\"");
    format!("<text {position} class=\"{class}\">{content}</text>\n")
}

/// Wraps the elements of a chart, and puts its title at the top.
pub(crate) fn document(title: &str, height: f64, elements: &str) -> String {
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height}\" \
         width=\"{SHOWN_WIDTH}\" role=\"img\">\n\
         <title>{title}</title>\n{STYLE}\
         <g font-family=\"sans-serif\" font-size=\"12\">\n\
         <text x=\"4\" y=\"18\" font-size=\"14\" class=\"cb-ink\">{title}</text>\n\
         {elements}</g>\n</svg>\n"
    )
}

/// Draws a bar that is `fraction` as long as the longest one, but always long enough to be seen.
fn bar(bottom: f64, fraction: f64, class: &str) -> String {
    let top = bottom - BAR_HEIGHT;
    let width = (fraction * LONGEST_BAR).max(1.0);
    let size = format!("width=\"{width:.1}\" height=\"{BAR_HEIGHT}\"");
    format!("<rect x=\"{BAR_LEFT}\" y=\"{top}\" {size} class=\"{class}\"/>\n")
}
