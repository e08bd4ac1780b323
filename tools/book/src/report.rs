//! Runs benchmarks in several rounds, stores their results, and regenerates the charts from them.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;
use std::{env, fs, thread};

use anyhow::{Context as _, bail, ensure};
use serde_json::Value;

use crate::comparisons::{Comparisons, Origin, PAGES};
use crate::record::{self, Header, Measurement, Record, Scenario, is_ours};
use crate::{chart, plot, repository, service};

/// With this many rounds, a single outlier cannot move the median far.
const ROUNDS: usize = 5;

/// The number of separate runs, each a process of its own, that a variant has to win.
const RUNS: usize = 3;

/// All measurements of the package `benches` use these arguments, so that they share one build.
const BENCHES: &[&str] = &["--package=benches", "--features=competitors"];

/// Measures each of the recipes, and then updates the charts.
pub(crate) fn run(root: &Path, recipes: &[&str]) -> anyhow::Result<()> {
    for recipe in recipes {
        let result = match *recipe {
            "channel-or-lock" => record_comparisons(root, recipe, "recipes", RUNS),
            "study" => record_comparisons(root, recipe, "study", 1),
            "service" => record_service(root),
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
    let chart_path = |name: &str| PathBuf::from(format!("docs/charts/{name}.svg"));
    let comparisons = Comparisons::read(root)?;

    let mut files =
        vec![(chart_path("channel-or-lock"), plot::overview(&comparisons.variants.rows))];
    for page in PAGES.map(PathBuf::from) {
        let text = comparisons.fill(root, &page);
        let text = text.with_context(|| format!("cannot update {}", page.display()))?;
        files.push((page, text));
    }
    for (name, chart) in service::charts(&comparisons.service.rows) {
        files.push((chart_path(&name), chart));
    }
    for rows in comparisons.sweeps() {
        let name = format!("study/{}-{}", rows[0].group, rows[0].scenario);
        files.push((chart_path(&name), plot::sweep(rows)));
    }
    for path in repository::files(&root.join("benches/record"))? {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let Some(recipe) = name.strip_suffix(".jsonl") else { continue };
        if Comparisons::NAMES.contains(&recipe) {
            continue;
        }
        let Some(record) = Record::read(root, recipe)? else { continue };
        let chart = chart::svg(recipe, &record, |contender| is_ours(root, recipe, contender));
        files.push((chart_path(recipe), chart));
    }

    files.retain(|(path, text)| fs::read_to_string(root.join(path)).ok().as_ref() != Some(text));
    Ok(files)
}

/// Runs the bench `target` several times, and saves all comparisons in the record `name`.
fn record_comparisons(root: &Path, name: &str, target: &str, runs: usize) -> anyhow::Result<()> {
    replace_record(root, name, |record| {
        let criterion_home = tempfile::tempdir()?;
        for run in 1..=runs {
            eprintln!("{name}: run {run} of {runs}");
            let mut cargo = cargo(root);
            cargo.arg("bench").args(BENCHES).args(["--bench", target, "--", "--quiet", "--noplot"]);
            cargo.env("COOKBOOK_RECORD", record).env("CRITERION_HOME", criterion_home.path());
            run_benchmark(cargo)?;
        }
        Ok(())
    })
}

fn record_service(root: &Path) -> anyhow::Result<()> {
    replace_record(root, "service", |record| {
        let mut cargo = cargo(root);
        cargo.args(["run", "--release", "--package=service-study"]);
        cargo.stdout(File::options().append(true).open(record)?);
        run_benchmark(cargo)
    })
}

/// Lets `measure` append to a temporary file, so that a failed run leaves the old record intact.
fn replace_record(
    root: &Path,
    name: &str,
    measure: impl FnOnce(&Path) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let record = folder.path().join("record");
    let origin = Origin::new(date(SystemTime::now()), machine());
    fs::write(&record, serde_json::to_string(&origin)? + "\n")?;

    measure(&record)?;

    fs::copy(record, record::path(root, name))?;
    Ok(())
}

/// Measures a recipe and its competitors, and replaces its record.
fn measure(root: &Path, recipe: &str) -> anyhow::Result<()> {
    let module = root.join(format!("benches/benches/{}.rs", recipe.replace('-', "_")));
    let Ok(source) = fs::read_to_string(module) else { bail!("it has no benchmark") };

    let mut measurements = run_all_rounds(root, recipe)?;

    // Keep only the scenarios that this recipe documents.
    let scenarios = scenarios(&source, recipe);
    measurements.retain(|measurement| {
        scenarios.iter().any(|scenario| scenario.name == measurement.scenario)
    });
    ensure!(
        !measurements.is_empty(),
        "no scenario has a comment of the form that CONTRIBUTING.md describes"
    );

    sort_in_source_order(&mut measurements, root, recipe, &source);

    let versions = versions(root, &source)?;
    let header = Header { date: date(SystemTime::now()), machine: machine(), versions, scenarios };
    Record { header, measurements }.save(root, recipe)
}

/// Sorts by scenario, by parameter, and then by contender, with the recipe's own variants first.
///
/// Scenarios and contenders keep their order in the benchmark's `source`, where the default variant
/// comes first. One that is not found there goes last.
fn sort_in_source_order(measurements: &mut [Measurement], root: &Path, recipe: &str, source: &str) {
    let position = |text: &str| source.find(text).unwrap_or(usize::MAX);
    measurements.sort_by_cached_key(|Measurement { scenario, parameter, contender, .. }| {
        let scenario_position = position(&format!("/// `{recipe}/{scenario}` by"));
        let is_competitor = !is_ours(root, recipe, contender);
        let contender_position = position(&format!("\"{contender}\""));
        (scenario_position, *parameter, is_competitor, contender_position)
    });
}

/// Runs the benchmark [`ROUNDS`] times, and merges the rounds of each contender into one measurement.
fn run_all_rounds(root: &Path, recipe: &str) -> anyhow::Result<Vec<Measurement>> {
    let mut measurements: Vec<Measurement> = Vec::new();
    for round in 0..ROUNDS {
        eprintln!("{recipe}: round {} of {ROUNDS}", round + 1);
        for new in run_round(root, recipe, round)? {
            let earlier = measurements.iter_mut().find(|earlier| {
                earlier.is_comparable_with(&new) && earlier.contender == new.contender
            });
            match earlier {
                Some(earlier) => earlier.rounds.extend(new.rounds),
                None => measurements.push(new),
            }
        }
    }
    Ok(measurements)
}

/// Runs each contender once, in an order that depends on the round.
fn run_round(root: &Path, recipe: &str, round: usize) -> anyhow::Result<Vec<Measurement>> {
    let results = tempfile::tempdir()?;
    let mut cargo = cargo(root);
    cargo.arg("bench").args(BENCHES).args(["--bench", "recipes"]);
    cargo.args(["--", recipe, "--quiet", "--noplot"]);
    cargo.env("COOKBOOK_ROUND", round.to_string()).env("CRITERION_HOME", results.path());
    run_benchmark(cargo)?;

    let mut files = repository::files(results.path())?;
    files.retain(|file| file.ends_with("new/estimates.json"));
    files.iter().map(|file| read_measurement(file)).collect()
}

fn run_benchmark(mut cargo: Command) -> anyhow::Result<()> {
    let status = cargo.status()?;
    ensure!(status.success(), "its benchmark failed");
    Ok(())
}

/// Reads one of criterion's `estimates.json` files, and the `benchmark.json` next to it.
fn read_measurement(estimates_file: &Path) -> anyhow::Result<Measurement> {
    let estimates: Value = serde_json::from_slice(&fs::read(estimates_file)?)?;
    let median = estimates["median"]["point_estimate"].as_f64().context("the median is missing")?;
    // Round to four significant digits, because the rest is noise.
    let median = format!("{median:.3e}").parse()?;

    let id_file = estimates_file.with_file_name("benchmark.json");
    let id: Value = serde_json::from_slice(&fs::read(id_file)?)?;
    let field = |name: &str| id[name].as_str().unwrap_or_default();
    Ok(Measurement {
        // A group is named `recipe/scenario`.
        scenario: field("group_id").split('/').skip(1).collect(),
        parameter: field("value_str").parse().context("a parameter is not a number")?,
        contender: field("function_id").to_owned(),
        rounds: vec![median],
    })
}

/// Parses the doc comments of the form `` `recipe/scenario` by threads: a sentence. ``
fn scenarios(source: &str, recipe: &str) -> Vec<Scenario> {
    let parse = |item: &str| {
        let lines: Vec<_> = item.lines().map_while(|line| line.strip_prefix("/// ")).collect();
        let comment = lines.join(" ");
        let rest = comment.strip_prefix(&format!("`{recipe}/"))?;
        let (name, rest) = rest.split_once("` by ")?;
        let (by, about) = rest.split_once(": ")?;
        Some(Scenario { name: name.into(), by: by.into(), about: about.into() })
    };
    source.split("\n\n").filter_map(parse).collect()
}

/// Returns the date in UTC, such as `2026-12-27`. It uses `httpdate`, which hyper needs anyway.
fn date(time: SystemTime) -> String {
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

    let text = httpdate::fmt_http_date(time);
    let words: Vec<_> = text.split(' ').collect();
    let [_weekday, day, month, year, ..] = words[..] else { unreachable!("{text} is no date") };
    let index = MONTHS.iter().position(|name| *name == month).expect("HTTP has these months");
    format!("{year}-{:02}-{day}", index + 1)
}

/// Describes this machine by its CPU model and its number of cores.
fn machine() -> String {
    let cpu_info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpu_info.lines().find_map(|line| line.strip_prefix("model name")?.split_once(": "));
    let cores = thread::available_parallelism().map_or(1, usize::from);
    format!("{}, {cores} cores", model.map_or(env::consts::ARCH, |(_, name)| name))
}

/// Returns the versions of the compiler and of the other crates that the benchmark's source names.
fn versions(root: &Path, source: &str) -> anyhow::Result<Vec<String>> {
    let rustc = output_of(Command::new("rustc").arg("--version").current_dir(root))?;
    let (rustc, _commit) = rustc.split_once(" (").unwrap_or((&rustc, ""));
    let mut versions = vec![rustc.to_owned()];

    let mut tree = cargo(root);
    tree.arg("tree").args(BENCHES);
    tree.args(["--depth=1", "--edges=normal,dev", "--prefix=none"]);
    for line in output_of(&mut tree)?.lines() {
        let Some((name, version)) = line.split_once(" v") else { continue };
        // The version of a package in this workspace is followed by its path in parentheses.
        let is_ours = version.contains('(');
        let is_used = source.contains(&format!("{}::", name.replace('-', "_")));
        if is_used && !is_ours {
            versions.push(format!("{name} {}", version.trim()));
        }
    }
    Ok(versions)
}

/// Runs a command, and returns its trimmed standard output.
///
/// The exit status is ignored. The output only fills in a record's header, and an incomplete header
/// is better than losing minutes of measurements.
fn output_of(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("cannot start {command:?}"))?;
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

fn cargo(root: &Path) -> Command {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(root);
    cargo
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_date_is_written_as_year_month_and_day() {
        assert_eq!(date(SystemTime::UNIX_EPOCH + Duration::from_hours(33 * 24)), "1970-02-03");
    }

    #[test]
    fn the_charts_and_the_pages_match_the_records() {
        let root = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));

        let outdated: Vec<_> =
            outdated_files(root).unwrap().into_iter().map(|(path, _)| path).collect();

        assert!(outdated.is_empty(), "run `cargo run --release -- redraw` to update {outdated:?}");
    }
}
