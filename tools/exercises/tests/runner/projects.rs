//! Tests that the projects keep up with their recipes, and that a hang gets a verdict.
//!
//! The runner itself refuses a project whose stages list a test that does not exist.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::proof::patch;
use crate::{Outcome, Sandbox};

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// Lists a folder without hidden files, such as the `.DS_Store` of macOS.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(Result::unwrap);
    let visible = entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
    visible.map(|entry| entry.path()).collect()
}

fn projects() -> Vec<PathBuf> {
    let entries = entries(&Path::new(REPOSITORY).join("docs/projects"));
    entries.into_iter().filter(|entry| entry.is_dir()).collect()
}

/// Returns the recipe's file that the reader replaces in a project.
fn source(project: &Path) -> PathBuf {
    let text = fs::read_to_string(project.join("project.md")).unwrap();
    let (_, rest) = text.split_once("<!-- source: ").unwrap();
    Path::new(REPOSITORY).join(rest.split_once(" -->").unwrap().0)
}

/// Returns a command that checks `file` once. It writes the starting file if there is none.
fn check(project: &Path, file: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_exercises"));
    command.arg("build").arg(project.file_name().unwrap()).args(["--check", "--file"]).arg(file);
    command.env("EXERCISES_TIMEOUT", "300"); // The machine may be busy.
    command
}

#[test]
fn the_starting_file_fails_the_first_stage_and_the_recipe_passes_all() {
    for project in projects() {
        let folder = TempDir::new().unwrap();
        let file = folder.path().join("mine.rs");
        let Outcome { status, text } = Outcome::of(check(&project, &file).arg("--hint=2"));
        assert_eq!(status, Some(1), "{text}");
        assert!(text.contains("not yet implemented") && text.contains("Hint 2 of 2"), "{text}");
        assert!(text.contains("Stage 1 of") && !text.contains("Stage 2 of"), "{text}");

        fs::copy(source(&project), &file).unwrap();
        let Outcome { status, text } = Outcome::of(&mut check(&project, &file));
        assert_eq!(status, Some(0), "{text}");
        assert!(text.contains("Solved") && !text.contains(" fails"), "{text}");
    }
}

#[test]
fn every_stage_has_two_hints_and_only_the_last_may_be_optional() {
    for project in projects() {
        let text = fs::read_to_string(project.join("project.md")).unwrap();
        for stage in text.split("\n## ").skip(1) {
            assert_eq!(stage.matches("\n### Hint").count(), 2, "{stage}");
            assert!(!stage.starts_with("Optional") || text.ends_with(stage), "{stage}");
        }
    }
}

/// Lets the runner write a project's files into `my-projects`, without compiling its tests.
fn start(sandbox: &Sandbox, project: &Path) {
    let mut command = sandbox.command(&["build", "--check"]);
    command.arg(project.file_name().unwrap());
    // Without this file, the runner stops as soon as it looks for its libraries.
    let outcome = Outcome::of(command.env("EXERCISES_CARGO_MESSAGES", "no-such-file"));
    assert!(outcome.text.contains("cannot read no-such-file"), "{outcome:?}");
}

#[test]
fn cargo_can_check_the_starting_files() {
    let sandbox = Sandbox::new(&["01-counter"]);
    let folder = sandbox.0.path().join("my-projects");
    for project in projects() {
        start(&sandbox, &project);
        // A starting file may use the other files of its recipe.
        for file in entries(source(&project).parent().unwrap()) {
            let copy = sandbox.0.path().join(file.strip_prefix(REPOSITORY).unwrap());
            if file.is_file() {
                fs::create_dir_all(copy.parent().unwrap()).unwrap();
                fs::copy(file, copy).unwrap();
            }
        }
    }
    fs::copy(Path::new(REPOSITORY).join("Cargo.lock"), folder.join("Cargo.lock")).unwrap();

    let mut cargo = Command::new(env!("CARGO"));
    cargo.arg("--offline"); // The build of this test has downloaded all that is needed.
    cargo.current_dir(&folder).args(["check", "--target-dir"]);
    let Outcome { status, text } = Outcome::of(cargo.arg(env!("CARGO_TARGET_TMPDIR")));
    assert_eq!(status, Some(0), "{text}");
    let library = fs::read_to_string(folder.join("lib.rs")).unwrap();
    for project in projects() {
        let module = project.file_name().unwrap().to_str().unwrap().replace('-', "_");
        assert!(library.contains(&format!("pub mod {module};")), "{library}");
    }
}

#[test]
fn starting_a_project_again_keeps_what_the_reader_wrote() {
    let sandbox = Sandbox::new(&["01-counter"]);
    let project = Path::new(REPOSITORY).join("docs/projects/rate-limiter");
    start(&sandbox, &project);
    for name in ["Cargo.toml", "lib.rs", "rate_limiter.rs"] {
        let file = sandbox.0.path().join("my-projects").join(name);
        let edited = fs::read_to_string(&file).unwrap() + "an edit\n";
        fs::write(&file, &edited).unwrap();
        start(&sandbox, &project);
        assert_eq!(fs::read_to_string(&file).unwrap(), edited);
    }
}

#[test]
fn a_test_that_hangs_is_stopped() {
    let project = Path::new(REPOSITORY).join("docs/projects/semaphore");
    let recipe = fs::read_to_string(source(&project)).unwrap();
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("mine.rs");
    fs::write(&file, recipe.replace("assert!(total > 0", "loop {} assert!(total > 0")).unwrap();

    let outcome = Outcome::of(check(&project, &file).env("EXERCISES_TIMEOUT", "1"));
    assert!(outcome.status == Some(1) && outcome.text.contains("stopped after 1 s"), "{outcome:?}");
}

/// With a real channel or thread-local, a schedule test could hang or reject a correct solution.
#[test]
fn the_checker_replaces_what_it_supports_and_the_reader_is_told_about_the_rest() {
    let project = Path::new(REPOSITORY).join("docs/projects/semaphore");
    let recipe = fs::read_to_string(source(&project)).unwrap();
    let additions = "
        thread_local!(static NUMBER: u32 = 0);
        fn supported() -> &'static std::thread::LocalKey<u32> { &NUMBER }
        fn unsupported(sender: flume::Sender<u32>) { sender.downgrade(); }";
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("mine.rs");
    fs::write(&file, recipe + additions).unwrap();

    let Outcome { status, text } = Outcome::of(&mut check(&project, &file));
    assert_eq!(status, Some(1), "{text}");
    assert!(text.contains("`downgrade`") && text.contains("Please do without"), "{text}");
    assert!(!text.contains("LocalKey"), "{text}");
}

#[test]
#[ignore = "takes a minute, and is run by .ci/nightly mutants"]
fn common_bugs_in_raft_are_shown_in_30_steps_and_a_literal_figure_2_passes() {
    let project = Path::new(REPOSITORY).join("docs/projects/raft");
    let recipe = fs::read_to_string(source(&project)).unwrap();
    let attempts = fs::read_to_string(project.join("attempts.diff")).unwrap();
    let folder = TempDir::new().unwrap();
    let file = folder.path().join("mine.rs");

    for attempt in attempts.split("=== ").skip(1) {
        let mut hunks = attempt.split("@@\n");
        let header = hunks.next().unwrap().trim_end();
        fs::write(&file, patch(recipe.clone(), hunks)).unwrap();
        let Outcome { status, text } = Outcome::of(&mut check(&project, &file));

        let is_expected = match header.split_once("\nbecause: ") {
            Some((_, reason)) => {
                let is_short = text.contains("\n  1. ") && !text.contains("\n 31. ");
                status == Some(1) && text.contains(reason) && is_short
            }
            None => status == Some(0),
        };
        assert!(is_expected, "{header}\n{text}");
    }
}
