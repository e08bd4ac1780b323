//! Draws the charts and the table of the service study, whose code is in `benches/service`.

use bench_results::{Outcome, Step, median};

use crate::chart::{
    Axis, BASELINE_OFFSET, GRID, MARGIN, WIDTH, document, horizontal_line, legend_entry, stroke,
    text, vertical_line,
};

const LEFT: f64 = 50.0;
const RIGHT: f64 = WIDTH - 16.0;

/// The space for the title and the legend.
const HEADER: f64 = 62.0;
const LEGEND_COLUMNS: usize = 3;

// A chart has three panels above each other, each with a heading above it and labels below it.
const PANEL_HEADING: f64 = 28.0;
const PLOT_HEIGHT: f64 = 120.0;
const PANEL_HEIGHT: f64 = PANEL_HEADING + PLOT_HEIGHT + 18.0;

/// The labels of the latency axis, in nanoseconds.
const LATENCIES: [(f64, &str); 6] = [
    (1e4, "10 µs"),
    (1e5, "100 µs"),
    (1e6, "1 ms"),
    (1e7, "10 ms"),
    (1e8, "100 ms"),
    (NEVER, "never"),
];

/// Where a percentile is drawn if it falls among the requests that were never answered. A step of
/// the study ends before any latency can be this long.
const NEVER: f64 = 1e9;

const LATENESS: &str = "generator late";

/// Returns the name and the SVG of a chart for each critical section that had a rising load.
pub(crate) fn charts(steps: &[Step]) -> Vec<(String, String)> {
    let rising: Vec<_> = steps.iter().filter(|step| step.offered.is_some()).collect();
    let sections = rising.chunk_by(|one, next| one.section == next.section);
    sections.map(|steps| (format!("service/{}-us", steps[0].section), chart(steps))).collect()
}

fn chart(steps: &[&Step]) -> String {
    let loads: Vec<_> = steps.chunk_by(|one, next| one.offered == next.offered).collect();
    let panel =
        |index: f64| Panel { loads: &loads, top: HEADER + PANEL_HEADING + index * PANEL_HEIGHT };

    let mut svg = String::new();
    let names = loads[0].iter().map(|step| step.contender.as_str());
    for (index, name) in names.chain([LATENESS]).enumerate() {
        svg += &legend_entry(index, LEGEND_COLUMNS, name, &stroke(name, 0));
    }
    svg += &panel(0.0).completed();
    svg += &panel(1.0).latency("Latency, p50", |round| round.p50, |round| round.late_p50);
    svg += &panel(2.0).latency("Latency, p99", |round| round.p99, |round| round.late_p99);

    let bottom = HEADER + 3.0 * PANEL_HEIGHT;
    svg += &text(
        LEFT.midpoint(RIGHT),
        bottom + 14.0,
        "middle",
        "cb-ink",
        "offered requests per second",
    );
    let title = format!("Critical section: {}", section_name(steps[0].section));
    document(&title, bottom + 22.0, &svg)
}

/// One plot, with the offered load from left to right.
struct Panel<'a> {
    /// The steps of all contenders, for each offered load.
    loads: &'a [&'a [&'a Step]],
    top: f64,
}

/// Selects a percentile from a round.
type Percentile = fn(&Outcome) -> Option<f64>;

impl Panel<'_> {
    fn completed(&self) -> String {
        let y = |rate: f64| self.bottom() - PLOT_HEIGHT * rate / self.highest_rate();
        let mut svg = self.frame("Completed requests per second");
        for rate in self.round_rates() {
            svg += &level(y(rate), &format_rate(rate));
        }
        svg + &self.lines(|step| y(median(&completed(step))))
    }

    fn latency(&self, heading: &str, latency: Percentile, lateness: Percentile) -> String {
        let axis =
            Axis { lowest: LATENCIES[0].0, highest: NEVER, start: self.bottom(), end: self.top };
        let y = |step: &Step, percentile: Percentile| {
            let rounds = step.rounds.iter().map(|round| percentile(round).unwrap_or(NEVER));
            axis.at(median(&rounds.collect::<Vec<_>>()).clamp(axis.lowest, axis.highest))
        };
        let mut svg = self.frame(heading);
        for (time, label) in LATENCIES {
            svg += &level(axis.at(time), label);
        }
        // The lateness is that of the contender for which it was worst, which is the highest up.
        let worst =
            |load: &[&Step]| load.iter().map(|step| y(step, lateness)).fold(f64::MAX, f64::min);
        svg += &self.line(LATENESS, worst);
        svg + &self.lines(|step| y(step, latency))
    }

    /// Draws the heading, and a labeled line for each round offered load.
    fn frame(&self, heading: &str) -> String {
        let heading = format!("<tspan font-weight=\"bold\">{heading}</tspan>");
        let mut svg = text(MARGIN, self.top - 12.0, "start", "cb-ink", &heading);
        for rate in self.round_rates() {
            svg += &vertical_line(self.x(rate), self.top, self.bottom(), GRID);
            svg +=
                &text(self.x(rate), self.bottom() + 15.0, "middle", "cb-soft", &format_rate(rate));
        }
        svg
    }

    /// Draws a line for each contender.
    fn lines(&self, y: impl Fn(&Step) -> f64) -> String {
        let contenders = self.loads[0].iter().enumerate();
        contenders.map(|(index, step)| self.line(&step.contender, |load| y(load[index]))).collect()
    }

    fn line(&self, name: &str, y: impl Fn(&[&Step]) -> f64) -> String {
        let point = |load: &&[&Step]| format!("{:.1},{:.1}", self.x(offered(load)), y(load));
        let points: Vec<_> = self.loads.iter().map(point).collect();
        format!("<polyline points=\"{}\" {}/>\n", points.join(" "), stroke(name, 0))
    }

    /// Returns up to six round rates, starting with zero.
    fn round_rates(&self) -> impl Iterator<Item = f64> {
        let highest = self.highest_rate();
        let power = 10_f64.powf(highest.log10().floor());
        let spacings = [0.2, 0.5, 1.0].map(|factor| factor * power);
        let spacing =
            spacings.into_iter().find(|spacing| highest / spacing < 6.0).unwrap_or(2.0 * power);
        (0..6).map(move |index| f64::from(index) * spacing).filter(move |&rate| rate <= highest)
    }

    fn highest_rate(&self) -> f64 {
        self.loads.iter().map(|load| offered(load)).fold(0.0, f64::max)
    }

    fn x(&self, rate: f64) -> f64 {
        LEFT + (RIGHT - LEFT) * rate / self.highest_rate()
    }

    fn bottom(&self) -> f64 {
        self.top + PLOT_HEIGHT
    }
}

/// Draws a horizontal grid line with its label.
fn level(y: f64, label: &str) -> String {
    horizontal_line(LEFT, RIGHT, y, GRID)
        + &text(LEFT - 4.0, y + BASELINE_OFFSET, "end", "cb-soft", label)
}

/// Returns a table of the requests per second that each contender completes when it is flooded.
pub(crate) fn table(steps: &[Step]) -> String {
    let flooded: Vec<_> = steps.iter().filter(|step| step.offered.is_none()).collect();
    let mut table = String::new();
    for row in flooded.chunk_by(|one, next| one.section == next.section) {
        if table.is_empty() {
            let names: Vec<_> = row.iter().map(|step| step.contender.as_str()).collect();
            let alignments = "--:|".repeat(names.len());
            table += &format!("| Critical section | {} |\n|---|{alignments}\n", names.join(" | "));
        }
        table += &format!("| {} |", section_name(row[0].section));
        for step in row {
            let rates = completed(step);
            let [median, lowest, highest] =
                [median(&rates), rates[0], rates[rates.len() - 1]].map(|rate| (rate / 1e3).round());
            table += &format!(" **{median}** ({lowest}&nbsp;to&nbsp;{highest}) |");
        }
        table.push('\n');
    }
    table
}

/// Returns the completed requests per second of each round, in ascending order.
fn completed(step: &Step) -> Vec<f64> {
    let mut rates: Vec<_> = step.rounds.iter().map(|round| round.completed).collect();
    rates.sort_by(f64::total_cmp);
    rates
}

fn offered(load: &[&Step]) -> f64 {
    load[0].offered.expect("only steps with a rate are drawn")
}

fn section_name(microseconds: u64) -> String {
    if microseconds == 0 { "one lookup".to_owned() } else { format!("{microseconds} µs") }
}

fn format_rate(rate: f64) -> String {
    if rate == 0.0 { "0".to_owned() } else { format!("{}k", (rate / 100.0).round() / 10.0) }
}
