//! Proves that every judge accepts the correct programs and rejects the others.
//!
//! An exercise's `attempts.diff` lists changes to its `original.rs`. Each starts with the line
//! `=== accept: NAME`, or with `=== reject: NAME` and `because: TEXT`, where the text must occur in
//! the last line of the trace. Then follow hunks as in a unified diff, without line numbers.
//!
//! `EXERCISE=bakery,10` limits the proof to the folders whose names contain one of these words.

use std::num::NonZero;
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{env, thread};

use crate::{ROOT, Sandbox, file_name, folders, read};

struct Attempt {
    folder: String,
    name: String,
    source: String,
    /// A part of the conclusion with which it must fail, or `None` if it must pass.
    rejection: Option<String>,
}

impl Attempt {
    fn parse(folder: &str, text: &str) -> Self {
        let mut hunks = text.split("@@\n");
        let mut header = hunks.next().unwrap().lines();
        let name = header.next().unwrap().to_owned();
        let rejection = header.next().map(|line| line["because: ".len()..].to_owned());
        assert_eq!(name.starts_with("reject: "), rejection.is_some(), "{folder}, {name}");

        let mut source = read(folder, "original.rs");
        for hunk in hunks {
            let old = side(hunk, '+');
            assert_eq!(source.matches(&old).count(), 1, "{folder}, {name}: cannot place\n{old}");
            source = source.replace(&old, &side(hunk, '-'));
        }
        Self { folder: folder.to_owned(), name, source, rejection }
    }

    /// Returns a complaint if the verdict is not the expected one.
    fn judge(&self) -> Option<String> {
        let sandbox = Sandbox::new(&[&self.folder]);
        sandbox.save(&self.folder, &self.source);
        let answer = sandbox.run(&["check", &self.folder]);
        let is_expected = match &self.rejection {
            None => answer.status == Some(0),
            Some(reason) => {
                let conclusion = answer.text.lines().find(|line| line.starts_with("=> "));
                answer.status == Some(1) && conclusion.is_some_and(|line| line.contains(reason))
            }
        };
        (!is_expected).then(|| format!("==== {}, {}\n{}", self.folder, self.name, answer.text))
    }
}

/// Returns the text of a hunk without the lines that start with `left_out`.
fn side(hunk: &str, left_out: char) -> String {
    let lines = hunk.lines().filter(|line| !line.starts_with(left_out));
    lines.flat_map(|line| [line.get(1..).unwrap_or_default(), "\n"]).collect()
}

#[test]
fn broken_programs_and_shortcuts_fail_and_solutions_pass() {
    let filter = env::var("EXERCISE").unwrap_or_default();
    let mut attempts = Vec::new();
    for folder in
        folders().iter().filter(|folder| filter.split(',').any(|word| folder.contains(word)))
    {
        let diff = read(folder, "attempts.diff");
        assert!(diff.starts_with("=== reject: the original\n"), "{folder}");
        attempts.extend(diff.split("=== ").skip(1).map(|text| Attempt::parse(folder, text)));
        attempts.push(Attempt {
            folder: folder.clone(),
            name: "solution.rs".to_owned(),
            source: read(folder, "solution.rs"),
            rejection: None,
        });
    }
    let count = attempts.len();
    assert!(count > 0, "no folder's name contains `{filter}`");

    let queue = Mutex::new(attempts);
    let next = || queue.lock().unwrap().pop();
    let wrong = AtomicUsize::new(0);
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(|| {
                while let Some(attempt) = next() {
                    if let Some(complaint) = attempt.judge() {
                        println!("{complaint}");
                        wrong.fetch_add(1, Ordering::SeqCst);
                    }
                }
            });
        }
    });
    let wrong = wrong.into_inner();
    assert!(wrong == 0, "{wrong} of {count} verdicts are wrong");
    println!("{count} verdicts are right");
}

/// This fails for a reader who has solved exercises. It keeps solutions from being committed.
#[test]
fn the_files_to_edit_are_the_broken_programs() {
    for folder in folders() {
        assert!(read(&folder, &file_name(&folder)) == read(&folder, "original.rs"), "{folder}");
    }
}

#[test]
fn every_exercise_is_explained_and_listed() {
    let chapter = read("../book/src", "exercises.md");
    let sources = read(".", "sources.rs");
    for (number, folder) in (1..).zip(folders()) {
        let name = folder.strip_prefix(&format!("{number:02}-")).expect("the numbers have no gaps");
        assert!(chapter.contains(&format!("\n### {name}\n")), "the chapter lacks {name}");
        assert!(sources.contains(&format!("\"{folder}\"")), "sources.rs lacks {name}");

        let about = read(&folder, "about.md");
        let headings: Vec<_> = about.lines().filter(|line| line.starts_with("## ")).collect();
        assert_eq!(headings, ["## Hint 1", "## Hint 2", "## Explanation"], "{folder}");
        for link in about.split("](").skip(1) {
            let target = link.split(')').next().unwrap();
            assert!(Path::new(ROOT).join(&folder).join(target).is_file(), "{folder}: {target}");
        }
    }
}
