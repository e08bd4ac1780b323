//! Loads the exercises from disk.
//!
//! Each has a folder such as `02-seat-booking`, with a broken program that is named after the
//! exercise, here `seat_booking.rs`. The reader edits a copy of it in `my-exercises`, so that copy is
//! read again for every check. The files in the folder do not change and are read once.

use std::env;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Makes the reader's folder a crate, so that an editor can complete and check the code in it.
const MANIFEST: &str = r#"# This is for your editor. The runner does not use it.
[package]
name = "my-exercises"
edition = "2024"

[lib]
path = "lib.rs"

[dependencies]
tokio = { version = "1", features = ["full"] }

[workspace]
"#;

/// A broken program for the reader to fix, with its hints, its solution and its test.
#[derive(Clone, Debug)]
pub(crate) struct Exercise {
    pub(crate) number: usize,
    pub(crate) name: String,
    pub(crate) title: String,
    /// These and the explanation are Markdown, of which only code spans and links are used.
    pub(crate) hints: Vec<String>,
    pub(crate) explanation: String,
    /// The source of the broken program, before the reader's changes.
    pub(crate) original: String,
    pub(crate) solution: String,
    /// The source of the test that decides whether the exercise is solved.
    pub(crate) judge: String,
    pub(crate) folder: PathBuf,
}

/// Identifies one saved version of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    modified: SystemTime,
    length: u64,
}

impl Stamp {
    /// Returns a value that changes at every save, or `None` while an editor replaces the file.
    pub(crate) fn of(file: &Path) -> Option<Self> {
        let metadata = fs::metadata(file).ok()?;
        Some(Self { modified: metadata.modified().ok()?, length: metadata.len() })
    }
}

impl Exercise {
    /// Reads a folder. Its `about.md` has a title, a section for each hint, and the explanation.
    fn load(folder: PathBuf, number: usize, name: &str) -> io::Result<Self> {
        let about = read(&folder.join("about.md"))?;
        let mut sections = about.split("\n## ");
        let title = sections.next().unwrap_or_default().trim_start_matches("# ").trim();
        let mut hints = Vec::new();
        let mut explanation = String::new();
        for (heading, text) in sections.filter_map(|section| section.split_once('\n')) {
            if heading.starts_with("Hint") {
                hints.push(text.trim().to_owned());
            } else {
                text.trim().clone_into(&mut explanation);
            }
        }
        Ok(Self {
            number,
            name: name.to_owned(),
            title: title.to_owned(),
            hints,
            explanation,
            original: read(&folder.join(name.replace('-', "_") + ".rs"))?,
            solution: read(&folder.join("solution.rs"))?,
            judge: read(&folder.join("judge.rs"))?,
            folder,
        })
    }

    /// Returns the name of the module as which the reader's file is compiled.
    pub(crate) fn module(&self) -> String {
        self.name.replace('-', "_")
    }

    /// Returns the name of the file that the reader edits.
    pub(crate) fn file_name(&self) -> String {
        self.module() + ".rs"
    }

    pub(crate) fn path(&self) -> PathBuf {
        readers_folder().join(self.file_name())
    }

    /// Returns the current content of the file that the reader edits.
    pub(crate) fn read(&self) -> io::Result<String> {
        read(&self.path())
    }

    pub(crate) fn stamp(&self) -> Option<Stamp> {
        Stamp::of(&self.path())
    }

    /// Restores the broken program, and returns a message that says where the reader's version is.
    pub(crate) fn reset(&self) -> io::Result<String> {
        let mut message = format!("{} is the broken program again.\n", display_path(&self.path()));
        // Bytes are compared, so that a file that is not valid UTF-8 is saved too.
        if let Ok(bytes) = fs::read(self.path())
            && bytes != self.original.as_bytes()
        {
            let backup = self.back_up(&bytes)?;
            message += &format!("Your version is in {}.\n", display_path(&backup));
        }
        fs::write(self.path(), &self.original)?;
        Ok(message)
    }

    /// Saves a version of the reader's file under the first number that is free.
    fn back_up(&self, content: &[u8]) -> io::Result<PathBuf> {
        let folder = readers_folder().join("before-reset");
        fs::create_dir_all(&folder)?;
        let mut number = 1;
        loop {
            let backup = folder.join(format!("{}-{number}.rs", self.module()));
            if create_if_missing(&backup, content)? {
                return Ok(backup);
            }
            number += 1;
        }
    }

    /// Returns the comment at the top of the file, which says what to do.
    pub(crate) fn task(&self) -> String {
        let lines = self.original.lines().map_while(|line| line.strip_prefix("//!"));
        lines.map(str::trim).collect::<Vec<_>>().join("\n")
    }
}

pub(crate) fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("this package is in `tools`")
}

/// Returns the repository, or the copy of a part of it that a test names in `EXERCISES_ROOT`.
pub(crate) fn root() -> PathBuf {
    env::var_os("EXERCISES_ROOT").map_or_else(|| repository().to_owned(), PathBuf::from)
}

/// Returns the folder of the files that the reader edits. Git ignores it.
fn readers_folder() -> PathBuf {
    root().join("my-exercises")
}

/// Adds what is missing in the reader's folder, and keeps everything that the reader wrote there.
pub(crate) fn prepare_readers_folder(exercises: &[Exercise]) -> io::Result<()> {
    let folder = readers_folder();
    fs::create_dir_all(&folder)?;
    create_if_missing(&folder.join("Cargo.toml"), MANIFEST.as_bytes())?;
    for exercise in exercises {
        create_if_missing(&exercise.path(), exercise.original.as_bytes())?;
        declare_module(&folder, "pub", &exercise.module())?;
    }
    Ok(())
}

/// Adds a module to the `lib.rs` in `folder`, unless it is there already. `prefix` has the module's
/// attributes and its visibility.
pub(crate) fn declare_module(folder: &Path, prefix: &str, name: &str) -> io::Result<()> {
    let path = folder.join("lib.rs");
    let mut library = File::options().create(true).append(true).open(&path)?;
    let declared = read(&path)?;
    let declaration = format!("mod {name};");
    if declared.contains(&declaration) {
        return Ok(());
    }
    if !declared.is_empty() && !declared.ends_with('\n') {
        writeln!(library)?;
    }
    writeln!(library, "{prefix} {declaration}")
}

/// Writes a new file, or returns `false` if there is one of that name already.
pub(crate) fn create_if_missing(path: &Path, content: &[u8]) -> io::Result<bool> {
    match File::create_new(path) {
        Ok(mut file) => file.write_all(content).map(|()| true),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
        Err(error) => Err(error),
    }
}

/// Loads the exercises in order.
pub(crate) fn load_all() -> io::Result<Vec<Exercise>> {
    let mut exercises = Vec::new();
    for entry in fs::read_dir(root().join("docs/exercises"))? {
        let entry = entry?;
        if let Some((number, name)) = entry.file_name().to_string_lossy().split_once('-')
            && let Ok(number) = number.parse()
            && entry.path().is_dir()
        {
            exercises.push(Exercise::load(entry.path(), number, name)?);
        }
    }
    if exercises.is_empty() {
        return Err(io::Error::other("there are no exercises"));
    }
    exercises.sort_by_key(|exercise| exercise.number);
    Ok(exercises)
}

/// Finds an exercise by its name, its number or the name of its folder.
pub(crate) fn find<'a>(exercises: &'a [Exercise], name: &str) -> io::Result<&'a Exercise> {
    let is_match = |exercise: &&Exercise| {
        exercise.name == name.replace('_', "-")
            || name.parse() == Ok(exercise.number)
            || exercise.folder.file_name() == Some(name.as_ref())
    };
    let unknown = || io::Error::other(format!("there is no exercise `{name}`; `list` shows all"));
    exercises.iter().find(is_match).ok_or_else(unknown)
}

/// Returns a path as the reader would type it.
pub(crate) fn display_path(path: &Path) -> String {
    let current = env::current_dir().unwrap_or_default();
    path.strip_prefix(current).unwrap_or(path).display().to_string()
}

/// Returns the code below the comment at the top of a file.
pub(crate) fn without_task(source: &str) -> String {
    let lines = source.lines().skip_while(|line| line.starts_with("//!") || line.is_empty());
    lines.collect::<Vec<_>>().join("\n")
}

/// Splits Markdown into paragraphs of one line each. A link becomes its text, followed by its path
/// in the repository.
pub(crate) fn paragraphs(markdown: &str) -> Vec<String> {
    // Links start in an exercise's folder, which is three levels below the repository's root.
    // `[label](../../../path)` becomes `label (path)`.
    let mut text = markdown.to_owned();
    while let Some((before, target)) = text.split_once("](../../../")
        && let Some((before, label)) = before.rsplit_once('[')
    {
        text = format!("{before}{label} ({target}");
    }
    text.split("\n\n").map(|paragraph| paragraph.replace('\n', " ")).collect()
}

/// Reads a file with Unix line endings, and names the file if that fails.
pub(crate) fn read(path: &Path) -> io::Result<String> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(text.replace("\r\n", "\n")),
        Err(error) => Err(io::Error::other(format!("cannot read {}: {error}", display_path(path)))),
    }
}
