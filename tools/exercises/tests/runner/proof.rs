//! Proves that every judge accepts the correct programs and rejects the others.
//!
//! An exercise's `attempts.diff` lists changes to its broken program. Each starts with the line
//! `=== accept: NAME`, or with `=== reject: NAME` and `because: TEXT`, where the text must occur in
//! the last line of the trace, or in the first of a compile error. Then follow hunks as in a unified
//! diff, without line numbers.
//!
//! `EXERCISE=bakery,10` limits the proof to the folders whose names contain one of these words.

use std::num::NonZero;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{env, thread};

use crate::{ROOT, Sandbox, folders, original, read};

/// The exit status of `check` for a program that passes.
const PASSED: Option<i32> = Some(0);

/// The exit status of `check` for a program that fails.
const FAILED: Option<i32> = Some(1);

#[test]
fn broken_programs_fail_and_solutions_pass() {
    check_all(Attempt::is_shown_to_the_reader);
}

#[test]
#[ignore = "takes minutes, and is run by .ci/nightly mutants"]
fn shortcuts_fail_and_other_correct_answers_pass() {
    check_all(|attempt| !attempt.is_shown_to_the_reader());
}

/// Checks the selected attempts, of all exercises or of those that `EXERCISE` names.
fn check_all(is_selected: fn(&Attempt) -> bool) {
    let filter = env::var("EXERCISE").unwrap_or_default();
    let mut attempts = Vec::new();
    for folder in folders() {
        if filter.split(',').any(|word| folder.contains(word)) {
            attempts.extend(Attempt::load_all(&folder));
        }
    }
    attempts.retain(is_selected);
    let count = attempts.len();
    assert!(count > 0, "no folder's name contains `{filter}`");

    let wrong = count_wrong_verdicts(attempts);
    assert!(wrong == 0, "{wrong} of {count} verdicts are wrong");
    println!("{count} verdicts are right");
}

#[test]
fn every_exercise_is_explained_and_listed() {
    let chapter = read("..", "exercises.md");
    let sources = read(env!("CARGO_MANIFEST_DIR"), "sources.rs");
    for (number, folder) in (1..).zip(folders()) {
        let name = folder.strip_prefix(&format!("{number:02}-")).expect("the numbers have no gaps");
        assert!(chapter.contains(&format!("\n### {name}\n")), "the chapter lacks {name}");
        assert!(sources.contains(&format!("/{folder}\"")), "sources.rs lacks {name}");

        let about = read(&folder, "about.md");
        let headings: Vec<_> = about.lines().filter(|line| line.starts_with("## ")).collect();
        assert_eq!(headings, ["## Hint 1", "## Hint 2", "## Explanation"], "{folder}");
        for link in about.split("](").skip(1) {
            let target = link.split([')', '#']).next().unwrap();
            assert!(Path::new(ROOT).join(&folder).join(target).is_file(), "{folder}: {target}");
        }
    }
}

/// Checks the attempts on all cores, and prints each verdict that is not the expected one.
fn count_wrong_verdicts(attempts: Vec<Attempt>) -> usize {
    let queue = Mutex::new(attempts);
    // The closure releases the lock when it returns. `while let` would hold it during the check.
    let next_attempt = || queue.lock().unwrap().pop();
    let wrong = AtomicUsize::new(0);
    let workers = thread::available_parallelism().map_or(1, NonZero::get);

    thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                while let Some(attempt) = next_attempt() {
                    if let Err(report) = attempt.check() {
                        println!("{report}");
                        wrong.fetch_add(1, Ordering::SeqCst);
                    }
                }
            });
        }
    });
    wrong.into_inner()
}

/// A program that a reader might write, and the verdict that it must get.
struct Attempt {
    folder: String,
    name: String,
    source: String,
    /// A part of the conclusion with which it must fail, or `None` if it must pass.
    rejection: Option<String>,
}

impl Attempt {
    /// Returns the attempts in an exercise's `attempts.diff`, followed by its solution.
    fn load_all(folder: &str) -> Vec<Self> {
        let diff = read(folder, "attempts.diff");
        assert!(diff.starts_with("=== reject: the original\n"), "{folder}");

        let entries = diff.split("=== ").skip(1);
        let mut attempts: Vec<_> = entries.map(|entry| Self::parse(folder, entry)).collect();
        attempts.push(Self {
            folder: folder.to_owned(),
            name: "solution.rs".to_owned(),
            source: read(folder, "solution.rs"),
            rejection: None,
        });
        attempts
    }

    /// Returns whether this is the broken program or `solution.rs`.
    fn is_shown_to_the_reader(&self) -> bool {
        self.name == "reject: the original" || self.name == "solution.rs"
    }

    /// Parses one entry of `attempts.diff`, and applies its hunks to the broken program.
    fn parse(folder: &str, text: &str) -> Self {
        let mut hunks = text.split("@@\n");
        let mut header = hunks.next().unwrap().lines();
        let name = header.next().unwrap().to_owned();
        let rejection = header.next().map(|line| line["because: ".len()..].to_owned());
        assert_eq!(name.starts_with("reject: "), rejection.is_some(), "{folder}, {name}");

        let source = patch(original(folder), hunks);
        Self { folder: folder.to_owned(), name, source, rejection }
    }

    /// Runs the judge. If its verdict is not the expected one, the error holds its output.
    fn check(&self) -> Result<(), String> {
        let sandbox = Sandbox::new(&[&self.folder]);
        sandbox.save(&self.folder, &self.source);
        let outcome = sandbox.run(&["check", &self.folder]);
        let is_expected = match &self.rejection {
            None => outcome.status == PASSED,
            Some(reason) => {
                let is_conclusion =
                    |line: &&str| line.starts_with("=> ") || line.starts_with("error: ");
                let conclusion = outcome.text.lines().find(is_conclusion);
                outcome.status == FAILED && conclusion.is_some_and(|line| line.contains(reason))
            }
        };
        if is_expected {
            Ok(())
        } else {
            Err(format!("==== {}, {}\n{}", self.folder, self.name, outcome.text))
        }
    }
}

/// Applies hunks, each of which must fit in exactly one place.
pub(crate) fn patch<'a>(mut source: String, hunks: impl Iterator<Item = &'a str>) -> String {
    for hunk in hunks {
        let old = lines_without(hunk, '+');
        assert_eq!(source.matches(&old).count(), 1, "cannot place this hunk:\n{hunk}");
        source = source.replace(&old, &lines_without(hunk, '-'));
    }
    source
}

/// Returns one side of a hunk: the old code if `marker` is `+`, and the new code if it is `-`.
fn lines_without(hunk: &str, marker: char) -> String {
    let mut code = String::new();
    for line in hunk.lines().filter(|line| !line.starts_with(marker)) {
        // The first column of a diff is not part of the code.
        code += line.get(1..).unwrap_or_default();
        code += "\n";
    }
    code
}
