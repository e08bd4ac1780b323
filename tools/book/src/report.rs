//! Runs benchmarks, stores their results, and regenerates the charts from them.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;
use std::{env, fs, thread};

use anyhow::{Context as _, bail, ensure};

use crate::comparisons::{Comparisons, Origin, PAGES, RESULTS_PAGE};
use crate::record::{self, is_ours};
use crate::repository::{GROUPS, markdown_files, recipes};
use crate::{chart, item_links, plot, service};

/// The number of separate runs, each a process of its own, that a variant has to win.
const RUNS: usize = 3;

/// All measurements of the package `benches` use these arguments, so that they share one build.
const BENCHES: &[&str] = &["--package=benches", "--features=competitors"];

/// Replaces the records with these names, and then updates the charts.
pub(crate) fn run(root: &Path, names: &[&str]) -> anyhow::Result<()> {
    for name in names {
        let result = match *name {
            "recipes" => record_bench(root, name, RUNS),
            "study" => record_bench(root, name, 1),
            "service" => record_service(root),
            _ => bail!("there is no record `{name}`: name recipes, study or service"),
        };
        result.with_context(|| format!("cannot measure {name}"))?;
    }
    redraw(root)
}

/// Updates everything that is generated from the records or the code.
pub(crate) fn redraw(root: &Path) -> anyhow::Result<()> {
    for (path, text) in outdated_files(root)? {
        fs::write(root.join(&path), text)?;
        println!("updated {}", path.display());
    }
    Ok(())
}

/// Returns the generated files that are out of date, each with its new text.
fn outdated_files(root: &Path) -> anyhow::Result<Vec<(PathBuf, String)>> {
    let chart_path = |name: &str| PathBuf::from(format!("docs/charts/{name}.svg"));
    let comparisons = Comparisons::read(root)?;

    let mut files = vec![(
        chart_path("channel-or-lock"),
        plot::overview(&comparisons.recipes.pairs_by_recipe()),
    )];
    let generated = [PAGES.map(PathBuf::from).to_vec(), recipes(root, &GROUPS)].concat();
    for path in markdown_files(root)? {
        let page = path.strip_prefix(root)?.to_owned();
        let context = || format!("cannot update {}", page.display());
        let text = if generated.contains(&page) {
            comparisons.fill(root, &page).with_context(context)?
        } else {
            fs::read_to_string(&path).with_context(context)?
        };
        let text = item_links::for_github(path.parent().unwrap_or(root), &text);
        files.push((page.clone(), text.with_context(context)?));
    }
    for (name, chart) in service::charts(&comparisons.service.rows) {
        files.push((chart_path(&name), chart));
    }
    // The study measures more than the page shows.
    let results = fs::read_to_string(root.join(RESULTS_PAGE))?;
    for rows in comparisons.sweeps() {
        let name = format!("study/{}-{}", rows[0].group, rows[0].scenario);
        if results.contains(&format!("{name}.svg")) {
            files.push((chart_path(&name), plot::sweep(rows)));
        }
    }
    for workloads in comparisons.recipes.by_recipe() {
        let recipe = workloads[0].recipe();
        let chart = chart::svg(workloads, |contender| is_ours(root, recipe, contender));
        files.push((chart_path(recipe), chart));
    }

    files.retain(|(path, text)| fs::read_to_string(root.join(path)).ok().as_ref() != Some(text));
    Ok(files)
}

/// Runs the bench target `name` several times, and saves its results in the record of that name.
fn record_bench(root: &Path, name: &str, runs: usize) -> anyhow::Result<()> {
    replace_record(root, name, |record| {
        let criterion_home = tempfile::tempdir()?;
        for run in 1..=runs {
            eprintln!("{name}: run {run} of {runs}");
            let mut cargo = cargo(root);
            cargo.arg("bench").args(BENCHES).args(["--bench", name, "--"]);
            // This filter selects everything, and not only the eleven core patterns.
            cargo.args(["/", "--quiet", "--noplot"]);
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
    let origin = Origin::new(date(SystemTime::now()), machine(), versions(root)?);
    fs::write(&record, serde_json::to_string(&origin)? + "\n")?;

    measure(&record)?;

    fs::copy(record, record::path(root, name))?;
    Ok(())
}

fn run_benchmark(mut cargo: Command) -> anyhow::Result<()> {
    let status = cargo.status()?;
    ensure!(status.success(), "its benchmark failed");
    Ok(())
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

/// Returns the versions of the compiler and of the other crates that the benchmarks use.
fn versions(root: &Path) -> anyhow::Result<Vec<String>> {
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
        if !is_ours {
            versions.push(format!("{name} {}", version.trim()));
        }
    }
    versions[1..].sort();
    versions.dedup();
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
    fn the_charts_the_generated_text_and_the_links_to_code_are_up_to_date() {
        let root = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));

        let outdated: Vec<_> =
            outdated_files(root).unwrap().into_iter().map(|(path, _)| path).collect();

        assert!(outdated.is_empty(), "run `cargo run --release -- redraw` to update {outdated:?}");
    }
}
