//! Draws the charts of the criterion benchmarks.

use bench_results::{Table, contenders, format_micros};

use crate::chart::{
    Axis, BASELINE_OFFSET, GRID, MARGIN, ROW_HEIGHT, WIDTH, document, horizontal_line,
    legend_entry, stroke, text, vertical_line,
};

const LEGEND_COLUMNS: usize = 3;
const CURVES_HEIGHT: f64 = 200.0;

/// Draws each contender's time per operation over a sweep.
///
/// Returns `None` if the group has only one row.
pub(crate) fn curves(table: &Table) -> Option<String> {
    let Table { target, group, rows, .. } = table;
    let parameter = table.parameter()?;
    let values: Vec<_> = rows.iter().filter_map(|row| row.value).collect();
    let [lowest, .., highest] = values[..] else { return None };
    let contenders = contenders([table]);
    let times_of = |name: &str| rows.iter().map(|row| row.times[name]).collect::<Vec<_>>();

    let top = 58.0 + ROW_HEIGHT * contenders.len().div_ceil(LEGEND_COLUMNS) as f64;
    let bottom = top + CURVES_HEIGHT;
    let times: Vec<_> = contenders.iter().copied().flat_map(times_of).collect();
    let y = axis_around(&times, bottom, top);
    let x = Axis { lowest, highest, start: 56.0, end: WIDTH - 24.0 };

    let measure = format!("µs per {} (log scale, lower is faster)", table.operation);
    let mut svg = text(MARGIN, top - 12.0, "start", "cb-ink", &measure);
    for time in round_values(y) {
        let label = format_micros(time);
        svg += &horizontal_line(x.start, x.end, y.at(time), GRID);
        svg += &text(x.start - 6.0, y.at(time) + BASELINE_OFFSET, "end", "cb-soft", &label);
    }
    for &value in &values {
        svg += &vertical_line(x.at(value), top, bottom, GRID);
        svg += &text(x.at(value), bottom + 16.0, "middle", "cb-soft", &table.label(value));
    }
    svg += &text(x.start.midpoint(x.end), bottom + 33.0, "middle", "cb-ink", parameter);

    for (index, name) in contenders.into_iter().enumerate() {
        let stroke = stroke(name, index);
        svg += &legend_entry(index, LEGEND_COLUMNS, name, &stroke);

        let point = |(&value, time)| format!("{:.1},{:.1}", x.at(value), y.at(time));
        let points: Vec<_> = values.iter().zip(times_of(name)).map(point).collect();
        svg += &format!("<polyline points=\"{}\" {stroke}/>\n", points.join(" "));
    }
    Some(document(&format!("{target}, {group}"), bottom + 41.0, &svg))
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
    let steps: &[f64] = match axis.highest / axis.lowest {
        ..10.0 => &[1.0, 1.5, 2.0, 3.0, 5.0, 7.0],
        ..100.0 => &[1.0, 2.0, 5.0],
        _ => &[1.0],
    };
    let values =
        (-3..12).flat_map(move |power| steps.iter().map(move |step| step * 10_f64.powi(power)));
    values.filter(move |value| (axis.lowest..=axis.highest).contains(value))
}
