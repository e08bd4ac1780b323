//! Parses the command line.
//!
//! It mixes this program's own options with those of `cargo test` and of the test binaries. Only the
//! first are interpreted here. The others are kept as they were typed, so that they can be passed on
//! and repeated in the `replay` command that a failing test prints.
//!
//! clap cannot collect unknown options while it keeps looking for known ones, as
//! `test --lib --budget 5` requires. Declaring all of cargo's options instead would reject each one
//! that cargo adds later.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

pub(crate) const USAGE: &str = "\
Runs your tests under many thread schedules, and shows the schedule that breaks one.

Usage: cargo interleave test [OPTIONS] [FILTER] [-- TEST_OPTIONS]
       cargo interleave replay TEST SCHEDULE [OPTIONS]

  test      Explores each test, and prints what was explored
  replay    Runs one schedule again and shows the test's output, for dbg! or a debugger

  --budget SECONDS      The CPU time for each of a test's two searches. The default is 3
  --seed NUMBER         Selects other random schedules. The default is 0
  --max-delay SECONDS   How long a thread may be held up, so that sleeps and timeouts
                        up to this length can end first. The default is 0.001
  --multi-thread        Gives two workers to tests whose tokio runtime has one thread

The other OPTIONS, FILTER and TEST_OPTIONS are those of `cargo test`. A failing test prints
its `replay` command.

The exit status is not zero if a test fails or is unclear, or if no test was explored
under more than one schedule. A test may write files only under std::env::temp_dir(),
which is empty in each run.

Not covered: races inside Arc, C code or files, orderings weaker than SeqCst, and doctests.";

/// The variable that passes the option `--max-delay` on to the tests.
pub(crate) const MAX_DELAY: &str = "INTERLEAVE_MAX_DELAY";

const DEFAULT_BUDGET: Duration = Duration::from_secs(3);

/// The options of `cargo test` that are followed by a value.
const OPTIONS_WITH_VALUE: &str = "--bench --bin --color --config --example --exclude --features \
    --jobs --manifest-path --message-format --package --profile --target --test -F -Z -j -p";

/// The options of `cargo test` that select targets.
const TARGET_OPTIONS: &str =
    "--all-targets --bench --benches --bin --bins --example --examples --lib --test --tests";

/// The parsed command line.
pub(crate) struct Args {
    pub(crate) mode: Mode,
    /// How long each test is explored.
    pub(crate) budget: Duration,
    pub(crate) seed: usize,
    /// The value of `--max-delay`, in seconds.
    pub(crate) max_delay: Option<String>,
    pub(crate) multi_thread: bool,
    pub(crate) target_dir: Option<String>,
    cargo_options: Vec<CargoOption>,
    /// The filter and the options for the test binaries.
    pub(crate) test_options: Vec<String>,
}

/// An option that is passed on to cargo, such as `--lib` or `--package NAME`.
struct CargoOption {
    name: String,
    value: Option<String>,
}

/// What to do. A `test` is named together with its crate, as in `my_crate::tests::my_test`.
pub(crate) enum Mode {
    Test,
    Replay { test: String, schedule: String },
}

impl Args {
    /// Parses the words that follow `cargo interleave`.
    pub(crate) fn parse(words: &[String]) -> Result<Self> {
        let mut args = Self {
            mode: Mode::Test,
            budget: DEFAULT_BUDGET,
            seed: 0,
            max_delay: None,
            multi_thread: false,
            target_dir: None,
            cargo_options: Vec::new(),
            test_options: Vec::new(),
        };
        let mut positional = Vec::new();
        let mut words = words.iter().map(String::as_str);
        while let Some(word) = words.next() {
            let (name, attached) = split_attached_value(word);
            // An option's value is attached to it, or else it is the next word.
            let mut value = || {
                let value = attached.or_else(|| words.next());
                value.map(str::to_owned).with_context(|| format!("`{name}` needs a value"))
            };
            match name {
                "--" => args.test_options.extend(words.by_ref().map(str::to_owned)),
                "--doc" => bail!("doctests cannot be explored"),
                "--budget" => {
                    args.budget = parse_seconds(name, &value()?)?;
                    ensure!(!args.budget.is_zero(), "the budget must be above zero");
                }
                "--max-delay" => {
                    let seconds = parse_seconds(name, &value()?)?.as_secs_f64();
                    args.max_delay = Some(seconds.to_string());
                }
                "--seed" => {
                    args.seed = value()?.parse().context("`--seed` needs a whole number")?;
                }
                "--multi-thread" => args.multi_thread = true,
                "--target-dir" => args.target_dir = Some(value()?),
                _ if OPTIONS_WITH_VALUE.split(' ').any(|option| option == name) => {
                    let value = Some(value()?);
                    args.cargo_options.push(CargoOption { name: name.to_owned(), value });
                }
                _ if name.starts_with('-') => {
                    args.cargo_options.push(CargoOption { name: word.to_owned(), value: None });
                }
                _ => positional.push(word.to_owned()),
            }
        }
        args.set_mode(&positional)?;
        Ok(args)
    }

    /// Interprets the words that are not options: the name of the mode, and then its arguments.
    fn set_mode(&mut self, positional: &[String]) -> Result<()> {
        match positional {
            [mode, filters @ ..] if mode == "test" => self.test_options.extend_from_slice(filters),
            [mode, test, schedule] if mode == "replay" => {
                self.mode = Mode::Replay { test: test.clone(), schedule: schedule.clone() };
            }
            [mode, ..] if mode == "replay" => {
                bail!("`replay` takes the arguments that a failing test has printed\n\n{USAGE}");
            }
            _ => bail!("expected `test` or `replay`\n\n{USAGE}"),
        }
        Ok(())
    }

    /// Returns whether this option for cargo was given.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.cargo_options.iter().any(|option| option.name == name)
    }

    /// Returns the value of an option for cargo.
    pub(crate) fn value_of(&self, name: &str) -> Option<&str> {
        let option = self.cargo_options.iter().find(|option| option.name == name)?;
        option.value.as_deref()
    }

    /// Returns the options for cargo as the words of a command line.
    pub(crate) fn cargo_words(&self) -> Vec<&str> {
        let mut words = Vec::new();
        for option in &self.cargo_options {
            words.push(option.name.as_str());
            words.extend(option.value.as_deref());
        }
        words
    }

    /// Returns whether an option such as `--lib` says which targets to test.
    pub(crate) fn selects_targets(&self) -> bool {
        TARGET_OPTIONS.split(' ').any(|option| self.has(option))
    }

    /// Returns a shell command that builds the same tests as this one, and does `action` with them.
    pub(crate) fn command_for(&self, action: &[&str]) -> String {
        let mut words = vec!["cargo", "interleave"];
        words.extend(action);
        let options = self.cargo_words().into_iter();
        words.extend(options.filter(|option| *option != "--no-fail-fast"));
        if let Some(seconds) = &self.max_delay {
            words.extend(["--max-delay", seconds]);
        }
        if self.multi_thread {
            words.push("--multi-thread");
        }
        if let Some(directory) = &self.target_dir {
            words.extend(["--target-dir", directory]);
        }
        words.into_iter().map(quote).collect::<Vec<_>>().join(" ")
    }
}

/// Splits `--name=value` into its name and its value. Any other word has no attached value.
fn split_attached_value(word: &str) -> (&str, Option<&str>) {
    match word.split_once('=') {
        Some((name, value)) if name.starts_with("--") => (name, Some(value)),
        _ => (word, None),
    }
}

fn parse_seconds(option: &str, text: &str) -> Result<Duration> {
    let duration = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    duration.with_context(|| format!("`{option}` needs a number of seconds, not `{text}`"))
}

/// Quotes a word for the shell if it needs that.
pub(crate) fn quote(word: &str) -> String {
    let is_safe = |letter: char| letter.is_alphanumeric() || "-_.,:/=@".contains(letter);
    if word.chars().all(is_safe) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}
