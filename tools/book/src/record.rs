//! Reads and writes the benchmark results in `benches/record`, and formats them as tables.
//!
//! Each recipe has one file of JSON lines. The first says what was measured and where, and every
//! other line is one measurement.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use bench_results::{Ratio, format_time, median};
use serde::{Deserialize, Serialize};

use crate::repository::{GROUPS, recipes};

/// The benchmark results of one recipe.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) header: Header,
    pub(crate) measurements: Vec<Measurement>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Header {
    pub(crate) date: String,
    pub(crate) machine: String,
    /// The compiler and the other crates, with their versions.
    pub(crate) versions: Vec<String>,
    pub(crate) scenarios: Vec<Scenario>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Scenario {
    pub(crate) name: String,
    /// What the parameter counts, such as `threads`.
    pub(crate) by: String,
    /// A sentence that says what the scenario measures.
    pub(crate) about: String,
}

/// The times of one contender, which is a variant or another crate, in a scenario at one parameter.
///
/// In a record, the recipe's default variant comes before the contenders that it is compared with.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Measurement {
    pub(crate) scenario: String,
    pub(crate) parameter: usize,
    pub(crate) contender: String,
    /// The median of each round, in nanoseconds per operation.
    pub(crate) rounds: Vec<f64>,
}

impl Measurement {
    /// Returns the median of the rounds.
    pub(crate) fn time(&self) -> f64 {
        median(&self.rounds)
    }

    /// Returns whether both are of the same scenario at the same parameter.
    pub(crate) fn is_comparable_with(&self, other: &Self) -> bool {
        self.scenario == other.scenario && self.parameter == other.parameter
    }

    /// Divides the time of each round by that of `baseline` in the same round.
    fn ratio_to(&self, baseline: &Self) -> Ratio {
        let rounds = self.rounds.iter().zip(&baseline.rounds);
        let ratios: Vec<_> = rounds.map(|(time, baseline)| time / baseline).collect();
        Ratio::of(&ratios)
    }
}

impl Record {
    /// Returns `None` if the recipe has not been measured.
    pub(crate) fn read(root: &Path, recipe: &str) -> anyhow::Result<Option<Self>> {
        let Ok(text) = fs::read_to_string(path(root, recipe)) else { return Ok(None) };
        let mut lines = text.lines();
        let header = serde_json::from_str(lines.next().unwrap_or_default())?;
        let measurements = lines.map(serde_json::from_str).collect::<Result<_, _>>()?;
        Ok(Some(Self { header, measurements }))
    }

    pub(crate) fn save(&self, root: &Path, recipe: &str) -> anyhow::Result<()> {
        let mut text = serde_json::to_string(&self.header)? + "\n";
        for measurement in &self.measurements {
            text += &(serde_json::to_string(measurement)? + "\n");
        }
        Ok(fs::write(path(root, recipe), text)?)
    }

    /// Groups the measurements that are compared with each other, and labels each group.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (String, &[Measurement])> {
        let rows = self.measurements.chunk_by(Measurement::is_comparable_with);
        rows.map(|row| (self.label(&row[0]), row))
    }

    /// Returns a label such as `free, 1 task`.
    fn label(&self, measurement: &Measurement) -> String {
        let Measurement { scenario: name, parameter, .. } = measurement;
        let scenario = self.header.scenarios.iter().find(|scenario| scenario.name == *name);
        let plural = scenario.map_or("", |scenario| &scenario.by);
        let unit = if *parameter == 1 { plural.trim_end_matches('s') } else { plural };
        format!("{name}, {parameter} {unit}")
    }

    /// Returns a Markdown table with a column for each variant and one for the fastest competitor.
    ///
    /// A new table starts wherever a row has different variants than the previous one.
    fn table(&self, is_ours: impl Fn(&str) -> bool) -> String {
        let mut table = String::new();
        let mut columns = Vec::new();
        for (label, row) in self.rows() {
            let default = &row[0];
            let (variants, competitors): (Vec<_>, Vec<_>) = row.iter().partition(|measurement| {
                is_ours(&measurement.contender) || measurement.contender == default.contender
            });

            let names: Vec<_> = variants.iter().map(|variant| variant.contender.as_str()).collect();
            if names != columns {
                let alignments = "--:|".repeat(names.len());
                table +=
                    &format!("\n| | {} | best other |\n|---|{alignments}---|\n", names.join(" | "));
                columns = names;
            }

            table += &format!("| {label} |");
            for variant in variants {
                table += &format!(" {} |", format_time(variant.time()).replace(' ', "&nbsp;"));
            }
            table += &format!(" {} |\n", describe_fastest(&competitors, default));
        }
        table + "\n"
    }
}

/// Returns the path of the record with this name.
pub(crate) fn path(root: &Path, name: &str) -> PathBuf {
    root.join(format!("benches/record/{name}.jsonl"))
}

/// Compares the fastest competitor with the default variant, if there is a competitor.
fn describe_fastest(competitors: &[&Measurement], default: &Measurement) -> String {
    let fastest = competitors.iter().min_by(|one, other| one.time().total_cmp(&other.time()));
    let Some(fastest) = fastest else { return String::new() };
    format!("{} {}, {}", fastest.contender, format_time(fastest.time()), fastest.ratio_to(default))
}

/// Returns whether a contender is a variant of this recipe, or another recipe.
pub(crate) fn is_ours(root: &Path, recipe: &str, contender: &str) -> bool {
    // These are always variants, even without a file of that name. The recipe `ring` has no such
    // files, because it reuses those of `bully`.
    if matches!(contender, "channel" | "lock") {
        return true;
    }
    GROUPS.iter().any(|group| {
        let is_variant = root.join(format!("{group}/{recipe}/src/{contender}.rs")).is_file();
        let is_recipe = root.join(group).join(contender).is_dir();
        is_variant || is_recipe
    })
}

/// Returns a section with a table for each recipe or program that was measured.
pub(crate) fn tables(root: &Path) -> anyhow::Result<String> {
    let mut text = String::new();
    for page in GROUPS.iter().flat_map(|group| recipes(root, &[group])) {
        let folder = page.parent().context("a page is in a folder")?;
        let recipe = folder.file_name().unwrap_or_default().to_string_lossy();
        let record = Record::read(root, &recipe);
        let record = record.with_context(|| format!("cannot read the record of {recipe}"))?;
        let Some(record) = record else { continue };
        ensure!(!record.measurements.is_empty(), "the record of {recipe} is empty");

        let Header { date, machine, versions, scenarios } = &record.header;
        text += &format!("## {recipe}\n\n{date}, {machine}; {}\n", versions.join(", "));
        text += &record.table(|contender| is_ours(root, &recipe, contender));
        for Scenario { name, about, .. } in scenarios {
            text += &format!("- **{name}**: {about}\n");
        }
        text.push('\n');
    }

    // sitewatch writes its own section when it is measured.
    text += &fs::read_to_string(root.join("benches/record/sitewatch.md")).unwrap_or_default();
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measurement(contender: &str, rounds: [f64; 3]) -> Measurement {
        let rounds = rounds.to_vec();
        Measurement { scenario: "free".into(), parameter: 1, contender: contender.into(), rounds }
    }

    #[test]
    fn the_table_shows_the_variants_and_the_fastest_competitor() {
        let scenario = Scenario { name: "free".into(), by: "tasks".into(), about: String::new() };
        let header = Header {
            date: String::new(),
            machine: String::new(),
            versions: Vec::new(),
            scenarios: vec![scenario],
        };
        let measurements = vec![
            measurement("lock", [10.0, 20.0, 40.0]),
            measurement("channel", [2_000.0, 1_500.0, 1_000.0]),
            measurement("slow", [90.0, 90.0, 90.0]),
            measurement("rival", [5.0, 20.0, 10.0]),
        ];
        let table =
            Record { header, measurements }.table(|name| ["lock", "channel"].contains(&name));
        let row =
            "| free, 1 task | 20.0&nbsp;ns | 1.50&nbsp;us | rival 10.0 ns, 0.50x (0.25 to 1.00) |";
        assert!(table.contains(row), "{table}");
    }
}
