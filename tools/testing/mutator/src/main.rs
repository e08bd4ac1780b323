//! Makes small wrong changes to the recipes, and reports those that no test notices.
//!
//! A changed recipe is a *mutant*. A test that fails *kills* it, and otherwise it *survives*. The
//! files in `harmless` say which sources are mutated, and which survivors are not bugs.

mod compile;
mod operators;
mod record;
mod run;

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::SystemTime;
use std::{env, fs};

use anyhow::{Context, Result, bail, ensure};
use serde::{Deserialize, Serialize};

use operators::Change;
use run::{Outcome, Test};

const USAGE: &str = "usage: mutator [--survivors] [--show TEXT] [--record] [RECIPE]...

  --survivors   skips the mutants that an earlier run has killed, and the harmless ones
  --show TEXT   prints the failure of each mutant that has TEXT in its file and name
  --record      records the runs that the book shows, in docs/why";

/// The folder with the mirrors and their results, relative to the workspace.
const CACHE: &str = "target/mutator";

#[derive(Default)]
struct Options {
    survivors: bool,
    show: Option<String>,
    record: bool,
    recipes: Vec<String>,
}

/// What a file in `harmless` says. All paths but `root` and `mirror` are relative to the workspace.
struct Recipe {
    root: PathBuf,
    mirror: PathBuf,
    folder: PathBuf,
    files: Vec<PathBuf>,
    /// The labels of the harmless mutants.
    harmless: Vec<String>,
}

/// What is kept in `results.json`, for the next run and for other tools.
#[derive(Default, Deserialize, Serialize)]
struct Results {
    /// A hash of the mutated files and of their changes.
    sources: u64,
    /// When the newest test program was linked.
    linked: Option<SystemTime>,
    mutants: Vec<Mutant>,
    tests: Vec<Test>,
}

#[derive(Deserialize, Serialize)]
struct Mutant {
    /// Its index in the recipe's list, and the value of `MUTANT` that selects it.
    number: usize,
    file: PathBuf,
    change: Change,
    verdict: Option<Verdict>,
}

#[derive(Clone, PartialEq, Deserialize, Serialize)]
enum Verdict {
    /// It does not compile.
    Rejected,
    /// `stopped` says that the test did not end by itself.
    Killed {
        test: String,
        stopped: bool,
    },
    Survived,
}

fn main() -> Result<ExitCode> {
    let tool = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut options = Options::parse()?;
    if options.recipes.is_empty() {
        for entry in fs::read_dir(tool.join("harmless"))? {
            let file = entry?.file_name().display().to_string();
            let recipe = file.strip_suffix(".txt").filter(|name| !name.starts_with('.'));
            options.recipes.extend(recipe.map(str::to_owned));
        }
        options.recipes.sort();
    }

    let mut problems = 0;
    for name in &options.recipes {
        let recipe = Recipe::read(tool, name)?;
        let results = audit(&recipe, &options)?;
        if options.record {
            record::update(&recipe, name, &results)?;
        } else if options.show.is_none() {
            problems += report(&recipe, &results.mutants);
        }
    }
    if problems > 0 {
        eprintln!(
            "{problems} mutants need attention. tools/testing/mutator/README.md says what to do."
        );
        return Ok(ExitCode::FAILURE);
    }
    Ok(ExitCode::SUCCESS)
}

fn audit(recipe: &Recipe, options: &Options) -> Result<Results> {
    let path = recipe.mirror.join("results.json");
    let earlier = fs::read(&path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok());
    let mut results = prepare(recipe, earlier.unwrap_or_default())?;
    fs::write(&path, serde_json::to_vec(&results)?)?;

    for number in 0..results.mutants.len() {
        let mutant = &results.mutants[number];
        let label = mutant.label();
        let is_wanted = match (&mutant.verdict, &options.show) {
            (Some(Verdict::Rejected), _) => false,
            (_, Some(text)) => label.contains(text),
            (Some(Verdict::Killed { .. }), None) => !options.survivors,
            (_, None) => !options.survivors || !recipe.harmless.contains(&label),
        };
        if is_wanted && !options.record {
            let verdict = judge(recipe, &results, mutant, options.show.is_some())?;
            results.mutants[number].verdict = Some(verdict);
            fs::write(&path, serde_json::to_vec(&results)?)?;
        }
    }
    Ok(results)
}

/// Lists and compiles the mutants, and measures the tests. The mutants keep their earlier verdicts.
fn prepare(recipe: &Recipe, earlier: Results) -> Result<Results> {
    let mut hasher = DefaultHasher::new();
    let mut mutants = Vec::new();
    for file in &recipe.files {
        let source = fs::read_to_string(recipe.root.join(file))?;
        source.hash(&mut hasher);
        for change in operators::changes(&source)? {
            change.replacement.hash(&mut hasher);
            mutants.push(Mutant {
                number: mutants.len(),
                file: file.clone(),
                change,
                verdict: None,
            });
        }
    }
    let sources = hasher.finish();

    for old in earlier.mutants {
        let label = old.label();
        let may_compile_now = old.verdict == Some(Verdict::Rejected) && sources != earlier.sources;
        let mutant = mutants.iter_mut().find(|mutant| mutant.label() == label);
        if !may_compile_now && let Some(mutant) = mutant {
            mutant.verdict = old.verdict;
        }
    }

    let programs = compile::build(recipe, &mut mutants)?;
    let linked = programs.iter().filter_map(|path| path.metadata().ok()?.modified().ok()).max();
    let mut tests = earlier.tests;
    if linked != earlier.linked {
        tests.clear();
        for program in &programs {
            tests.extend(run::measure_tests(program, &recipe.copy())?);
        }
    }
    Ok(Results { sources, linked, mutants, tests })
}

/// Runs the tests that reach a mutant until one of them fails.
fn judge(recipe: &Recipe, results: &Results, mutant: &Mutant, show: bool) -> Result<Verdict> {
    for test in ordered_tests(results, mutant, show) {
        let run = test.run(Some(mutant.number), &recipe.copy())?;
        if run.outcome != Outcome::Passed {
            if show {
                println!("== {}\nMUTANT={} fails {}", mutant.label(), mutant.number, test.name);
                println!("{}", run.output);
            }
            let stopped = run.outcome == Outcome::Stopped;
            return Ok(Verdict::Killed { test: test.name.clone(), stopped });
        }
    }
    if show {
        println!("== {}\nMUTANT={} survives", mutant.label(), mutant.number);
    }
    Ok(Verdict::Survived)
}

/// Returns the tests that reach a mutant, starting with those that are likely to kill it cheaply.
fn ordered_tests<'a>(results: &'a Results, mutant: &Mutant, show: bool) -> Vec<&'a Test> {
    // Only a schedule test prints a trace, and finds a race condition without luck.
    let needs_schedule = show || mutant.change.name.contains(": unlock before");

    let mut tests: Vec<_> =
        results.tests.iter().filter(|test| test.reaches.contains(&mutant.number)).collect();
    tests.sort_by_cached_key(|test| {
        let killed = |stopped| Some(Verdict::Killed { test: test.name.clone(), stopped });
        let is_neighbor = |other: &&Mutant| other.change.body == mutant.change.body;
        let mut neighbors = results.mutants.iter().filter(is_neighbor);

        let is_unsuitable = needs_schedule && !test.name.starts_with("schedules");
        let killed_it = mutant.verdict == killed(false) || mutant.verdict == killed(true);
        let killed_neighbor = neighbors.any(|other| other.verdict == killed(false));
        let may_hang = results.mutants.iter().any(|other| other.verdict == killed(true));
        (is_unsuitable, !killed_it, may_hang, !killed_neighbor, test.usage.cpu + test.usage.blocked)
    });
    tests
}

/// Prints the results for each file, and returns the number of problems.
fn report(recipe: &Recipe, mutants: &[Mutant]) -> usize {
    let mut problems = 0;
    for file in &recipe.files {
        let mut killed = 0;
        let mut harmless = 0;
        let mut unexplained = 0;
        for mutant in mutants.iter().filter(|mutant| mutant.file == *file) {
            let Change { name, line, .. } = &mutant.change;
            match (&mutant.verdict, recipe.harmless.contains(&mutant.label())) {
                (Some(Verdict::Rejected), _) => {}
                (Some(Verdict::Killed { test, .. }), is_listed) => {
                    killed += 1;
                    // This is no error, because a test on real threads may have been lucky.
                    if is_listed {
                        println!("  line {line} is listed as harmless, but fails {test}: {name}");
                    }
                }
                (_, true) => harmless += 1,
                (_, false) => {
                    unexplained += 1;
                    println!("  line {line} survives: {name}");
                }
            }
        }
        let file = file.display();
        println!("{file}: {killed} killed, {harmless} harmless, {unexplained} unexplained");
        problems += unexplained;
    }

    for label in &recipe.harmless {
        if !mutants.iter().any(|mutant| mutant.label() == *label) {
            println!("  listed as harmless, but no longer exists: {label}");
            problems += 1;
        }
    }
    problems
}

impl Options {
    fn parse() -> Result<Self> {
        let mut options = Self::default();
        let mut arguments = env::args().skip(1);
        while let Some(argument) = arguments.next() {
            match argument.as_str() {
                "--survivors" => options.survivors = true,
                "--record" => options.record = true,
                "--show" => options.show = Some(arguments.next().context(USAGE)?),
                _ if argument.starts_with('-') => bail!(USAGE),
                _ => options.recipes.push(argument),
            }
        }
        Ok(options)
    }
}

impl Recipe {
    fn read(tool: &Path, name: &str) -> Result<Self> {
        let path = tool.join(format!("harmless/{name}.txt"));
        let text =
            fs::read_to_string(&path).with_context(|| format!("reading {}", path.display()))?;

        let mut files: Vec<PathBuf> = Vec::new();
        let mut harmless = Vec::new();
        for paragraph in text.split("\n\n") {
            for line in paragraph.lines().filter(|line| !line.starts_with(' ')) {
                if let Some(file) = line.strip_prefix("# ") {
                    files.push(file.into());
                } else {
                    ensure!(paragraph.contains("\n "), "give an indented reason for {line}");
                    let file = files.last().context("start with `# FILE`")?;
                    harmless.push(label(file, line));
                }
            }
        }

        let root = tool.ancestors().nth(3).context("the tool is in the workspace")?.to_owned();
        let first = files.first().context("list at least one file")?;
        let folder = first.iter().take_while(|part| *part != "src").collect();
        Ok(Self { mirror: root.join(CACHE).join(name), root, folder, files, harmless })
    }

    /// Returns the folder of the mutated package.
    fn copy(&self) -> PathBuf {
        self.mirror.join(&self.folder)
    }
}

impl Mutant {
    fn label(&self) -> String {
        label(&self.file, &self.change.name)
    }
}

fn label(file: &Path, name: &str) -> String {
    format!("{} {name}", file.display())
}
