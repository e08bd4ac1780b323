//! Reads the stored benchmark results, which are two files of JSON lines in `benches/record`.
//!
//! - `recipes.jsonl` holds several runs of all criterion benchmarks, with a line for each group.
//! - `service.jsonl` compares locks and channels behind HTTP. Its code is in `benches/service`.
//!
//! Such a record starts with a line that says when and where it was measured.

use std::path::{Path, PathBuf};
use std::{fmt, fs};

use anyhow::{Context as _, ensure};
use bench_results::{Table, median};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The version of the records' format.
const FORMAT: u32 = 3;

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
        let path = path(root, name);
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

/// The results of the criterion benchmarks. The runs of one group follow each other.
pub(crate) type Record = Rows<Table>;

impl Record {
    /// Replaces the runs of each group with one table of their medians.
    pub(crate) fn into_medians(self) -> Self {
        let groups =
            self.rows.chunk_by(|one, next| one.target == next.target && one.group == next.group);
        Self { rows: groups.map(medians).collect(), origin: self.origin }
    }

    pub(crate) fn table(&self, target: &str, group: &str) -> Option<&Table> {
        self.rows.iter().find(|table| table.target == target && table.group == group)
    }
}

fn medians(runs: &[Table]) -> Table {
    let mut table = runs[0].clone();
    for (index, row) in table.rows.iter_mut().enumerate() {
        for (contender, time) in &mut row.times {
            let times: Vec<_> = runs.iter().map(|run| run.rows[index].times[contender]).collect();
            *time = median(&times);
        }
    }
    table
}

/// Returns the path of the record with this name.
pub(crate) fn path(root: &Path, name: &str) -> PathBuf {
    root.join(format!("benches/record/{name}.jsonl"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_in_an_unknown_format_is_rejected() {
        let error = Record::parse(r#"{"format":1,"date":"","machine":""}"#).err().unwrap();

        assert!(error.to_string().contains("unknown format 1"));
    }
}
