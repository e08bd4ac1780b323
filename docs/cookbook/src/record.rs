//! What was measured, as it lies in `benches/record`: a file for each recipe, with a line that says what and
//! where, and a line for each point. Tables and charts are made of it, so that nobody types a figure.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use serde::{Deserialize, Serialize};

use crate::book::recipes;
use crate::results::{Ratio, format_time, median};

#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) head: Head,
    pub(crate) points: Vec<Point>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Head {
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
    pub(crate) about: String,
}

/// One contender of a scenario at one parameter. The first of a scenario is the form to take.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Point {
    pub(crate) scenario: String,
    pub(crate) parameter: usize,
    pub(crate) contender: String,
    /// Nanoseconds per operation, the median of each round.
    pub(crate) rounds: Vec<f64>,
}

impl Point {
    pub(crate) fn id(&self) -> (&str, usize, &str) {
        (&self.scenario, self.parameter, &self.contender)
    }
}

fn file(root: &Path, recipe: &str) -> PathBuf {
    root.join(format!("benches/record/{recipe}.jsonl"))
}

impl Record {
    pub(crate) fn read(root: &Path, recipe: &str) -> anyhow::Result<Option<Self>> {
        let Ok(text) = fs::read_to_string(file(root, recipe)) else { return Ok(None) };
        let mut lines = text.lines();
        let head = serde_json::from_str(lines.next().unwrap_or_default())?;
        Ok(Some(Self { head, points: lines.map(serde_json::from_str).collect::<Result<_, _>>()? }))
    }

    pub(crate) fn save(&self, root: &Path, recipe: &str) -> anyhow::Result<()> {
        let head = serde_json::to_string(&self.head)?;
        let points: Vec<_> =
            self.points.iter().map(serde_json::to_string).collect::<Result<_, _>>()?;
        Ok(fs::write(file(root, recipe), format!("{head}\n{}\n", points.join("\n")))?)
    }

    /// Those that stand beside each other, row by row.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (String, &[Point])> {
        let is_row =
            |a: &Point, b: &Point| (&a.scenario, a.parameter) == (&b.scenario, b.parameter);
        self.points.chunk_by(is_row).map(|row| {
            let Point { scenario, parameter, .. } = &row[0];
            let known = self.head.scenarios.iter().find(|it| it.name == *scenario);
            let by = known.map_or("", |scenario| &scenario.by);
            let by = if *parameter == 1 { by.trim_end_matches('s') } else { by };
            (format!("{scenario}, {parameter} {by}"), row)
        })
    }

    /// The recipe's own forms, and the fastest of the others beside the form to take. Rows with other forms have
    /// a head of their own.
    fn table(&self, is_ours: impl Fn(&str) -> bool) -> String {
        let (mut table, mut known) = (String::new(), Vec::new());
        for (name, row) in self.rows() {
            let (ours, others): (Vec<_>, Vec<_>) = row
                .iter()
                .partition(|it| is_ours(&it.contender) || it.contender == row[0].contender);
            let forms: Vec<_> = ours.iter().map(|it| &*it.contender).collect();
            if forms != known {
                table += &format!(
                    "\n| | {} | best other |\n|---|{}---|\n",
                    forms.join(" | "),
                    "--:|".repeat(forms.len())
                );
                known = forms;
            }
            let times = ours.iter().map(|it| time_of(it).replace(' ', "&nbsp;"));
            let others = others.into_iter().filter(|it| it.contender != "limit");
            let best = others.min_by(|a, b| median(&a.rounds).total_cmp(&median(&b.rounds)));
            let best = best.map_or(String::new(), |best| {
                format!("{} {}, {}", best.contender, time_of(best), ratio(best, &row[0]))
            });
            table += &format!("| {name} | {} | {best} |\n", times.collect::<Vec<_>>().join(" | "));
        }
        table + "\n"
    }
}

/// Whether a contender is a variant of this recipe, or another recipe.
pub(crate) fn is_ours(root: &Path, recipe: &str, contender: &str) -> bool {
    // The ring has no files of these names, because it shares Bully's.
    if matches!(contender, "channel" | "lock") {
        return true;
    }
    ["patterns", "consensus", "election"].map(|group| root.join(group)).iter().any(|group| {
        group.join(recipe).join("src").join(contender).with_extension("rs").is_file()
            || group.join(contender).is_dir()
    })
}

fn time_of(point: &Point) -> String {
    format_time(median(&point.rounds))
}

/// How many times the time of `base` a contender takes, with the lowest and the highest round.
fn ratio(point: &Point, base: &Point) -> Ratio {
    let ratios: Vec<_> = point.rounds.iter().zip(&base.rounds).map(|(a, b)| a / b).collect();
    Ratio::of(&ratios)
}

/// A table for each recipe that was measured.
pub(crate) fn tables(root: &Path) -> anyhow::Result<String> {
    let mut text = String::new();
    let groups = ["patterns", "consensus", "election"];
    for page in groups.iter().flat_map(|group| recipes(root, &[group])) {
        let folder = page.parent().context("a page is in a folder")?;
        let recipe = folder.file_name().unwrap_or_default().to_string_lossy();
        let record = Record::read(root, &recipe).with_context(|| format!("{recipe}'s record"))?;
        let Some(record) = record else { continue };
        ensure!(!record.points.is_empty(), "the record of {recipe} is empty");
        let is_ours = |name: &str| is_ours(root, &recipe, name);
        let Head { date, machine, versions, scenarios } = &record.head;
        let versions = versions.join(", ");
        text += &format!("## {recipe}\n\n{date}, {machine}; {versions}\n{}", record.table(is_ours));
        for Scenario { name, about, .. } in scenarios {
            text += &format!("- **{name}**: {about}\n");
        }
        text.push('\n');
    }
    // What programs measure, they write themselves.
    for program in ["photos", "sitewatch"] {
        let record = root.join(format!("benches/record/{program}.md"));
        text += &fs::read_to_string(record).unwrap_or_default();
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(contender: &str, rounds: [f64; 3]) -> Point {
        let rounds = rounds.to_vec();
        Point { scenario: "free".into(), parameter: 1, contender: contender.into(), rounds }
    }

    #[test]
    fn the_table_shows_our_forms_and_the_best_of_the_others() {
        let scenario = Scenario { name: "free".into(), by: "tasks".into(), about: String::new() };
        let [date, machine] = ["2026-12-20", "two cores"].map(String::from);
        let head = Head { date, machine, versions: Vec::new(), scenarios: vec![scenario] };
        let points = vec![
            point("lock", [10.0, 20.0, 40.0]),
            point("channel", [2_000.0, 1_500.0, 1_000.0]),
            point("slow", [90.0, 90.0, 90.0]),
            point("quick", [5.0, 20.0, 10.0]),
            point("limit", [1.0, 1.0, 1.0]),
        ];
        let table = Record { head, points }.table(|name| ["lock", "channel"].contains(&name));
        let row =
            "| free, 1 task | 20.0&nbsp;ns | 1.50&nbsp;us | quick 10.0 ns, 0.50x (0.25 to 1.00) |";
        assert!(table.contains(row), "{table}");
    }
}
