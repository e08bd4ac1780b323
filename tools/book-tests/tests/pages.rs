//! Checks that the Markdown pages agree with the recipes and examples that exist.
//!
//! Every folder in `patterns`, `consensus` and `election` is a recipe, and its README is its page.

use std::fs;
use std::path::{Path, PathBuf};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const GROUPS: [&str; 3] = ["patterns", "consensus", "election"];

fn read(file: impl AsRef<Path>) -> String {
    fs::read_to_string(Path::new(ROOT).join(file)).unwrap()
}

/// Returns the entries of some folders. All paths are relative to the repository's root.
fn entries(folders: &[&str]) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for folder in folders {
        for entry in fs::read_dir(Path::new(ROOT).join(folder)).unwrap() {
            // The paths are searched for in links, so they need a slash on Windows too.
            let name = entry.unwrap().file_name();
            paths.push(PathBuf::from(format!("{folder}/{}", name.display())));
        }
    }
    paths
}

fn is_file(path: &Path) -> bool {
    Path::new(ROOT).join(path).is_file()
}

#[test]
fn every_recipe_is_in_every_list_of_recipes() {
    let lists = ["README.md", "docs/choose.md", "docs/skill/concurrency-cookbook/SKILL.md"];
    for recipe in entries(&GROUPS) {
        let page = format!("{}/README.md", recipe.display());
        for list in lists {
            assert!(read(list).contains(&page), "{list} does not link to {page}");
        }

        let table_row = format!("]({page}) | ");
        assert!(
            read("README.md").contains(&table_row),
            "no table in README.md has a row for {page}"
        );
    }
}

#[test]
fn every_recipe_shows_a_picture() {
    // These need a real database or disk, so they cannot run on a paused clock.
    let exceptions = ["lease", "wal"];
    for recipe in entries(&GROUPS) {
        let is_exception = exceptions.iter().any(|name| recipe.ends_with(name));
        let has_picture = read(recipe.join("README.md")).contains("/pictures/");
        assert!(has_picture || is_exception, "{} has no picture", recipe.display());
    }
}

/// For each `cargo run -p PACKAGE --example NAME` on a page, the example must exist, and the command
/// must enable features if the example requires any. Nothing is run.
#[test]
fn every_command_that_runs_an_example_works_as_written() {
    let mut packages = entries(&GROUPS);
    packages.extend(entries(&["examples", "tools"]));
    let mut pages = entries(&["docs"]);
    pages.extend(packages.iter().map(|package| package.join("README.md")));
    pages.retain(|page| is_file(page) && page.extension().is_some_and(|end| end == "md"));

    let mut checked = 0;
    for page in pages {
        for rest in read(&page).split("cargo run ").skip(1) {
            let command = rest.split(['`', '\n']).next().unwrap();
            let Some(name) = option_value(command, "-p ") else { continue };
            let Some(example) = option_value(command, "--example ") else { continue };
            let context = format!("`cargo run {command}` in {}", page.display());

            // The package in the folder `interleave` is called `interleave-checker`.
            let folder = name.trim_end_matches("-checker");
            let package = packages.iter().find(|package| package.ends_with(folder));
            let package = package.unwrap_or_else(|| panic!("no such package: {context}"));
            let source = package.join(format!("examples/{example}.rs"));
            assert!(is_file(&source), "no such example: {context}");

            let requirement = format!("name = \"{example}\"\nrequired-features");
            let needs_features = read(package.join("Cargo.toml")).contains(&requirement);
            let has_features = command.contains("-F ") || command.contains("features");
            assert!(has_features || !needs_features, "a feature is missing: {context}");
            checked += 1;
        }
    }
    assert!(checked > 50, "only {checked} commands were found");
}

/// Returns the word that follows `option` in a command.
fn option_value<'a>(command: &'a str, option: &str) -> Option<&'a str> {
    let (_, rest) = command.split_once(option)?;
    rest.split(' ').next()
}
