//! Runs the `exercises` program on copies of the exercises, as a reader would run it.
//!
//! [`proof`] tests the judges of all exercises, [`projects`] the projects, and [`watch`] the runner
//! itself. This file has what they share, such as a [`Sandbox`] in which a test can edit files
//! without touching the repository.

mod projects;
mod proof;
mod watch;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/exercises");

/// Returns the names of the exercises' folders, in order.
fn folders() -> Vec<String> {
    let entries = fs::read_dir(ROOT).unwrap().map(|entry| entry.unwrap().file_name());
    let mut names: Vec<_> = entries.map(|name| name.into_string().unwrap()).collect();
    names.retain(|name| name.starts_with(char::is_numeric) && Path::new(ROOT).join(name).is_dir());
    names.sort();
    names
}

/// Reads a file of the repository. `folder` is relative to the exercises.
fn read(folder: &str, file: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(folder).join(file)).unwrap()
}

/// Returns the name of the file that the reader edits.
fn file_name(folder: &str) -> String {
    folder["01-".len()..].replace('-', "_") + ".rs"
}

/// Reads the broken program.
fn original(folder: &str) -> String {
    read(folder, &file_name(folder))
}

/// A copy of some exercises, all of them unsolved.
struct Sandbox(TempDir);

impl Sandbox {
    fn new(folders: &[&str]) -> Self {
        let sandbox = Self(TempDir::new().unwrap());
        for folder in folders {
            let copy = sandbox.0.path().join("docs/exercises").join(folder);
            fs::create_dir_all(&copy).unwrap();
            for file in ["about.md", "judge.rs", "solution.rs", &file_name(folder)] {
                fs::write(copy.join(file), read(folder, file)).unwrap();
            }
        }
        sandbox
    }

    /// Returns the path of the file that the reader edits.
    fn path(&self, folder: &str) -> PathBuf {
        self.0.path().join("my-exercises").join(file_name(folder))
    }

    /// Saves as many editors do, by renaming a new file over the old one.
    fn save(&self, folder: &str, source: impl AsRef<[u8]>) {
        let path = self.path(folder);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path.with_extension("new"), source).unwrap();
        fs::rename(path.with_extension("new"), path).unwrap();
    }

    /// Returns a command that starts the runner on the exercises of this sandbox.
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_exercises"));
        command.args(arguments).env("EXERCISES_ROOT", self.0.path());
        command.env("EXERCISES_TIMEOUT", "300"); // The machine may be busy.
        command
    }

    fn run(&self, arguments: &[&str]) -> Outcome {
        Outcome::of(&mut self.command(arguments))
    }
}

/// How a run of the program ended.
#[derive(Debug)]
struct Outcome {
    status: Option<i32>,
    /// Its stdout, followed by its stderr.
    text: String,
}

impl Outcome {
    /// Runs `command` to its end.
    fn of(command: &mut Command) -> Self {
        let output = command.output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        Self { status: output.status.code(), text }
    }
}
