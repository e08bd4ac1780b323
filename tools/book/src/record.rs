//! Turns the recipes' record, `benches/record/recipes.jsonl`, into text.
//!
//! The record holds several separate runs. The turns of one run share a process, and with it a memory
//! layout and the machine's state of that minute, so they can all agree on a winner that the next run
//! does not confirm. A variant therefore wins only if it wins in every run.

use std::path::{Path, PathBuf};

use bench_results::{Entry, Failover, Ratio, Row, Verdict, Workload, median};

use crate::comparisons::{Origin, Rows};
use crate::repository::GROUPS;

const VARIANTS: [(&str, Verdict); 2] = [("channel", Verdict::Faster), ("lock", Verdict::Slower)];

/// The benchmark results of all recipes.
pub(crate) struct Record {
    pub(crate) origin: Origin,
    pub(crate) workloads: Vec<Runs>,
    failovers: Vec<Failover>,
}

/// What each run has measured for one workload.
pub(crate) struct Runs(Vec<Row>);

impl Record {
    pub(crate) fn read(root: &Path) -> anyhow::Result<Self> {
        let Rows { origin, rows } = Rows::read(root, "recipes")?;
        let mut record = Self { origin, workloads: Vec::new(), failovers: Vec::new() };
        for entry in rows {
            match entry {
                Entry::Row(row) => add_run(&mut record.workloads, row),
                Entry::Failover(failover) if record.failovers.contains(&failover) => {}
                Entry::Failover(failover) => record.failovers.push(failover),
            }
        }
        Ok(record)
    }

    pub(crate) fn by_recipe(&self) -> impl Iterator<Item = &[Runs]> {
        self.workloads.chunk_by(|one, next| one.recipe() == next.recipe())
    }

    /// Returns, for each recipe with two variants, the workloads that compare them.
    pub(crate) fn pairs_by_recipe(&self) -> Vec<Vec<&Runs>> {
        let pairs = self.by_recipe().map(|recipe| recipe.iter().filter(|runs| runs.is_pair()));
        pairs.map(Vec::from_iter).filter(|pairs| !pairs.is_empty()).collect()
    }

    pub(crate) fn describe_origin(&self) -> String {
        let runs = self.workloads.first().map_or(0, |runs| runs.0.len());
        format!("{} Number of separate runs: {runs}.\n", self.origin)
    }

    /// Returns a list that describes each scenario of a recipe.
    pub(crate) fn scenarios(&self, recipe: &str) -> String {
        let of_recipe = self.workloads.iter().filter(|runs| runs.recipe() == recipe);
        let mut items: Vec<_> = of_recipe
            .map(Runs::workload)
            .map(|Workload { scenario, about, .. }| format!("- *{scenario}*: {about}\n"))
            .collect();
        items.dedup();
        items.concat()
    }

    pub(crate) fn failover_table(&self) -> String {
        let mut table = format!("{}\n\n| Nodes | Bully | Ring |\n|--:|--:|--:|\n", Failover::ABOUT);
        for Failover { nodes, bully, ring } in &self.failovers {
            table += &format!("| {nodes} | {bully} | {ring} |\n");
        }
        table
    }
}

fn add_run(workloads: &mut Vec<Runs>, row: Row) {
    match workloads.iter_mut().find(|runs| *runs.workload() == row.workload) {
        Some(runs) => runs.0.push(row),
        None => workloads.push(Runs(vec![row])),
    }
}

impl Runs {
    pub(crate) fn workload(&self) -> &Workload {
        &self.0[0].workload
    }

    pub(crate) fn recipe(&self) -> &str {
        &self.workload().recipe
    }

    /// Returns each contender with the median of its times. The default variant comes first.
    pub(crate) fn times(&self) -> Vec<(&str, f64)> {
        let names = self.0[0].contenders.iter().map(|timed| timed.name.as_str());
        names.map(|name| (name, median(&self.times_of(name)))).collect()
    }

    /// Returns the channel's time divided by the lock's, with its range over the runs.
    pub(crate) fn ratio(&self) -> Ratio {
        let ratios = self.0.iter().filter_map(Row::ratio).map(|ratio| ratio.median);
        Ratio::of(&ratios.collect::<Vec<_>>())
    }

    /// Returns how the channel did against the lock, which is unclear unless all runs agree.
    pub(crate) fn verdict(&self) -> Verdict {
        let first = self.0[0].verdict();
        if self.0.iter().all(|run| run.verdict() == first) { first } else { Verdict::Unclear }
    }

    fn is_pair(&self) -> bool {
        self.0[0].ratio().is_some()
    }

    fn times_of(&self, name: &str) -> Vec<f64> {
        self.0.iter().filter_map(|run| Some(run.contender(name)?.time())).collect()
    }
}

/// Says where each variant of a recipe wins, and by how much.
pub(crate) fn winners(pairs: &[&Runs]) -> String {
    let mut sentences = Vec::new();
    let mut undecided = pairs.len();
    for (name, verdict) in VARIANTS {
        let won = pairs.iter().filter(|runs| runs.verdict() == verdict);
        let describe = |runs: &&Runs| {
            let factor = runs.ratio().magnitude().median;
            let digits = usize::from(factor < 9.95);
            format!("*{}* ({factor:.digits$}x)", runs.workload())
        };
        let wins: Vec<_> = won.map(describe).collect();
        if !wins.is_empty() {
            sentences.push(format!("The {name} variant is faster in {}.", list(&wins)));
        }
        undecided -= wins.len();
    }

    if sentences.is_empty() {
        sentences.push("Neither variant is clearly faster in any scenario.".to_owned());
    } else if undecided > 0 {
        sentences.push("Elsewhere, neither is clearly faster.".to_owned());
    }
    sentences.join(" ")
}

/// Returns what a recipe's workloads measure besides channel against lock, as sentences.
pub(crate) fn notes<'a>(workloads: impl IntoIterator<Item = &'a Runs>) -> String {
    let mut notes: Vec<_> = workloads.into_iter().flat_map(|runs| &runs.workload().note).collect();
    notes.dedup();
    notes.iter().flat_map(|note| [" Note: ", note]).collect()
}

fn list(items: &[String]) -> String {
    match items {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => items.concat(),
    }
}

/// Returns the path of the record with this name.
pub(crate) fn path(root: &Path, name: &str) -> PathBuf {
    root.join(format!("benches/record/{name}.jsonl"))
}

/// Returns whether a contender is a variant of this recipe.
pub(crate) fn is_ours(root: &Path, recipe: &str, contender: &str) -> bool {
    GROUPS.iter().any(|group| root.join(format!("{group}/{recipe}/src/{contender}.rs")).is_file())
}

#[cfg(test)]
mod tests {
    use bench_results::Timed;

    use super::*;

    /// Returns a workload with three runs, each of which has one sample per contender.
    fn runs(parameter: usize, contenders: &[(&str, [f64; 3])]) -> Runs {
        let workload = Workload {
            scenario: "free".into(),
            by: "tasks".into(),
            parameter,
            ..Workload::default()
        };
        let row = |run: usize| {
            let timed = |(name, times): &(&str, [f64; 3])| Timed {
                name: (*name).into(),
                samples: vec![times[run]],
            };
            Row {
                workload: workload.clone(),
                is_for_cores: false,
                contenders: contenders.iter().map(timed).collect(),
            }
        };
        Runs([0, 1, 2].map(row).into())
    }

    #[test]
    fn a_variant_wins_only_if_it_wins_in_every_run() {
        let pair =
            |parameter, channel| runs(parameter, &[("lock", [1.0; 3]), ("channel", channel)]);
        let pairs = [
            pair(1, [3.0, 2.0, 4.0]),
            pair(2, [9.0, 9.0, 1.1]),
            pair(3, [0.5; 3]),
            pair(4, [30.0; 3]),
        ];

        assert_eq!(
            winners(&pairs.each_ref()),
            "The channel variant is faster in *free, 3 tasks* (2.0x). The lock variant is faster in \
             *free, 1 task* (3.0x) and *free, 4 tasks* (30x). Elsewhere, neither is clearly faster."
        );
        assert_eq!(winners(&[&pairs[1]]), "Neither variant is clearly faster in any scenario.");
    }
}
