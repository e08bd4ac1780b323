//! Draws the charts of the criterion benchmarks: the [`curves`] of each sweep, and one [`overview`].

use bench_results::verdict::{self, MARGIN as TIE, Point, Winner};
use bench_results::{CORE_PATTERNS, Table, format_time, median_time};

use crate::chart::{
    Axis, BASELINE_OFFSET, GRID, MARGIN, ROW_HEIGHT, WIDTH, document, horizontal_line,
    legend_entry, stroke, text, vertical_line,
};
use crate::record::Record;

const LEGEND_COLUMNS: usize = 2;
const CURVES_HEIGHT: f64 = 200.0;

/// Draws each contender's time over a sweep. The legend adds its time `alone`, if there is one.
///
/// Returns `None` if the group is not a sweep.
pub(crate) fn curves(runs: &[Table], alone: Option<&[Table]>) -> Option<String> {
    let Table { target, group, measure, unit, rows, .. } = &runs[0];
    let values: Vec<_> = rows.iter().map(|row| row.value).collect::<Option<_>>()?;
    let contenders = runs[0].contenders();
    let times_of = |name| (0..rows.len()).map(move |row| median_time(runs, row, name));

    let top = 58.0 + ROW_HEIGHT * contenders.len().div_ceil(LEGEND_COLUMNS) as f64;
    let bottom = top + CURVES_HEIGHT;
    let times: Vec<_> = contenders.iter().copied().flat_map(times_of).flatten().collect();
    let y = axis_around(&times, bottom, top);
    let x = Axis { lowest: values[0], highest: *values.last()?, start: 56.0, end: WIDTH - 16.0 };

    let mut svg = text(MARGIN, top - 12.0, "start", "cb-ink", &format!("{measure} (log scale)"));
    for time in round_values(y) {
        let label = format_time(time).replace(".00 ", " ").replace(".0 ", " ");
        svg += &horizontal_line(x.start, x.end, y.at(time), GRID);
        svg += &text(x.start - 6.0, y.at(time) + BASELINE_OFFSET, "end", "cb-soft", &label);
    }
    for &value in &values {
        svg += &vertical_line(x.at(value), top, bottom, GRID);
        svg += &text(x.at(value), bottom + 16.0, "middle", "cb-soft", &value.to_string());
    }
    svg += &text(x.start.midpoint(x.end), bottom + 33.0, "middle", "cb-ink", unit);

    for (index, name) in contenders.into_iter().enumerate() {
        let stroke = stroke(name, index);
        let label = match alone.and_then(|runs| median_time(runs, 0, name)) {
            Some(time) => format!(
                "{name} <tspan class=\"cb-soft\" font-size=\"10\">{} alone</tspan>",
                format_time(time)
            ),
            None => name.to_owned(),
        };
        svg += &legend_entry(index, LEGEND_COLUMNS, &label, &stroke);

        let point = |(&value, time): (&f64, Option<f64>)| {
            Some(format!("{:.1},{:.1}", x.at(value), y.at(time?)))
        };
        let points: Vec<_> = values.iter().zip(times_of(name)).filter_map(point).collect();
        svg += &format!("<polyline points=\"{}\" {stroke}/>\n", points.join(" "));
    }
    Some(document(&format!("{target}, {group}"), bottom + 41.0, &svg))
}

/// Draws a line for each core pattern: who wins alone and contended, and from where on it is a tie.
///
/// Returns `None` if the record lacks one of them.
pub(crate) fn overview(record: &Record) -> Option<String> {
    let points = |pattern, group| verdict::points(record.runs(pattern, group)?);
    let mut ratios = vec![0.1, 10.0];
    for pattern in CORE_PATTERNS {
        ratios.push(points(pattern, "alone")?[0].ratio);
        ratios.push(points(pattern, "contended")?[0].ratio);
    }
    // The axis leaves space for the patterns' names on the left, and for the ties on the right.
    let x = axis_around(&ratios, 116.0, WIDTH - 56.0);
    let top = 66.0;
    let bottom = top + ROW_HEIGHT * CORE_PATTERNS.len() as f64;

    let band = format!("M{:.1} {top}H{:.1}V{bottom}H{0:.1}z", x.at(1.0 / TIE), x.at(TIE));
    let mut svg = format!("<path d=\"{band}\" class=\"cb-muted\" opacity=\"0.25\"/>\n");
    svg += &text(x.at(1.0) - 8.0, 42.0, "end", "cb-c2", "&#8592; channel is faster");
    svg += &text(x.at(1.0) + 8.0, 42.0, "start", "cb-c1", "lock is faster &#8594;");
    svg += &text(WIDTH - MARGIN, top - 6.0, "end", "cb-ink", "tie from");
    for ratio in round_values(x) {
        let label = format!("{:.0}x", ratio.max(ratio.recip()));
        svg += &vertical_line(x.at(ratio), top, bottom, GRID);
        svg += &text(x.at(ratio), top - 6.0, "middle", "cb-soft", &label);
    }

    let mut y = top + ROW_HEIGHT / 2.0;
    for pattern in CORE_PATTERNS {
        let contended = points(pattern, "contended")?;
        let unit = record.runs(pattern, "contended")?[0].unit.split(' ').next()?;
        let tie = match verdict::tie_from(&contended) {
            Some(value) => format!("{value} {unit}"),
            None if contended.last()?.winner == Winner::Unclear => "unclear".to_owned(),
            None => "no tie".to_owned(),
        };
        svg += &text(MARGIN, y + BASELINE_OFFSET, "start", "cb-ink", pattern);
        svg += &horizontal_line(x.start, x.end, y, GRID);
        svg += &dot(points(pattern, "alone")?[0], x, y, "r=\"5\" fill-opacity=\"0\"");
        svg += &dot(contended[0], x, y, "r=\"2.5\"");
        svg += &text(WIDTH - MARGIN, y + BASELINE_OFFSET, "end", "cb-ink", &tie);
        y += ROW_HEIGHT;
    }
    for note in [
        "Circle: alone. Dot: contended, with the least work.",
        "Ties are in work per call (us), or save or timeout (ms).",
    ] {
        svg += &text(MARGIN, y + 10.0, "start", "cb-soft", note);
        y += ROW_HEIGHT;
    }
    Some(document("Channel or lock, pattern by pattern", y, &svg))
}

/// Draws a circle in the color of the winner, with a tooltip.
fn dot(point: Point, x: Axis, y: f64, attributes: &str) -> String {
    let color = match point.winner {
        Winner::Channel => "c2",
        Winner::Lock => "c1",
        Winner::Tie | Winner::Unclear => "soft",
    };
    let position = format!("cx=\"{:.1}\" cy=\"{y:.1}\"", x.at(point.ratio));
    let style = format!("class=\"cb-{color} cb-s-{color}\" stroke-width=\"1.5\"");
    format!("<circle {position} {style} {attributes}><title>{point}</title></circle>\n")
}

/// Returns an axis that holds all the values, with some space at both ends.
fn axis_around(values: &[f64], start: f64, end: f64) -> Axis {
    const PADDING: f64 = 1.3;

    let lowest = values.iter().copied().fold(f64::INFINITY, f64::min) / PADDING;
    let highest = values.iter().copied().fold(0.0, f64::max) * PADDING;
    Axis { lowest, highest, start, end }
}

/// Returns the values to label on an axis: the powers of ten, and more if there are few of them.
fn round_values(axis: Axis) -> impl Iterator<Item = f64> {
    let steps: &[f64] = if axis.highest < 100.0 * axis.lowest { &[1.0, 2.0, 5.0] } else { &[1.0] };
    let values =
        (-3..12).flat_map(move |power| steps.iter().map(move |step| step * 10_f64.powi(power)));
    values.filter(move |value| (axis.lowest..=axis.highest).contains(value))
}
