//! Generates the tables of the chapter "Channel or lock?" from stored benchmark results.
//!
//! The results are in two files of JSON lines, called records, in `benches/record`:
//!
//! - `channel-or-lock.jsonl` compares the channel variant of each recipe with its lock variant.
//! - `study.jsonl` compares plain locks and channels while one parameter varies, such as the number
//!   of threads. That benchmark is called the study, and its code is in `benches/study`.
//!
//! A record starts with a line that says when and where it was measured. Each further line is one
//! [`Comparison`].

use std::fs;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use bench_results::{Comparison, Measured, Verdict};
use serde::{Deserialize, Serialize};

use crate::record;
use crate::repository::{GROUPS, recipes};

pub(crate) const CHAPTER: &str = "docs/channel-or-lock.md";

/// The version of the records' format.
const FORMAT: u32 = 1;

/// When and where a record was measured.
#[derive(Serialize, Deserialize)]
pub(crate) struct Origin {
    format: u32,
    date: String,
    machine: String,
}

impl Origin {
    pub(crate) fn new(date: String, machine: String) -> Self {
        Self { format: FORMAT, date, machine }
    }
}

/// The content of one record.
pub(crate) struct Comparisons {
    origin: Origin,
    pub(crate) rows: Vec<Comparison>,
}

impl Comparisons {
    pub(crate) fn read(root: &Path, name: &str) -> anyhow::Result<Self> {
        let path = record::path(root, name);
        let context = || format!("cannot read {}", path.display());
        let text = fs::read_to_string(&path).with_context(context)?;
        Self::parse(&text).with_context(context)
    }

    fn parse(text: &str) -> anyhow::Result<Self> {
        let mut lines = text.lines();
        let origin: Origin = serde_json::from_str(lines.next().unwrap_or_default())?;
        ensure!(origin.format == FORMAT, "it has the unknown format {}", origin.format);
        let rows = lines.map(serde_json::from_str).collect::<Result<_, _>>()?;
        Ok(Self { origin, rows })
    }

    /// Returns the comparisons of each recipe.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &[Comparison]> {
        self.rows.chunk_by(|one, next| one.group == next.group)
    }

    /// Returns the comparisons of each scenario, one for each value of its parameter.
    pub(crate) fn sweeps(&self) -> impl Iterator<Item = &[Comparison]> {
        self.rows.chunk_by(|one, next| one.group == next.group && one.scenario == next.scenario)
    }

    fn describe_origin(&self) -> String {
        format!("Measured on {} ({}).\n", self.origin.date, self.origin.machine)
    }
}

/// Returns the chapter with fresh text between each `<!-- generated: NAME -->` and `<!-- end -->`.
///
/// The text is stored in the file, so that it can also be read outside the book.
pub(crate) fn chapter(
    root: &Path,
    variants: &Comparisons,
    study: &Comparisons,
) -> anyhow::Result<String> {
    let old = fs::read_to_string(root.join(CHAPTER))?;
    let mut parts = old.split("<!-- generated: ");
    let mut new = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = part.split_once(" -->").context("a comment is not closed")?;
        let (_old_text, rest) =
            rest.split_once("<!-- end -->").context("`<!-- end -->` is missing")?;
        let text = match name {
            "patterns" => patterns_table(root, variants)?,
            "study's origin" => study.describe_origin(),
            _ => study_costs(study, name)?,
        };
        new += &format!("<!-- generated: {name} -->\n\n{text}\n<!-- end -->{rest}");
    }
    Ok(new)
}

/// Returns a table that says for each pattern which variant is faster, and why.
fn patterns_table(root: &Path, variants: &Comparisons) -> anyhow::Result<String> {
    let pages = recipes(root, &GROUPS);
    let mut table =
        String::from("| Pattern | Faster (in how many scenarios) | Why |\n|---|---|---|\n");
    for rows in variants.groups() {
        let recipe = &rows[0].group;
        let page = pages.iter().find(|page| page.ends_with(format!("{recipe}/README.md")));
        let page = page.with_context(|| format!("there is no recipe {recipe}"))?;
        let text = fs::read_to_string(root.join(page))?;
        let reason = reason_for_winner(&text).with_context(|| {
            format!(
                "{} needs two sentences below its chart: which is faster, and why",
                page.display()
            )
        })?;
        let link = format!("[{recipe}](../{}#benchmarks)", page.display());
        table += &format!("| {link} | {} | {reason} |\n", winners(rows));
    }
    Ok(format!("{table}\n{}", variants.describe_origin()))
}

/// Extracts from a recipe's page why its faster variant wins.
///
/// By convention, that is the second sentence below the chart in the section "Benchmarks".
fn reason_for_winner(page: &str) -> Option<String> {
    let (_, section) = page.split_once("\n## Benchmarks\n")?;
    let mut paragraphs = section.trim().split("\n\n");
    let paragraph = paragraphs.find(|paragraph| !paragraph.starts_with("!["))?.replace('\n', " ");
    let sentence = paragraph.split_inclusive(". ").nth(1)?;
    Some(sentence.trim().to_owned())
}

/// Says how often each variant wins and by how much, as in `**lock** 1.4x to 2.7x (3), neither (1)`.
fn winners(rows: &[Comparison]) -> String {
    let mut parts = Vec::new();
    let mut undecided = rows.len();
    for (name, verdict) in [("channel", Verdict::Faster), ("lock", Verdict::Slower)] {
        let factors = sorted_factors(rows, verdict);
        if let (Some(&lowest), Some(&highest)) = (factors.first(), factors.last()) {
            parts.push(format!("**{name}** {} ({})", format_range(lowest, highest), factors.len()));
        }
        undecided -= factors.len();
    }
    if undecided > 0 {
        parts.push(format!("neither ({undecided})"));
    }
    parts.join(", ")
}

/// Returns how many times as fast the winner is, for each row where the channel has this verdict.
fn sorted_factors(rows: &[Comparison], verdict: Verdict) -> Vec<f64> {
    // The second contender is the channel, and its ratio is relative to the lock.
    let ratios = rows.iter().map(|row| row.contenders[1].ratio);
    let matching = ratios.filter(|ratio| ratio.verdict() == verdict);
    let mut factors: Vec<_> = matching.map(|ratio| ratio.magnitude().median).collect();
    factors.sort_by(f64::total_cmp);
    factors
}

fn format_range(lowest: f64, highest: f64) -> String {
    let lowest = format_factor(lowest);
    let highest = format_factor(highest);
    if lowest == highest { lowest } else { format!("{lowest} to {highest}") }
}

/// Shows one decimal, unless the factor rounds to 10 or more.
fn format_factor(factor: f64) -> String {
    if factor < 9.95 { format!("{factor:.1}x") } else { format!("{factor:.0}x") }
}

/// Returns a table of the costs in one comparison of the study.
///
/// `point` has the form `GROUP/SCENARIO PARAMETER`, such as `threads/reply 100`.
fn study_costs(study: &Comparisons, point: &str) -> anyhow::Result<String> {
    let name = |row: &Comparison| format!("{}/{} {}", row.group, row.scenario, row.parameter);
    let Some(row) = study.rows.iter().find(|row| name(row) == point) else {
        bail!("the study has no point `{point}`");
    };
    let lines = row.contenders.iter().map(|contender| costs_line(&contender.name, contender));
    Ok(costs_header() + &lines.collect::<String>())
}

/// Returns a table for each recipe with the costs of both variants, such as CPU time and wakeups.
pub(crate) fn all_costs(root: &Path) -> anyhow::Result<String> {
    let variants = Comparisons::read(root, "channel-or-lock")?;
    let mut text = variants.describe_origin();
    for rows in variants.groups() {
        text += &format!("\n## {}\n\n{}", rows[0].group, costs_header());
        for Comparison { scenario, by, parameter, contenders, .. } in rows {
            for contender in contenders {
                let label = format!("{scenario}, {by} = {parameter}: **{}**", contender.name);
                text += &costs_line(&label, contender);
            }
        }
    }
    Ok(text)
}

fn costs_header() -> String {
    let columns = Measured::COLUMNS;
    format!("| | {} |\n|---|{}\n", columns.join(" | "), "--:|".repeat(columns.len()))
}

fn costs_line(label: &str, contender: &Measured) -> String {
    let cells = contender.cells().map(|cell| cell.replace(' ', "&nbsp;"));
    format!("| {label} | {} |\n", cells.join(" | "))
}

#[cfg(test)]
mod tests {
    use bench_results::{Costs, Ratio};

    use super::*;

    fn row(ratios: &[f64]) -> Comparison {
        let measured = |ratios| Measured {
            name: String::new(),
            time: 1.0,
            ratio: Ratio::of(ratios),
            costs: Costs::default(),
        };
        Comparison {
            group: String::new(),
            scenario: String::new(),
            by: String::new(),
            parameter: 1,
            contenders: vec![measured(&[1.0]), measured(ratios)],
        }
    }

    #[test]
    fn a_pattern_is_summarized_over_all_of_its_scenarios() {
        let rows = [row(&[30.0]), row(&[0.5]), row(&[1.5]), row(&[1.1]), row(&[0.9, 2.0, 3.0])];

        assert_eq!(winners(&rows), "**channel** 2.0x (1), **lock** 1.5x to 30x (2), neither (2)");
    }

    #[test]
    fn a_record_in_an_unknown_format_is_rejected() {
        let error = Comparisons::parse(r#"{"format":2,"date":"","machine":""}"#).err().unwrap();

        assert!(error.to_string().contains("unknown format 2"));
    }
}
