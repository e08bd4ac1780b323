//! Draws the SVG charts that compare channels with locks.
//!
//! The [`overview`] is a dot plot that compares the channel and lock variants of every pattern. A
//! [`sweep`] is a line chart that follows one scenario while a parameter varies, such as the number
//! of threads. Both show ratios of times on a logarithmic axis. A gray band, the tie band, covers
//! the ratios that are too close to 1 to have a winner.
//!
//! Colors are CSS classes that [`crate::chart`] defines. For example, `cb-c1` is the blue fill
//! of locks, `cb-c2` is the orange fill of channels, and the `cb-s-` classes color strokes.

use bench_results::{Comparison, TIE, Verdict, format_time};

use crate::chart::{WIDTH, document, text};
use crate::record::Runs;

/// The SVG attributes of a grid line.
pub(crate) const GRID: &str = "class=\"cb-s-grid\" stroke-width=\"0.5\"";

/// The space to the left of all text.
pub(crate) const MARGIN: f64 = 4.0;

/// Text looks centered on a line if its baseline is this far below it.
pub(crate) const BASELINE_OFFSET: f64 = 4.0;

// The plot area of the overview leaves space for the patterns' names on the left.
const OVERVIEW_LEFT: f64 = 114.0;
const OVERVIEW_RIGHT: f64 = WIDTH - 22.0;
const OVERVIEW_TOP: f64 = 66.0;

/// The height of a pattern's row in the overview, and of a row in a legend.
const ROW_HEIGHT: f64 = 17.0;

const LEGEND_COLUMNS: usize = 3;
const LEGEND_COLUMN_WIDTH: f64 = 116.0;

// The plot area of a sweep. Its top moves down if the legend has more than one row.
const SWEEP_LEFT: f64 = 50.0;
const SWEEP_RIGHT: f64 = WIDTH - 26.0;
const SWEEP_TOP: f64 = 70.0;
const SWEEP_HEIGHT: f64 = 180.0;

/// The space below a sweep's plot area, for the labels of its parameters.
const SWEEP_FOOTER: f64 = 82.0;

/// More labels than this would overlap below a sweep.
const MAX_PARAMETER_LABELS: usize = 5;

/// Draws a line for each pattern, with a dot for each of its scenarios.
pub(crate) fn overview(recipes: &[Vec<&Runs>]) -> String {
    let ratios = recipes.iter().flatten().map(|runs| runs.ratio());
    let axis = ratio_axis(
        ratios.flat_map(|ratio| [ratio.lowest, ratio.highest]),
        OVERVIEW_LEFT,
        OVERVIEW_RIGHT,
    );
    let top = OVERVIEW_TOP;
    let bottom = top + ROW_HEIGHT * recipes.len() as f64;

    let mut svg = band(axis.at(1.0 / TIE), top, axis.at(TIE), bottom);
    svg += &text(axis.at(1.0) - 8.0, 42.0, "end", "cb-c2", "&#8592; channel is faster");
    svg += &text(axis.at(1.0) + 8.0, 42.0, "start", "cb-c1", "lock is faster &#8594;");
    for (ratio, label) in axis.ticks() {
        svg += &vertical_line(axis.at(ratio), top, bottom, GRID);
        svg += &text(axis.at(ratio), top - 6.0, "middle", "cb-soft", &label);
    }

    let mut y = top + ROW_HEIGHT / 2.0;
    for recipe in recipes {
        svg += &text(MARGIN, y + BASELINE_OFFSET, "start", "cb-ink", recipe[0].recipe());
        svg += &horizontal_line(axis.start, axis.end, y, GRID);
        for runs in recipe {
            svg += &dot(runs, axis, y);
        }
        y += ROW_HEIGHT;
    }
    svg += &text(
        MARGIN,
        bottom + 16.0,
        "start",
        "cb-soft",
        "A dot is a scenario, and its bar the range of the runs.",
    );
    svg += &text(
        MARGIN,
        bottom + 31.0,
        "start",
        "cb-soft",
        "It is grey unless the same variant won in every run.",
    );
    document("Channel or lock, pattern by pattern", bottom + 39.0, &svg)
}

/// Draws a line for each contender: its time divided by the first contender's, at each parameter.
pub(crate) fn sweep(rows: &[Comparison]) -> String {
    let Comparison { group, scenario, contenders, .. } = &rows[0];
    let plot = SweepPlot::new(rows);

    let mut svg = plot.ratio_grid();
    svg += &plot.parameter_grid();

    // The marks are added last, so that no line covers them.
    let mut marks = String::new();
    for (index, contender) in contenders.iter().enumerate() {
        let stroke = stroke(&contender.name, index == 0);
        let ratios: Vec<_> = rows.iter().map(|row| row.contenders[index].ratio.median).collect();
        svg += &legend_entry(index, &contender.name, &stroke);
        svg += &plot.line(&ratios, &stroke);
        if let Some(crossing) = crossing(&ratios) {
            marks += &plot.mark(&crossing, &stroke);
        }
    }
    document(&title(group, scenario), plot.bottom + SWEEP_FOOTER, &(svg + &marks))
}

/// The plot area of a sweep. Parameters run from left to right, and ratios from bottom to top.
struct SweepPlot<'a> {
    rows: &'a [Comparison],
    left: f64,
    right: f64,
    top: f64,
    bottom: f64,
    axis: Axis,
}

impl<'a> SweepPlot<'a> {
    fn new(rows: &'a [Comparison]) -> Self {
        let extra_legend_rows = (rows[0].contenders.len() - 1) / LEGEND_COLUMNS;
        let top = SWEEP_TOP + ROW_HEIGHT * extra_legend_rows as f64;
        let bottom = top + SWEEP_HEIGHT;
        let contenders = rows.iter().flat_map(|row| &row.contenders);
        let axis = ratio_axis(contenders.map(|contender| contender.ratio.median), bottom, top);
        Self { rows, left: SWEEP_LEFT, right: SWEEP_RIGHT, top, bottom, axis }
    }

    /// Returns the horizontal position for an index into the rows, which are equally spaced.
    fn x(&self, index: f64) -> f64 {
        let gaps = (self.rows.len() - 1).max(1);
        self.left + (self.right - self.left) * index / gaps as f64
    }

    /// Draws the tie band, and a labeled line for each round ratio.
    fn ratio_grid(&self) -> String {
        let Self { left, right, top, bottom, axis, .. } = *self;
        let mut svg = band(left, axis.at(TIE), right, axis.at(1.0 / TIE));
        for (ratio, label) in axis.ticks() {
            svg += &horizontal_line(left, right, axis.at(ratio), GRID);
            svg += &text(left - 8.0, axis.at(ratio) + BASELINE_OFFSET, "end", "cb-soft", &label);
        }
        svg += &text(MARGIN, top - 7.0, "start", "cb-soft", "&#8593; slower");
        svg += &text(MARGIN, bottom + 13.0, "start", "cb-soft", "&#8595; faster");
        svg
    }

    /// Draws a line for some of the parameters, labeled with its value and the baseline's time.
    fn parameter_grid(&self) -> String {
        let Self { rows, left, right, top, bottom, .. } = *self;
        let parameter = match rows[0].by.as_str() {
            "ns" => "length of the critical section".to_owned(),
            "percent reads" => "share of reads".to_owned(),
            callers => format!("number of {callers}"),
        };
        let baseline = format!("time per call of {}", rows[0].contenders[0].name);
        let middle = left.midpoint(right);
        let mut svg = text(middle, bottom + 60.0, "middle", "cb-ink", &parameter);
        svg += &text(middle, bottom + 75.0, "middle", "cb-c1", &baseline);

        let step = rows.len().div_ceil(MAX_PARAMETER_LABELS);
        for (index, row) in rows.iter().enumerate().step_by(step) {
            let x = self.x(index as f64);
            svg += &vertical_line(x, top, bottom, GRID);
            svg += &text(x, bottom + 28.0, "middle", "cb-ink", &format_parameter(row));
            svg += &text(x, bottom + 43.0, "middle", "cb-c1", &format_time(row.contenders[0].time));
        }
        svg
    }

    /// Draws a contender's line through its ratio in each row.
    fn line(&self, ratios: &[f64], stroke: &str) -> String {
        let mut points = Vec::new();
        for (index, &ratio) in ratios.iter().enumerate() {
            points.push(format!("{:.1},{:.1}", self.x(index as f64), self.axis.at(ratio)));
        }
        format!("<polyline points=\"{}\" {stroke}/>\n", points.join(" "))
    }

    /// Draws a ring around a crossing, in the color of its line but without the dashes.
    fn mark(&self, crossing: &Crossing, stroke: &str) -> String {
        let x = self.x(crossing.position);
        let y = self.axis.at(crossing.ratio);
        // Make the stroke solid by turning its dash pattern into a dash offset, which has no effect
        // on a line without dashes.
        let solid = stroke.replace("dasharray", "dashoffset");
        format!("<circle cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"4.5\" {solid}/>\n")
    }
}

/// Draws one scenario of the overview, in the color of its winner and with a tooltip.
fn dot(runs: &Runs, axis: Axis, y: f64) -> String {
    let ratio = runs.ratio();
    let class = match runs.verdict() {
        Verdict::Faster => "cb-c2",
        Verdict::Slower => "cb-c1",
        Verdict::Tie | Verdict::Unclear => "cb-soft",
    };
    let range = rectangle(axis.at(ratio.lowest), y - 1.0, axis.at(ratio.highest), y + 1.0);
    format!(
        "<path d=\"{range}\" class=\"{class}\" opacity=\"0.6\"/>\n\
         <circle cx=\"{:.1}\" cy=\"{y:.1}\" r=\"3.5\" class=\"{class}\" opacity=\"0.8\">\
         <title>{}: {}</title></circle>\n",
        axis.at(ratio.median),
        runs.workload(),
        ratio.magnitude(),
    )
}

/// Draws a sample of a contender's line next to its name.
pub(crate) fn legend_entry(index: usize, name: &str, stroke: &str) -> String {
    let x = 6.0 + LEGEND_COLUMN_WIDTH * (index % LEGEND_COLUMNS) as f64;
    let y = 36.0 + ROW_HEIGHT * (index / LEGEND_COLUMNS) as f64;
    let sample = horizontal_line(x, x + 18.0, y, stroke);
    sample + &text(x + 24.0, y + BASELINE_OFFSET, "start", "cb-ink", name)
}

/// Returns the attributes of a contender's line.
pub(crate) fn stroke(contender: &str, is_baseline: bool) -> String {
    let (class, dashes) = match contender {
        _ if is_baseline => ("cb-s-c1", "none"),
        "RwLock" => ("cb-s-c1", "7 4"),
        "tokio Mutex" | "AtomicU64" => ("cb-s-c1", "1 4"),
        "std channel" | "owner" => ("cb-s-c2", "none"),
        "crossbeam" | "owner, batching" | "sharded" => ("cb-s-c3", "none"),
        "flume" => ("cb-s-c4", "none"),
        "generator late" => ("cb-s-ink", "1 4"),
        _ => ("cb-s-ink", "none"),
    };
    format!(
        "class=\"{class}\" stroke-dasharray=\"{dashes}\" stroke-width=\"2\" \
         stroke-linecap=\"round\" stroke-linejoin=\"round\" fill=\"none\""
    )
}

/// Returns the title of a sweep. `callers` is `threads` or `tasks`.
fn title(callers: &str, scenario: &str) -> String {
    match scenario {
        "reply" => format!("Time per call: {callers} that wait for a reply"),
        "no-reply" => format!("Time per call: {callers} that need no reply"),
        "one-sender" => "Time per call: one thread with work of its own".to_owned(),
        _ => format!("Time per call: {callers}, {}", scenario.replace('-', " ")),
    }
}

fn format_parameter(row: &Comparison) -> String {
    match (row.by.as_str(), row.parameter) {
        ("ns", nanoseconds @ ..1_000) => format!("{nanoseconds} ns"),
        ("ns", nanoseconds) => format!("{} us", nanoseconds / 1_000),
        ("percent reads", percent) => format!("{percent}%"),
        (_, count) => count.to_string(),
    }
}

/// The point at which a contender's line crosses an edge of the tie band.
struct Crossing {
    /// An index into the ratios. Its fractional part says how far it is towards the next one.
    position: f64,
    ratio: f64,
}

/// Finds the point to mark on a line, where the contender catches up with the baseline.
///
/// That is where it falls below the tie band and stays there, or else where it stops being above
/// the band. Crossings of the baseline itself are not marked, because those are often just noise.
fn crossing(ratios: &[f64]) -> Option<Crossing> {
    falls_below(ratios, 1.0 / TIE).or_else(|| falls_below(ratios, TIE))
}

/// Finds where a line falls below `edge` for the last time, if it starts above it and ends below it.
fn falls_below(ratios: &[f64], edge: f64) -> Option<Crossing> {
    let last_above = ratios.iter().rposition(|&ratio| ratio > edge)?;
    let before = ratios[last_above];
    let after = *ratios.get(last_above + 1)?;
    // The line is straight on a logarithmic axis.
    let fraction = (before / edge).ln() / (before / after).ln();
    (ratios[0] > edge).then_some(Crossing { position: last_above as f64 + fraction, ratio: edge })
}

/// Maps values to coordinates on a logarithmic axis.
#[derive(Clone, Copy)]
pub(crate) struct Axis {
    pub(crate) lowest: f64,
    pub(crate) highest: f64,
    pub(crate) start: f64,
    pub(crate) end: f64,
}

impl Axis {
    /// Returns the coordinate of a value.
    pub(crate) fn at(self, value: f64) -> f64 {
        let fraction = (value / self.lowest).ln() / (self.highest / self.lowest).ln();
        self.start + fraction * (self.end - self.start)
    }

    /// Returns the round ratios on the axis, with their labels.
    fn ticks(self) -> impl Iterator<Item = (f64, String)> {
        // A wider range has its ticks further apart, so that their labels do not overlap.
        let factors: &[u32] = match self.highest / self.lowest {
            ..12.0 => &[2, 3, 5],
            ..400.0 => &[3, 10, 30, 100],
            _ => &[3, 10, 100, 1_000],
        };
        let both_ways = |&factor: &u32| {
            [f64::from(factor), f64::from(factor).recip()]
                .map(|ratio| (ratio, format!("{factor}x")))
        };
        let ticks = factors.iter().flat_map(both_ways).chain([(1.0, "same".to_owned())]);
        ticks.filter(move |(ratio, _)| (self.lowest..=self.highest).contains(ratio))
    }
}

/// Returns an axis that holds the tie band and all the ratios.
fn ratio_axis(ratios: impl Iterator<Item = f64> + Clone, start: f64, end: f64) -> Axis {
    /// The axis reaches at least this factor in both directions.
    const MIN_FACTOR: f64 = 2.0;
    /// It extends by this factor beyond the extremes, so that no point lies on its edge.
    const PADDING: f64 = 1.15;

    let lowest = ratios.clone().fold(1.0 / MIN_FACTOR, f64::min) / PADDING;
    let highest = ratios.fold(MIN_FACTOR, f64::max) * PADDING;
    Axis { lowest, highest, start, end }
}

pub(crate) fn horizontal_line(left: f64, right: f64, y: f64, attributes: &str) -> String {
    format!("<path d=\"M{left:.1} {y:.1}L{right:.1} {y:.1}\" {attributes}/>\n")
}

pub(crate) fn vertical_line(x: f64, top: f64, bottom: f64, attributes: &str) -> String {
    format!("<path d=\"M{x:.1} {top:.1}L{x:.1} {bottom:.1}\" {attributes}/>\n")
}

fn band(left: f64, top: f64, right: f64, bottom: f64) -> String {
    let path = rectangle(left, top, right, bottom);
    format!("<path d=\"{path}\" class=\"cb-muted\" opacity=\"0.25\"/>\n")
}

fn rectangle(left: f64, top: f64, right: f64, bottom: f64) -> String {
    format!("M{left:.1} {top:.1}H{right:.1}V{bottom:.1}H{left:.1}z")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_marked_where_its_verdict_changes_for_the_last_time() {
        let mark = |ratios: &[f64]| {
            crossing(ratios).map(|crossing| (crossing.position.floor(), crossing.ratio))
        };

        assert_eq!(mark(&[9.0, 1.1, 2.0, 1.1, 0.9]), Some((2.0, TIE)));
        assert_eq!(mark(&[9.0, 1.0, 0.5]), Some((1.0, 1.0 / TIE)));
        assert_eq!(mark(&[9.0, 1.0, 3.0]), None);
        assert_eq!(mark(&[1.0, 1.3, 1.0]), None);
    }
}
