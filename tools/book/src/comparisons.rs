//! Generates the text about channels and locks from stored benchmark results.
//!
//! The results are in three files of JSON lines, called records, in `benches/record`:
//!
//! - `recipes.jsonl` compares the variants of each recipe with each other and with other crates. It
//!   holds several runs of `cargo bench`, one after the other.
//! - `study.jsonl` compares plain locks and channels while one parameter varies, such as the number
//!   of threads. Its code is in `benches/study`.
//! - `service.jsonl` compares them behind HTTP. Its code is in `benches/service`.
//!
//! A record starts with a line that says when and where it was measured.

use std::path::Path;
use std::{fmt, fs};

use anyhow::{Context as _, bail, ensure};
use bench_results::{Comparison, Measured, Step};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::record::{self, Record, Runs};
use crate::repository::{GROUPS, recipes};
use crate::{mistake, service};

/// The page with the results of the recipes and of the study.
pub(crate) const RESULTS_PAGE: &str = "benches/README.md";

/// The pages with generated text, besides those of the recipes.
pub(crate) const PAGES: [&str; 3] = ["docs/channel-or-lock.md", "docs/faults.md", RESULTS_PAGE];

/// The version of the records' format.
const FORMAT: u32 = 1;

/// When and where a record was measured.
#[derive(Serialize, Deserialize)]
pub(crate) struct Origin {
    format: u32,
    date: String,
    machine: String,
    /// The compiler and the other crates, with their versions.
    #[serde(default)]
    pub(crate) versions: Vec<String>,
}

impl Origin {
    pub(crate) fn new(date: String, machine: String, versions: Vec<String>) -> Self {
        Self { format: FORMAT, date, machine, versions }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Measured on {} ({}).", self.date, self.machine)
    }
}

/// The content of one record.
pub(crate) struct Rows<T> {
    pub(crate) origin: Origin,
    pub(crate) rows: Vec<T>,
}

impl<T: DeserializeOwned> Rows<T> {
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
}

/// All three records.
pub(crate) struct Comparisons {
    pub(crate) recipes: Record,
    study: Rows<Comparison>,
    pub(crate) service: Rows<Step>,
}

impl Comparisons {
    pub(crate) fn read(root: &Path) -> anyhow::Result<Self> {
        Ok(Self {
            recipes: Record::read(root)?,
            study: Rows::read(root, "study")?,
            service: Rows::read(root, "service")?,
        })
    }

    /// Returns the study's comparisons of each scenario, one for each value of its parameter.
    pub(crate) fn sweeps(&self) -> impl Iterator<Item = &[Comparison]> {
        self.study
            .rows
            .chunk_by(|one, next| one.group == next.group && one.scenario == next.scenario)
    }

    /// Returns a page with fresh text between each `<!-- generated: NAME -->` and `<!-- end -->`.
    ///
    /// The text is stored in the file, so that it can also be read outside the book.
    pub(crate) fn fill(&self, root: &Path, page: &Path) -> anyhow::Result<String> {
        let old = fs::read_to_string(root.join(page))?;
        let mut parts = old.split("<!-- generated: ");
        let mut new = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = part.split_once(" -->").context("a comment is not closed")?;
            let (_old_text, rest) =
                rest.split_once("<!-- end -->").context("`<!-- end -->` is missing")?;
            let text = match name {
                "patterns" => self.results_by_pattern(root)?,
                "patterns' origin" => self.recipes.describe_origin(),
                "winners" => self.winners(page)?,
                "mistakes" => mistake::list(root)?,
                "failovers" => self.recipes.failover_table(),
                "service" => {
                    format!("{}\n{}\n", service::table(&self.service.rows), self.service.origin)
                }
                "study's origin" => format!("{}\n", self.study.origin),
                _ => study_costs(&self.study.rows, name)?,
            };
            new += &format!("<!-- generated: {name} -->\n\n{text}\n<!-- end -->{rest}");
        }
        Ok(new)
    }

    /// Returns a paragraph for each pattern, with its scenarios and the variant that wins them.
    fn results_by_pattern(&self, root: &Path) -> anyhow::Result<String> {
        let pages = recipes(root, &GROUPS);
        let versions = self.recipes.origin.versions.join(", ");
        let mut text = format!("{}\nVersions: {versions}.\n", self.recipes.describe_origin());
        for pairs in self.recipes.pairs_by_recipe() {
            let recipe = pairs[0].recipe();
            let page = pages.iter().find(|page| is_page_of(page, &pairs));
            let page = page.with_context(|| format!("there is no recipe {recipe}"))?;
            text += &format!("\n**[{recipe}](../{}#benchmarks).** ", page.display());
            text += &format!("{}{}\n\n", record::winners(&pairs), record::notes(pairs));
            text += &self.recipes.scenarios(recipe);
        }
        Ok(text)
    }

    /// Says which variant is faster, for the recipe of one page.
    fn winners(&self, page: &Path) -> anyhow::Result<String> {
        let pairs =
            self.recipes.pairs_by_recipe().into_iter().find(|pairs| is_page_of(page, pairs));
        let pairs = pairs.context("the record does not compare this recipe's variants")?;
        Ok(format!("{} {}\n", record::winners(&pairs), self.recipes.origin))
    }
}

fn is_page_of(page: &Path, pairs: &[&Runs]) -> bool {
    page.ends_with(format!("{}/README.md", pairs[0].recipe()))
}

/// Returns a table of the costs in one comparison of the study.
///
/// `point` has the form `GROUP/SCENARIO PARAMETER`, such as `threads/reply 100`.
fn study_costs(study: &[Comparison], point: &str) -> anyhow::Result<String> {
    let name = |row: &Comparison| format!("{}/{} {}", row.group, row.scenario, row.parameter);
    let Some(row) = study.iter().find(|row| name(row) == point) else {
        bail!("the study has no point `{point}`");
    };
    let lines = row.contenders.iter().map(|contender| costs_line(&contender.name, contender));
    Ok(costs_header() + &lines.collect::<String>())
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
    use super::*;

    #[test]
    fn a_record_in_an_unknown_format_is_rejected() {
        let error = Rows::<Step>::parse(r#"{"format":2,"date":"","machine":""}"#).err().unwrap();

        assert!(error.to_string().contains("unknown format 2"));
    }
}
