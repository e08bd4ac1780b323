//! Decides from several separate runs whether a recipe's channel or lock variant is faster.
//!
//! The rounds of one run share a process, and with it a memory layout and the machine's state of
//! that minute. They can all agree on a winner that the next run does not confirm.

use std::fmt;

use bench_results::{Comparison, Measured, Ratio, Verdict, format_count};

pub(crate) const TABLE_HEADER: &str = "\
| Pattern | Faster (in how many scenarios) | Widest gap | Wakeups, channel / lock | Allocations, channel / lock |
|---|---|---|--:|--:|
";

const VARIANTS: [(&str, Verdict); 2] = [("channel", Verdict::Faster), ("lock", Verdict::Slower)];

/// The two variants in one scenario, at one value of its parameter.
pub(crate) struct Pair {
    /// Sorted by their ratio. In each, the first contender is the lock and the second the channel.
    pub(crate) runs: Vec<Comparison>,
}

impl Pair {
    pub(crate) fn recipe(&self) -> &str {
        &self.runs[0].group
    }

    pub(crate) fn median_run(&self) -> &Comparison {
        &self.runs[self.runs.len() / 2]
    }

    /// Returns the channel's time divided by the lock's, with its range over the runs.
    pub(crate) fn ratio(&self) -> Ratio {
        let ratios: Vec<_> = self.runs.iter().map(|run| channel(run).ratio.median).collect();
        Ratio::of(&ratios)
    }

    /// Returns how the channel did against the lock, which is unclear unless all runs agree.
    pub(crate) fn verdict(&self) -> Verdict {
        let first = channel(&self.runs[0]).ratio.verdict();
        let all_agree = self.runs.iter().all(|run| channel(run).ratio.verdict() == first);
        if all_agree { first } else { Verdict::Unclear }
    }
}

impl fmt::Display for Pair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Comparison { scenario, by, parameter, .. } = &self.runs[0];
        write!(f, "{scenario}, {by} = {parameter}")
    }
}

fn lock(run: &Comparison) -> &Measured {
    &run.contenders[0]
}

fn channel(run: &Comparison) -> &Measured {
    &run.contenders[1]
}

/// Collects the runs of each scenario, in the order of the first run.
pub(crate) fn merge_runs(rows: Vec<Comparison>) -> Vec<Pair> {
    let id = |row: &Comparison| (row.group.clone(), row.scenario.clone(), row.parameter);
    let mut pairs: Vec<Pair> = Vec::new();
    for row in rows {
        match pairs.iter_mut().find(|pair| id(&pair.runs[0]) == id(&row)) {
            Some(pair) => pair.runs.push(row),
            None => pairs.push(Pair { runs: vec![row] }),
        }
    }
    for Pair { runs } in &mut pairs {
        runs.sort_by(|one, other| {
            channel(one).ratio.median.total_cmp(&channel(other).ratio.median)
        });
    }
    pairs
}

pub(crate) fn by_recipe(pairs: &[Pair]) -> impl Iterator<Item = &[Pair]> {
    pairs.chunk_by(|one, next| one.recipe() == next.recipe())
}

/// Returns a recipe's row below [`TABLE_HEADER`].
pub(crate) fn table_row(label: &str, pairs: &[Pair]) -> String {
    let winners = winners(pairs);
    let Some(widest) = widest_gap(pairs) else {
        return format!("| {label} | {winners} | - | - | - |\n");
    };
    let [channel, lock] = [channel, lock].map(|variant| counts(variant(widest.median_run())));
    let wakeups = format!("{}&nbsp;/&nbsp;{}", channel.wakeups, lock.wakeups);
    let allocations = format!("{}&nbsp;/&nbsp;{}", channel.allocations, lock.allocations);
    format!("| {label} | {winners} | {widest} | {wakeups} | {allocations} |\n")
}

/// Says how often each variant wins and by how much, as in `**lock** 1.4x to 2.7x (3), neither (1)`.
fn winners(pairs: &[Pair]) -> String {
    let mut parts = Vec::new();
    let mut undecided = pairs.len();
    for (name, verdict) in VARIANTS {
        let Some(Wins { count, factors }) = wins(pairs, verdict) else { continue };
        parts.push(format!("**{name}** {factors} ({count})"));
        undecided -= count;
    }
    if undecided > 0 {
        parts.push(format!("neither ({undecided})"));
    }
    parts.join(", ")
}

/// The scenarios that one variant wins.
struct Wins {
    count: usize,
    /// How many times as fast it is, as a range over those scenarios and all runs.
    factors: String,
}

fn wins(pairs: &[Pair], verdict: Verdict) -> Option<Wins> {
    let won = pairs.iter().filter(|pair| pair.verdict() == verdict);
    let ratios: Vec<_> = won.map(|pair| pair.ratio().magnitude()).collect();
    let lowest = format_factor(ratios.iter().map(|ratio| ratio.lowest).reduce(f64::min)?);
    let highest = format_factor(ratios.iter().map(|ratio| ratio.highest).reduce(f64::max)?);
    let factors = if lowest == highest { lowest } else { format!("{lowest} to {highest}") };
    Some(Wins { count: ratios.len(), factors })
}

/// Shows one decimal, unless the factor rounds to 10 or more.
fn format_factor(factor: f64) -> String {
    if factor < 9.95 { format!("{factor:.1}x") } else { format!("{factor:.0}x") }
}

/// Returns the scenario that is won by the largest factor, if any has a winner.
fn widest_gap(pairs: &[Pair]) -> Option<&Pair> {
    let factor = |pair: &Pair| pair.ratio().magnitude().median;
    let won =
        pairs.iter().filter(|pair| matches!(pair.verdict(), Verdict::Faster | Verdict::Slower));
    won.max_by(|one, other| factor(one).total_cmp(&factor(other)))
}

/// What was counted per operation, as text.
struct Counts {
    wakeups: String,
    allocations: String,
}

fn counts(variant: &Measured) -> Counts {
    Counts {
        wakeups: variant.costs.wakeups.map_or("?".to_owned(), format_count),
        allocations: format_count(variant.costs.allocations),
    }
}

#[cfg(test)]
mod tests {
    use bench_results::Costs;

    use super::*;

    /// Returns one run of a scenario, with the channel's ratio in each round.
    fn run(parameter: usize, rounds: &[f64]) -> Comparison {
        let measured = |rounds| Measured {
            name: String::new(),
            time: 1.0,
            ratio: Ratio::of(rounds),
            costs: Costs::default(),
        };
        Comparison {
            group: String::new(),
            scenario: String::new(),
            by: String::new(),
            parameter,
            contenders: vec![measured(&[1.0]), measured(rounds)],
        }
    }

    #[test]
    fn a_pattern_is_summarized_over_all_of_its_scenarios() {
        let pairs = merge_runs(vec![
            run(1, &[30.0]),
            run(2, &[0.5]),
            run(3, &[1.5]),
            run(4, &[1.1]),
            run(5, &[0.9, 2.0, 3.0]),
        ]);

        assert_eq!(winners(&pairs), "**channel** 2.0x (1), **lock** 1.5x to 30x (2), neither (2)");
    }

    #[test]
    fn a_variant_wins_only_if_it_wins_in_every_run() {
        let runs = [[3.0, 9.0, 0.5], [2.0, 9.0, 2.0], [4.0, 1.1, 0.5]];
        let rows =
            runs.iter().flat_map(|ratios| [0, 1, 2].map(|index| run(index, &[ratios[index]])));

        let pairs = merge_runs(rows.collect());

        assert_eq!(winners(&pairs), "**lock** 2.0x to 4.0x (1), neither (2)");
    }
}
