//! Prints the costs of each comparison, and the final table "Channel or lock?".
//!
//! If `COOKBOOK_RECORD` names a file, each comparison is also appended to it as a line of JSON. The
//! book's tables and charts are generated from that record.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::Path;
use std::sync::Mutex;

use bench_results::{Comparison, Measured, TIE, Verdict, format_time};

use crate::compare::{ROUNDS, compare};
use crate::{Contender, record_path};

/// The table mentions a drawback of the faster variant only if it is worse by more than this ratio.
const DRAWBACK_RATIO: f64 = 1.5;

/// The widths of the columns in the table of one comparison, in characters.
const NAME_WIDTH: usize = 18;
const MIN_COST_WIDTH: usize = 7;

/// The comparisons so far, for the final table.
static ROWS: Mutex<Vec<Comparison>> = Mutex::new(Vec::new());

/// Compares the two variants in the scenario `id`, which has the form `recipe/scenario`.
pub(crate) fn add_row(id: &str, parameter: usize, lock: &Contender<'_>, channel: &Contender<'_>) {
    let (recipe, scenario) = id.split_once('/').expect("a scenario is named `recipe/scenario`");
    let comparison = Comparison {
        group: recipe.to_owned(),
        scenario: scenario.to_owned(),
        by: parameter_name(recipe, id).unwrap_or_else(|| "n".to_owned()),
        parameter,
        contenders: compare(&[lock, channel]),
    };
    report(&comparison);
    ROWS.lock().unwrap().push(comparison);
}

/// Prints everything that was measured in a comparison, and appends it to the record if there is one.
pub fn report(comparison: &Comparison) {
    let Comparison { group, scenario, by, parameter, contenders } = comparison;
    println!("{group}/{scenario}, {by} = {parameter}");
    print_costs("per operation", &Measured::COLUMNS.map(str::to_owned));
    for contender in contenders {
        print_costs(&contender.name, &contender.cells());
    }
    println!();

    if let Some(path) = record_path() {
        let line = serde_json::to_string(comparison).expect("the results are plain data");
        let mut file = File::options().append(true).open(path).expect("the record exists");
        writeln!(file, "{line}").expect("the record can be written");
    }
}

/// Returns the table of winners, or `None` if no scenario with both variants was measured.
pub fn table() -> Option<String> {
    let rows = ROWS.lock().unwrap();
    if rows.is_empty() {
        return None;
    }
    let mut lines = vec![Line::header()];
    lines.extend(rows.iter().map(Line::new));
    let recipe_width = lines.iter().map(|line| line.recipe.len()).max()?;
    let scenario_width = lines.iter().map(|line| line.scenario.len()).max()?;

    let mut table = String::from("Channel or lock? Time per operation on this machine:\n\n");
    for Line { recipe, scenario, channel, lock, faster } in lines {
        table += &format!("{recipe:recipe_width$}  {scenario:scenario_width$}");
        table += &format!("  {channel:>8}  {lock:>8}  {faster}\n");
    }
    table += &format!(
        "\nEach ratio is the median of {ROUNDS} alternating rounds, followed by the lowest and \
         highest.\nBelow {TIE}x, or if the variants swap places between rounds, there is no winner.\n\
         CPU time, p99 latency and fairness are printed above, after each scenario.\n"
    );
    Some(table)
}

/// The cells of one line of the final table.
struct Line {
    recipe: String,
    scenario: String,
    channel: String,
    lock: String,
    faster: String,
}

impl Line {
    fn header() -> Self {
        Self {
            recipe: "pattern".to_owned(),
            scenario: "scenario".to_owned(),
            channel: "channel".to_owned(),
            lock: "lock".to_owned(),
            faster: "faster".to_owned(),
        }
    }

    fn new(row: &Comparison) -> Self {
        let [lock, channel] = &row.contenders[..] else { unreachable!("a row has two variants") };
        Self {
            recipe: row.group.clone(),
            scenario: format!("{}, {} = {}", row.scenario, row.by, row.parameter),
            channel: format_time(channel.time),
            lock: format_time(lock.time),
            faster: winner(lock, channel),
        }
    }
}

/// Prints a name, followed by one cell for each of [`Measured::COLUMNS`].
fn print_costs(name: &str, cells: &[String]) {
    print!("  {name:NAME_WIDTH$}");
    for (cell, heading) in cells.iter().zip(Measured::COLUMNS) {
        let width = heading.len().max(MIN_COST_WIDTH);
        print!("  {cell:>width$}");
    }
    println!();
}

/// Names the faster variant, and says how many times as fast it is and what that costs.
fn winner(lock: &Measured, channel: &Measured) -> String {
    let (name, drawbacks) = match channel.ratio.verdict() {
        Verdict::Faster => ("channel", drawbacks(channel, lock)),
        Verdict::Slower => ("lock", drawbacks(lock, channel)),
        Verdict::Tie => ("tie", Vec::new()),
        Verdict::Unclear => ("unclear", Vec::new()),
    };
    let mut text = format!("{name:7} {}", channel.ratio.magnitude());
    if !drawbacks.is_empty() {
        text += &format!(", but {}", drawbacks.join(", "));
    }
    text
}

/// Lists the costs in which the faster variant is notably worse than the slower one.
fn drawbacks(faster: &Measured, slower: &Measured) -> Vec<&'static str> {
    let exceeds = |one: Option<f64>, other: Option<f64>| {
        one.zip(other).is_some_and(|(one, other)| one > other * DRAWBACK_RATIO)
    };
    let mut drawbacks = Vec::new();
    if exceeds(faster.costs.cpu, slower.costs.cpu) {
        drawbacks.push("more CPU");
    }
    if exceeds(faster.costs.p99, slower.costs.p99) {
        drawbacks.push("worse p99");
    }
    // Unlike the costs above, a higher share is better.
    if exceeds(slower.costs.slowest_share, faster.costs.slowest_share) {
        drawbacks.push("less fair");
    }
    drawbacks
}

/// Reads what the parameter counts from the scenario's comment: `` `recipe/scenario` by tasks: ``.
///
/// The book labels its charts from the same comment, so the two cannot disagree.
fn parameter_name(recipe: &str, id: &str) -> Option<String> {
    let file = format!("benches/{}.rs", recipe.replace('-', "_"));
    let source = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).ok()?;

    let (_, comment) = source.split_once(&format!("`{id}` by "))?;
    let (name, _) = comment.split_once(':')?;
    Some(name.to_owned())
}

#[cfg(test)]
mod tests {
    use bench_results::{Costs, Ratio};

    use super::*;

    fn measured(ratios: &[f64], costs: Costs) -> Measured {
        Measured { name: String::new(), time: 1.0, ratio: Ratio::of(ratios), costs }
    }

    #[test]
    fn a_variant_wins_only_by_a_clear_margin_and_in_every_round() {
        let lock = measured(&[1.0], Costs::default());
        for (ratios, expected) in [
            ([2.0, 3.0, 4.0], "lock    3.00x (2.00 to 4.00)"),
            ([0.2, 0.5, 0.4], "channel 2.50x (2.00 to 5.00)"),
            ([1.1, 1.1, 1.2], "tie     1.10x (1.10 to 1.20)"),
            ([0.5, 2.0, 3.0], "unclear 2.00x (0.50 to 3.00)"),
        ] {
            assert_eq!(winner(&lock, &measured(&ratios, Costs::default())), expected);
        }
    }

    #[test]
    fn the_winner_is_named_with_its_drawbacks() {
        let costs = |cpu, p99, slowest_share| Costs { cpu, p99, slowest_share, ..Costs::default() };
        let lock = measured(&[1.0], costs(Some(10.0), Some(10.0), Some(0.1)));
        let channel = measured(&[2.0], costs(Some(5.0), Some(50.0), Some(0.9)));

        assert!(winner(&lock, &channel).ends_with("), but more CPU, less fair"));
    }
}
