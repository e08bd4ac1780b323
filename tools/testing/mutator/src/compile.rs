//! Compiles all mutants of a recipe into one copy of its test programs.
//!
//! The copy is in a mirror of the workspace, in which everything else is a symbolic link. Each
//! function becomes a `match` on the selected mutant. A mutant's arm includes its version of the body
//! from a file of its own, so the compiler's errors say which mutants to leave out.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use crate::{CACHE, Mutant, Recipe, Verdict};

const SWITCH_MANIFEST: &str =
    "[package]\nname = \"mutant-switch\"\nedition = \"2024\"\n[lib]\npath = \"switch.rs\"\n";

/// Returns the test programs, and marks the mutants that do not compile.
pub(crate) fn build(recipe: &Recipe, mutants: &mut [Mutant]) -> Result<Vec<PathBuf>> {
    mirror(recipe, Path::new(""))?;
    write(&recipe.mirror.join("switch/Cargo.toml"), SWITCH_MANIFEST)?;
    write(&recipe.mirror.join("switch/switch.rs"), include_str!("switch.rs"))?;

    loop {
        for file in &recipe.files {
            write_mutants(recipe, file, mutants)?;
        }
        let output = Command::new("cargo")
            .args(["test", "--no-run", "--tests", "--message-format=json", "--target-dir"])
            .arg(recipe.mirror.with_file_name("build"))
            .current_dir(recipe.copy())
            .output()?;

        let mut programs = Vec::new();
        let mut errors = Vec::new();
        for line in String::from_utf8(output.stdout)?.lines() {
            let message: Value = serde_json::from_str(line)?;
            if message["target"]["kind"][0] == "test" {
                programs.extend(message["executable"].as_str().map(PathBuf::from));
            }
            if message["message"]["level"] == "error" {
                errors.extend(message["message"]["rendered"].as_str().map(str::to_owned));
            }
        }
        if output.status.success() {
            return Ok(programs);
        }

        let rejected: Vec<_> = errors.iter().filter_map(|error| culprit(error)).collect();
        if rejected.is_empty() {
            bail!("{}{}", errors.concat(), String::from_utf8_lossy(&output.stderr));
        }
        for number in rejected {
            mutants[number].verdict = Some(Verdict::Rejected);
        }
    }
}

/// Returns the number of the first mutant that a compiler error mentions.
fn culprit(error: &str) -> Option<usize> {
    error.split("src/mutants/").nth(1)?.split('/').next()?.parse().ok()
}

/// Copies the recipe's files below `folder`, apart from the mutated ones, and links to the rest.
fn mirror(recipe: &Recipe, folder: &Path) -> Result<()> {
    fs::create_dir_all(recipe.mirror.join(folder))?;
    for entry in fs::read_dir(recipe.root.join(folder))? {
        let path = folder.join(entry?.file_name());
        let original = recipe.root.join(&path);
        let copy = recipe.mirror.join(&path);
        let is_inside = path.starts_with(&recipe.folder);

        if recipe.files.contains(&path) || path == Path::new("target") {
            continue;
        }
        if original.is_dir() && (is_inside || recipe.folder.starts_with(&path)) {
            mirror(recipe, &path)?;
        } else if path == recipe.folder.join("Cargo.toml") {
            // The version keeps cargo from confusing the copy with the recipe, which others use.
            let manifest = fs::read_to_string(original)?;
            let manifest = manifest
                .replace("version.workspace = true\nedition", "version = \"0.0.0\"\nedition");
            ensure!(manifest.contains("0.0.0"), "{} has no version to replace", path.display());
            let root = "../".repeat(recipe.folder.iter().count());
            let switch = format!("[dependencies.mutant-switch]\npath = \"{root}switch\"\n");
            write(&copy, &(manifest + &switch))?;
        } else if path == Path::new("Cargo.lock") {
            fs::copy(original, copy)?;
        } else if is_inside && path.extension().is_some_and(|extension| extension == "rs") {
            // A mutant is not wrong merely because it has fewer schedules.
            let text = fs::read_to_string(original)?;
            write(&copy, &without_schedule_minimums(&text))?;
        } else {
            link(&original, &copy, &recipe.root.join(CACHE))?;
        }
    }
    Ok(())
}

/// Turns each `assert_explored(schedules, 11..)` into a call that accepts any number.
fn without_schedule_minimums(source: &str) -> String {
    let mut text = String::new();
    for line in source.lines() {
        match line.split_once("assert_explored(") {
            Some((start, rest)) if rest.ends_with("..);") => {
                text += &format!("{start}assert_explored(schedules, ..);\n");
            }
            _ => text += &format!("{line}\n"),
        }
    }
    text
}

/// Creates a link, or checks the one that an earlier run has left in the folder `cache`.
fn link(original: &Path, copy: &Path, cache: &Path) -> Result<()> {
    let Ok(earlier) = fs::read_link(copy) else { return Ok(symlink(original, copy)?) };
    // The paths of the test programs in `results.json` would be out of date too.
    ensure!(
        earlier == original,
        "{} still links to {}, so the checkout or its target folder has moved. Delete {} and rerun.",
        copy.display(),
        earlier.display(),
        cache.display()
    );
    Ok(())
}

/// Writes a file with a switch in each function, and the bodies of its mutants.
fn write_mutants(recipe: &Recipe, file: &Path, mutants: &[Mutant]) -> Result<()> {
    let source = fs::read_to_string(recipe.root.join(file))?;
    let name = file.file_name().context("a source file has a name")?.display();
    let compiles = |mutant: &&Mutant| mutant.verdict != Some(Verdict::Rejected);
    let mutants: Vec<_> =
        mutants.iter().filter(|mutant| mutant.file == file).filter(compiles).collect();

    let mut text = String::new();
    let mut copied = 0;
    for function in mutants.chunk_by(|one, other| one.change.body == other.change.body) {
        let body = function[0].change.body.clone();
        let numbers: Vec<_> = function.iter().map(|mutant| mutant.number).collect();
        text += &source[copied..body.start];
        text += &format!("{{ match ::mutant_switch::select(&{numbers:?}) {{ ");
        for Mutant { number, change, .. } in function {
            let padding = "\n".repeat(source[..body.start].matches('\n').count());
            let before = &source[body.start..change.replaced.start];
            let after = &source[change.replaced.end..body.end];
            let path = format!("mutants/{number}/{name}");
            let mutated = format!("{padding}{before}{}{after}", change.replacement);
            write(&recipe.copy().join("src").join(&path), &mutated)?;
            text += &format!("Some({number}) => include!({path:?}), ");
        }
        text += &format!("_ => {} }} }}", &source[body.clone()]);
        copied = body.end;
    }
    text += &source[copied..];
    write(&recipe.mirror.join(file), &text)
}

/// Leaves a file alone if it is up to date, so that cargo does not compile it again.
fn write(path: &Path, text: &str) -> Result<()> {
    if !fs::read_to_string(path).is_ok_and(|old| old == text) {
        fs::create_dir_all(path.parent().context("a file is in a folder")?)?;
        fs::write(path, text)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::{env, fs, process};

    use super::link;

    #[test]
    fn a_cache_that_has_moved_is_reported_with_the_folder_to_delete() {
        let cache = env::temp_dir().join(format!("mutator-test-{}", process::id()));
        fs::create_dir_all(&cache).unwrap();
        let copy = cache.join("Cargo.toml");

        link(Path::new("/old/Cargo.toml"), &copy, &cache).unwrap();
        link(Path::new("/old/Cargo.toml"), &copy, &cache).unwrap();
        let moved = link(Path::new("/new/Cargo.toml"), &copy, &cache);
        fs::remove_dir_all(&cache).unwrap();

        let message = moved.unwrap_err().to_string();
        assert!(message.contains("/old/Cargo.toml"), "{message}");
        assert!(message.contains(&format!("Delete {} ", cache.display())), "{message}");
    }
}
