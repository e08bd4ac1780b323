//! Records how the mutants that are listed in `docs/why` fail. The book shows these runs.
//!
//! Nothing that is recorded has a line number, because the next edit of the recipe would change it.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};

use crate::operators::{self, Change};
use crate::run::{DIAGRAM, Outcome};
use crate::{Mutant, Recipe, Results, label, ordered_tests};

const HEADER: &str = "# The lines that the book explains. See tools/testing/mutator/README.md.\n\n";

#[derive(Deserialize, Serialize)]
struct Marks {
    mark: Vec<Mark>,
}

/// The first four fields are written by hand, and the others are recorded.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
struct Mark {
    file: PathBuf,
    mutant: String,
    guarantee: String,
    cause: String,
    /// The test that fails. Before the first recording, this can be any part of its name.
    test: String,
    /// The changed lines, without their common indentation.
    before: String,
    after: String,
    /// A test that only fails an assertion has no run that is worth showing.
    run: Option<Run>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
enum Run {
    /// The steps of a failing schedule, in the format of interleave's stored traces.
    Trace(String),
    /// simnet's message diagram, as HTML.
    Diagram(String),
}

/// Records all marks of a recipe again.
pub(crate) fn update(recipe: &Recipe, name: &str, results: &Results) -> Result<()> {
    let path = recipe.root.join(format!("docs/why/{name}.toml"));
    let text = fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;
    let mut marks: Marks = toml::from_str(&text)?;
    for mark in &mut marks.mark {
        let label = label(&mark.file, &mark.mutant);
        let mutant = results.mutants.iter().find(|mutant| mutant.label() == label);
        let mutant = mutant.with_context(|| format!("there is no mutant {label}"))?;

        let source = fs::read_to_string(recipe.root.join(&mark.file))?;
        mark.record_change(&source, &mutant.change).context(label.clone())?;
        mark.record_run(recipe, results, mutant).context(label)?;
    }
    Ok(fs::write(path, HEADER.to_owned() + &toml::to_string_pretty(&marks)?)?)
}

impl Mark {
    fn record_change(&mut self, source: &str, change: &Change) -> Result<()> {
        let Change { body, replaced, replacement, .. } = change;
        let start = source[..replaced.start].rfind('\n').map_or(0, |index| index + 1);
        let end = replaced.end + source[replaced.end..].find('\n').unwrap_or(0);
        let mut before = &source[start..end];
        let indent = &before[..before.len() - before.trim_start().len()];

        let after = if let Some((unlock, lock)) = inserted_statements(change) {
            before = before.lines().next().unwrap_or_default();
            format!("{unlock}\n{lock}\n{before}")
        } else {
            [&source[start..replaced.start], replacement.trim_end(), &source[replaced.end..end]]
                .concat()
        };
        ensure!(
            !source[body.start..start].contains(before.trim()),
            "the book could not tell this line from an earlier one in its function"
        );

        let dedent = |text: &str| {
            let lines = text.lines().map(|line| line.strip_prefix(indent).unwrap_or(line));
            lines.collect::<Vec<_>>().join("\n")
        };
        self.before = dedent(before);
        self.after = dedent(&after);
        Ok(())
    }

    fn record_run(&mut self, recipe: &Recipe, results: &Results, mutant: &Mutant) -> Result<()> {
        let diagram = recipe.copy().join(DIAGRAM);
        for test in ordered_tests(results, mutant, true) {
            // The tests of the common mistakes are about code that is wrong already.
            if !test.name.contains(&self.test) || test.name.contains("wrong_on_purpose::") {
                continue;
            }
            fs::write(&diagram, "")?;
            let run = test.run(Some(mutant.number), &recipe.copy())?;
            if run.outcome != Outcome::Failed {
                continue;
            }
            let html = fs::read_to_string(&diagram)?;
            self.run = if html.is_empty() {
                let steps = trace(&run.output);
                steps.map(|steps| Run::Trace(without_line_numbers(recipe, &mutant.change, steps)))
            } else {
                Some(Run::Diagram(html))
            };
            self.test.clone_from(&test.name);
            return Ok(());
        }
        bail!("no test with `{}` in its name fails, other than by hanging", self.test)
    }
}

/// Returns the two statements that `unlock before` puts on the line of a third.
fn inserted_statements(change: &Change) -> Option<(&str, &str)> {
    let mut statements = change.replacement.split_inclusive(';').map(str::trim);
    let both = statements.next().zip(statements.next());
    both.filter(|_| change.name.contains(": unlock before"))
}

/// Returns the paragraph after `schedule 3 fails, with 1 preemption`.
fn trace(output: &str) -> Option<&str> {
    output.split_once(" fails, with ")?.1.split("\n\n").nth(1)
}

/// Replaces the margin of each step, such as `lock.rs:17`, with the name of the function.
fn without_line_numbers(recipe: &Recipe, change: &Change, trace: &str) -> String {
    let (steps, failure) = trace.rsplit_once('\n').unwrap_or_default();
    let margins = steps.lines().filter_map(|step| step.split(' ').next());
    let width = margins.map(str::len).max().unwrap_or(0);

    let mut rows = Vec::new();
    for step in steps.lines() {
        let (margin, text) = step.split_at(width);
        let function = function_at(&recipe.root.join(&recipe.folder), margin.trim());
        rows.push((function.unwrap_or_default(), text));
    }
    let width = rows.iter().map(|(function, _)| function.len()).max().unwrap_or(0);
    let mut text = String::new();
    for (function, step) in rows {
        text += &format!("{function:width$}{}\n", split_unlock(change, step));
    }
    text + failure
}

/// Keeps only the statements that run in a step, of the three that `unlock before` puts on a line.
fn split_unlock(change: &Change, step: &str) -> String {
    let Some((unlock, lock)) = inserted_statements(change) else { return step.to_owned() };
    match step.split_once(&format!("{unlock} {lock}")) {
        Some((thread, rest)) if rest.ends_with("// starts: drop") => format!("{thread}{unlock}"),
        Some((thread, rest)) if rest.contains("// continues") => {
            format!("{thread}{lock}{}", rest.trim_end_matches("  // continues: lock"))
        }
        Some((thread, rest)) if rest.ends_with("be woken") || rest.ends_with("wakes up") => {
            format!("{thread}{}", rest.trim_start())
        }
        _ => step.to_owned(),
    }
}

/// Returns the function around a place such as `lock.rs:17`, with the type of its `impl` block.
fn function_at(package: &Path, place: &str) -> Option<String> {
    let (file, number) = place.split_once(':')?;
    let read = |folder| fs::read_to_string(package.join(folder).join(file)).ok();
    let source = ["src", "tests/schedules"].into_iter().find_map(read)?;
    operators::function_at(&source, number.parse().ok()?)
}
