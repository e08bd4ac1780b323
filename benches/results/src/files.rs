//! Reads the results in criterion's folder, and tells the new ones from those of earlier runs.
//!
//! Criterion has no API for its estimates, and does not document its files. If their fields change,
//! reading them fails with an error.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use std::{fs, io};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::{Row, Table};

/// The benchmarks that criterion's folder held at one moment.
#[derive(Debug)]
pub struct Snapshot {
    folder: PathBuf,
    saved: BTreeSet<Saved>,
}

/// The `benchmark.json` of one benchmark, which criterion writes after its estimates.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Saved {
    path: PathBuf,
    modified: SystemTime,
}

impl Snapshot {
    /// Notes which results are in the folder now.
    ///
    /// # Errors
    ///
    /// If the folder exists but cannot be read.
    pub fn take(folder: &Path) -> io::Result<Self> {
        Ok(Self { folder: folder.to_owned(), saved: find_saved(folder)? })
    }

    /// Returns the times that have been saved since the snapshot, for one value of a group.
    ///
    /// # Errors
    ///
    /// If criterion's files cannot be read.
    pub fn new_row(&self, group: &str, value: Option<f64>) -> io::Result<Row> {
        let mut times = BTreeMap::new();
        for Saved { path, .. } in find_saved(&self.folder)?.difference(&self.saved) {
            let id: Benchmark = read_json(path)?;
            if id.group_id == group && id.value_str == value.map(|value| value.to_string()) {
                let Estimates { mean } = read_json(&path.with_file_name("estimates.json"))?;
                let name = id.function_id.unwrap_or_else(|| "time".to_owned());
                times.insert(name, mean.point_estimate);
            }
        }
        Ok(Row { value, times })
    }
}

/// The tables of one `cargo bench` command, which each of its targets hands on to the next.
///
/// A target removes the file when it starts and writes it when it ends, so an interrupted command
/// leaves nothing behind.
#[derive(Debug, Serialize, Deserialize)]
pub struct Summary {
    /// The ID of cargo's process, on systems where std can tell.
    cargo: Option<u32>,
    saved: SystemTime,
    pub tables: Vec<Table>,
    /// Whether the cores were busy before or after any of the targets.
    pub was_busy: bool,
}

impl Summary {
    /// The name ends in the version of the format.
    const FILE: &str = "summary-2.json";

    /// The longest time that cargo may take from one target to the next.
    const MAX_PAUSE: Duration = Duration::from_secs(30);

    /// Starts the summary of a command.
    pub fn new(cargo: Option<u32>) -> Self {
        Self { cargo, saved: SystemTime::now(), tables: Vec::new(), was_busy: false }
    }

    /// Removes the summary from a folder, if there is one.
    pub fn take(folder: &Path) -> Option<Self> {
        let path = folder.join(Self::FILE);
        let summary = read_json(&path).ok()?;
        fs::remove_file(path).ok()?;
        Some(summary)
    }

    /// Returns whether a target belongs to the same command, which runs them in order of name.
    pub fn continues_with(&self, target: &str, cargo: Option<u32>) -> bool {
        let is_recent = self.saved.elapsed().is_ok_and(|pause| pause < Self::MAX_PAUSE);
        let is_next = self.tables.iter().all(|table| table.target.as_str() < target);
        self.cargo == cargo && is_recent && is_next
    }

    /// Leaves the summary for the next target.
    ///
    /// # Errors
    ///
    /// If the file cannot be written.
    pub fn save(mut self, folder: &Path) -> io::Result<()> {
        self.saved = SystemTime::now();
        fs::write(folder.join(Self::FILE), serde_json::to_string(&self)?)
    }
}

/// The part of `benchmark.json` that is used here.
#[derive(Deserialize)]
struct Benchmark {
    group_id: String,
    function_id: Option<String>,
    value_str: Option<String>,
}

/// The part of `estimates.json` that is used here.
#[derive(Deserialize)]
struct Estimates {
    mean: Statistic,
}

#[derive(Deserialize)]
struct Statistic {
    point_estimate: f64,
}

fn find_saved(folder: &Path) -> io::Result<BTreeSet<Saved>> {
    let mut saved = BTreeSet::new();
    let path = folder.join("new").join("benchmark.json");
    if let Ok(metadata) = path.metadata() {
        saved.insert(Saved { path, modified: metadata.modified()? });
    } else if folder.is_dir() {
        for entry in fs::read_dir(folder)? {
            saved.extend(find_saved(&entry?.path())?);
        }
    }
    Ok(saved)
}

fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use serde_json::json;

    use super::*;

    /// Saves a result as criterion does.
    fn save(folder: &Path, contender: &str, modified: SystemTime) {
        let folder = folder.join("uncontended").join(contender).join("new");
        fs::create_dir_all(&folder).unwrap();
        let estimates = json!({"mean": {"point_estimate": 2}});
        fs::write(folder.join("estimates.json"), estimates.to_string()).unwrap();
        let id = json!({"group_id": "uncontended", "function_id": contender});
        let file = File::create(folder.join("benchmark.json")).unwrap();
        serde_json::to_writer(&file, &id).unwrap();
        file.set_modified(modified).unwrap();
    }

    #[test]
    fn a_result_of_an_earlier_run_is_left_out() {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join(".DS_Store"), "").unwrap();
        save(folder.path(), "channel", SystemTime::now());
        save(folder.path(), "lock", SystemTime::UNIX_EPOCH);

        let snapshot = Snapshot::take(folder.path()).unwrap();
        save(folder.path(), "lock", SystemTime::now());
        save(folder.path(), "tokio", SystemTime::now());

        let row = snapshot.new_row("uncontended", None).unwrap();
        assert_eq!(row.times.keys().collect::<Vec<_>>(), ["lock", "tokio"]);
    }

    #[test]
    fn a_summary_has_only_the_tables_of_one_command() {
        let folder = tempfile::tempdir().unwrap();
        let tables = vec![Table { target: "raft".into(), ..Table::default() }];
        Summary { tables, ..Summary::new(Some(1)) }.save(folder.path()).unwrap();
        let mut summary = Summary::take(folder.path()).unwrap();

        assert!(Summary::take(folder.path()).is_none());
        assert!(summary.continues_with("ring", Some(1)));
        assert!(!summary.continues_with("ring", Some(2)));
        assert!(!summary.continues_with("raft", Some(1)));
        summary.saved -= Summary::MAX_PAUSE;
        assert!(!summary.continues_with("ring", Some(1)));
    }
}
