//! Measures recipes: runs a benchmark in rounds and keeps what criterion found.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context as _, bail, ensure};
use serde_json::Value;

use crate::comparisons::{self, CHAPTER, Comparisons, Origin};
use crate::record::{Head, Point, Record, Scenario, is_ours};
use crate::{book, chart, plot};

/// Enough for a median that one bad round cannot move.
const ROUNDS: usize = 5;

pub(crate) fn run(root: &Path, recipes: &[&str]) -> anyhow::Result<()> {
    for recipe in recipes {
        let result = match *recipe {
            "channel-or-lock" => record_comparisons(root, recipe, "recipes"),
            "study" => record_comparisons(root, recipe, "study"),
            _ => measure(root, recipe),
        };
        result.with_context(|| format!("cannot measure {recipe}"))?;
    }
    redraw(root)
}

/// Updates everything that is generated from the records.
pub(crate) fn redraw(root: &Path) -> anyhow::Result<()> {
    for (path, text) in outdated_files(root)? {
        fs::write(root.join(&path), text)?;
        println!("updated {}", path.display());
    }
    Ok(())
}

/// Returns the generated files that no longer match the records, each with its new text.
fn outdated_files(root: &Path) -> anyhow::Result<Vec<(PathBuf, String)>> {
    let chart_path = |name: &str| PathBuf::from(format!("docs/book/charts/{name}.svg"));
    let variants = Comparisons::read(root, "channel-or-lock")?;
    let study = Comparisons::read(root, "study")?;

    let mut files = vec![
        (CHAPTER.into(), comparisons::chapter(root, &variants, &study)?),
        (chart_path("channel-or-lock"), plot::overview(&variants)),
    ];
    for rows in study.sweeps() {
        let name = format!("study/{}-{}", rows[0].group, rows[0].scenario);
        files.push((chart_path(&name), plot::sweep(rows)));
    }
    for path in book::files(&root.join("benches/record"))? {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let Some(recipe) = name.strip_suffix(".jsonl") else { continue };
        if !matches!(recipe, "channel-or-lock" | "study")
            && let Some(record) = Record::read(root, recipe)?
        {
            let is_ours = |name: &str| is_ours(root, recipe, name);
            files.push((chart_path(recipe), chart::svg(recipe, &record, is_ours)));
        }
    }

    files.retain(|(path, text)| fs::read_to_string(root.join(path)).ok().as_ref() != Some(text));
    Ok(files)
}

/// Runs a bench `target` that appends its comparisons to a file, and keeps that as the record `name`.
fn record_comparisons(root: &Path, name: &str, target: &str) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let record = folder.path().join("record");
    let origin = Origin::new(today(root)?, machine());
    fs::write(&record, serde_json::to_string(&origin)? + "\n")?;

    let mut cargo = cargo(root);
    cargo.args(["bench", "--package=benches", "--bench", target, "--", "--quiet", "--noplot"]);
    cargo.env("COOKBOOK_RECORD", &record).env("CRITERION_HOME", folder.path());
    ensure!(cargo.status()?.success(), "its benchmark failed");

    fs::copy(record, Comparisons::path(root, name))?;
    Ok(())
}

/// Where a recipe's benchmark is, and how to run it.
struct Benchmark {
    /// The arguments that select its package and features.
    package: &'static [&'static str],
    target: String,
    source: String,
}

impl Benchmark {
    fn find(root: &Path, recipe: &str) -> anyhow::Result<Self> {
        let module = root.join(format!("benches/benches/{}.rs", recipe.replace('-', "_")));
        if let Ok(source) = fs::read_to_string(module) {
            let package = &["--package=benches", "--features=competitors"];
            return Ok(Self { package, target: "recipes".to_owned(), source });
        }

        let program = root.join(format!("benches/consensus/benches/{recipe}.rs"));
        let Ok(source) = fs::read_to_string(program) else { bail!("it has no benchmark") };
        Ok(Self { package: &["--package=benches-consensus"], target: recipe.to_owned(), source })
    }
}

fn measure(root: &Path, recipe: &str) -> anyhow::Result<()> {
    let benchmark = Benchmark::find(root, recipe)?;
    let source = &benchmark.source;
    let mut points: Vec<Point> = Vec::new();
    for round in 0..ROUNDS {
        eprintln!("{recipe}: round {} of {ROUNDS}", round + 1);
        for new in bench(root, &benchmark, recipe, round)? {
            match points.iter_mut().find(|it| it.id() == new.id()) {
                Some(point) => point.rounds.extend(new.rounds),
                None => points.push(new),
            }
        }
    }
    // As in the benchmark's source, where the form to take comes first.
    let place = |text: &str| source.find(text).unwrap_or(usize::MAX);
    points.sort_by_cached_key(|it| {
        let scenario = place(&format!("/// `{recipe}/{}` by", it.scenario));
        let is_competitor = !is_ours(root, recipe, &it.contender);
        (scenario, it.parameter, is_competitor, place(&format!("\"{}\"", it.contender)))
    });
    let scenarios = scenarios(source, recipe);
    let is_known = |it: &Point| scenarios.iter().any(|scenario| scenario.name == it.scenario);
    points.retain(is_known);
    ensure!(!points.is_empty(), "it does not say what it measures, as those beside it do");
    let versions = versions(root, &benchmark)?;
    let head = Head { date: today(root)?, machine: machine(), versions, scenarios };
    Record { head, points }.save(root, recipe)
}

/// Runs all of it once, in this round's order, and reads the medians.
fn bench(
    root: &Path,
    benchmark: &Benchmark,
    recipe: &str,
    round: usize,
) -> anyhow::Result<Vec<Point>> {
    let results = tempfile::tempdir()?;
    let mut cargo = cargo(root);
    cargo.arg("bench").args(benchmark.package).args(["--bench", &benchmark.target]);
    cargo.args(["--", recipe, "--quiet", "--noplot"]);
    cargo.env("COOKBOOK_ROUND", round.to_string()).env("CRITERION_HOME", results.path());
    ensure!(cargo.status()?.success(), "its benchmark failed");
    let files = book::files(results.path())?.into_iter();
    let found = files.filter(|it| it.ends_with("new/estimates.json")).map(|file| {
        let json = |file| anyhow::Ok(serde_json::from_str::<Value>(&fs::read_to_string(file)?)?);
        let (estimates, id) = (json(file.clone())?, json(file.with_file_name("benchmark.json"))?);
        let median = estimates["median"]["point_estimate"].as_f64().context("it has no median")?;
        let said = |key: &str| id[key].as_str().unwrap_or_default().to_owned();
        let parameter = said("value_str").parse().context("a parameter is a number")?;
        let scenario = said("group_id").split('/').skip(1).collect();
        // Four digits: what lies behind them is noise.
        let rounds = vec![format!("{median:.3e}").parse()?];
        Ok(Point { scenario, parameter, contender: said("function_id"), rounds })
    });
    found.collect()
}

/// What the comments above a benchmark's functions say: `` /// `recipe/scenario` by threads: a sentence. ``
fn scenarios(source: &str, recipe: &str) -> Vec<Scenario> {
    let comments = source.split("\n\n").map(|part| {
        let lines = part.lines().map_while(|line| line.strip_prefix("/// "));
        lines.collect::<Vec<_>>().join(" ")
    });
    let scenario = |comment: String| {
        let rest = comment.strip_prefix(&format!("`{recipe}/"))?;
        let (name, rest) = rest.split_once("` by ")?;
        let (by, about) = rest.split_once(": ")?;
        Some(Scenario { name: name.into(), by: by.into(), about: about.into() })
    };
    comments.filter_map(scenario).collect()
}

fn today(root: &Path) -> anyhow::Result<String> {
    Ok(said(root, "date", &["-u", "+%F"])?.trim().to_owned())
}

fn machine() -> String {
    let cpu = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpu.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    format!("{}, {cores} cores", model.map_or(env::consts::ARCH, |(_, name)| name))
}

/// The compiler, and those dependencies of the benchmark that its source names.
fn versions(root: &Path, benchmark: &Benchmark) -> anyhow::Result<Vec<String>> {
    let rustc = said(root, "rustc", &["--version"])?;
    let mut versions: Vec<_> = rustc.split(" (").take(1).map(str::to_owned).collect();
    let mut tree = cargo(root);
    tree.arg("tree").args(benchmark.package);
    tree.args(["--depth=1", "--edges=normal,dev", "--prefix=none"]);
    let tree = String::from_utf8(tree.output()?.stdout)?;
    for line in tree.lines().skip(1).filter(|line| !line.contains('(')) {
        let is_named =
            |name: &str| benchmark.source.contains(&format!("{}::", name.replace('-', "_")));
        if line.split(' ').next().is_some_and(is_named) {
            versions.push(line.trim().replace(" v", " "));
        }
    }
    Ok(versions)
}

fn said(root: &Path, program: &str, arguments: &[&str]) -> anyhow::Result<String> {
    let output = Command::new(program).args(arguments).current_dir(root).output();
    Ok(String::from_utf8(output.with_context(|| format!("cannot start {program}"))?.stdout)?)
}

fn cargo(root: &Path) -> Command {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(root);
    cargo
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_charts_and_the_chapter_match_the_records() {
        let root = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));

        let outdated: Vec<_> =
            outdated_files(root).unwrap().into_iter().map(|(path, _)| path).collect();

        assert!(outdated.is_empty(), "run `cargo run --release -- redraw` to update {outdated:?}");
    }
}
