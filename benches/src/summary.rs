//! The table at the end of `cargo bench`, which compares the channel and lock variants.
//!
//! Criterion measures one contender after the other, so a machine that slows down in between would
//! distort their ratio. For this table the two variants are measured again in alternating rounds.

use std::fs;
use std::path::Path;
use std::sync::Mutex;

/// An odd number, so that the median is one of the rounds.
const ROUNDS: usize = 9;

/// The variants are tied unless one takes this many times as long as the other.
const TIE: f64 = 1.2;

static ROWS: Mutex<Vec<Row>> = Mutex::new(Vec::new());

/// One scenario at one parameter, with the nanoseconds per operation of each round.
struct Row {
    recipe: String,
    scenario: String,
    channel: Vec<f64>,
    lock: Vec<f64>,
}

/// Adds a row for `id`, which is `recipe/scenario`. Each closure measures one round of its variant.
pub(crate) fn add_row(
    id: &str,
    parameter: usize,
    channel: impl Fn() -> f64,
    lock: impl Fn() -> f64,
) {
    let (recipe, scenario) = id.split_once('/').expect("a scenario is named `recipe/scenario`");
    let mut row = Row {
        recipe: recipe.to_owned(),
        scenario: format!("{scenario}, {} = {parameter}", parameter_name(recipe, id)),
        channel: Vec::new(),
        lock: Vec::new(),
    };
    for round in 0..ROUNDS {
        if round % 2 == 0 {
            row.channel.push(channel());
            row.lock.push(lock());
        } else {
            row.lock.push(lock());
            row.channel.push(channel());
        }
    }
    ROWS.lock().unwrap().push(row);
}

/// Returns the table, or `None` if no scenario with both variants was measured.
pub fn table() -> Option<String> {
    let rows = ROWS.lock().unwrap();
    let recipe_width = rows.iter().map(|row| row.recipe.len()).max()?.max("pattern".len());
    let scenario_width = rows.iter().map(|row| row.scenario.len()).max()?;
    let line = |recipe: &str, scenario: &str, channel: &str, lock: &str, faster: &str| {
        format!(
            "{recipe:recipe_width$}  {scenario:scenario_width$}  {channel:>8}  {lock:>8}  {faster}\n"
        )
    };

    let mut table = String::from("Channel or lock? Time per operation on this machine:\n\n");
    table += &line("pattern", "scenario", "channel", "lock", "faster");
    for row in rows.iter() {
        let channel = format_time(median(&row.channel));
        let lock = format_time(median(&row.lock));
        table += &line(&row.recipe, &row.scenario, &channel, &lock, &verdict(row));
    }
    table += &format!(
        "\nEach ratio is the median of {ROUNDS} alternating rounds, followed by the lowest and \
         highest.\nBelow {TIE}x, or if the variants swap places between rounds, there is no winner.\n"
    );
    Some(table)
}

/// Names the faster variant, and says how many times as fast it is.
fn verdict(row: &Row) -> String {
    let rounds = row.channel.iter().zip(&row.lock);
    let mut ratios: Vec<_> = rounds.map(|(channel, lock)| channel / lock).collect();
    let mut winner = "lock";
    if median(&ratios) < 1.0 {
        winner = "channel";
        ratios = ratios.iter().map(|ratio| ratio.recip()).collect();
    }

    let ratio = median(&ratios);
    let lowest = ratios.iter().copied().fold(f64::INFINITY, f64::min);
    let highest = ratios.iter().copied().fold(0.0, f64::max);
    if ratio < TIE {
        winner = "tie";
    } else if lowest < 1.0 {
        winner = "unclear";
    }
    let digits = if ratio < 10.0 { 2 } else { 0 };
    format!("{winner:7} {ratio:4.digits$}x ({lowest:.digits$} to {highest:.digits$})")
}

/// Reads what the parameter counts from the scenario's comment: `` `recipe/scenario` by tasks: ``.
fn parameter_name(recipe: &str, id: &str) -> String {
    let file = format!("benches/{}.rs", recipe.replace('-', "_"));
    let source = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file));
    let source = source.unwrap_or_default();

    let comment = source.split_once(&format!("`{id}` by "));
    let name = comment.and_then(|(_, rest)| rest.split(':').next());
    name.unwrap_or("n").to_owned()
}

fn median(values: &[f64]) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[sorted.len() / 2]
}

fn format_time(nanoseconds: f64) -> String {
    match nanoseconds {
        ..1e3 => format!("{nanoseconds:.0} ns"),
        ..1e6 => format!("{:.1} us", nanoseconds / 1e3),
        _ => format!("{:.1} ms", nanoseconds / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_variant_wins_only_by_a_clear_margin_and_in_every_round() {
        for (channel, expected) in [
            ([20.0, 30.0, 40.0], "lock    3.00x (2.00 to 4.00)"),
            ([2.0, 5.0, 4.0], "channel 2.50x (2.00 to 5.00)"),
            ([11.0, 11.0, 12.0], "tie     1.10x (1.10 to 1.20)"),
            ([5.0, 20.0, 30.0], "unclear 2.00x (0.50 to 3.00)"),
        ] {
            let row = Row {
                recipe: String::new(),
                scenario: String::new(),
                channel: channel.to_vec(),
                lock: vec![10.0; 3],
            };
            assert_eq!(verdict(&row), expected);
        }
    }
}
