//! `cargo interleave` runs existing tests under many thread schedules.
//!
//! It builds the checker ([`checker`]) and starts `cargo test`, which calls this program back in
//! two roles: in place of rustc, to substitute the checker for `std` ([`wrapper`]), and to run each
//! test binary ([`harness`]). Selecting packages, targets and features is therefore left to cargo.

mod args;
mod checker;
mod harness;
mod mirror;
mod report;
mod tokio;
mod watchdog;
mod wrapper;

use std::path::{Path, PathBuf};
use std::process::{self, Command, ExitCode, Stdio};
use std::{env, fs};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};

use args::{Args, Mode, USAGE};
use checker::Checker;
use report::{Coverage, SCOPE};

/// The first argument when cargo calls this program to run a test binary.
const RUN_TESTS: &str = "run-tests";

/// The variable that passes the user's arguments on to the harness, as a JSON array.
const ARGS: &str = "INTERLEAVE_ARGS";

/// The variable that names the file to which the harness appends a byte for each test binary: the
/// exit status of `replay`, or its [`Coverage`]. If the harness exited with those, cargo would stop
/// or print advice that does not apply.
const STATUS: &str = "INTERLEAVE_STATUS";

/// The variable that names `target/interleave`, where the harness puts long traces and temporary files.
const SCRATCH: &str = "INTERLEAVE_SCRATCH";

/// The exit status of `cargo test` when a test fails.
const FAILED: u8 = 101;

fn main() -> ExitCode {
    let args: Vec<String> = env::args().skip(1).collect();
    let result = match args.split_first() {
        Some((first, rest)) if first == "interleave" => subcommand(rest),
        Some((first, rest)) if first == RUN_TESTS => harness::run(rest),
        Some((rustc, rest)) if env::var_os(checker::DIRECTORY).is_some() => {
            wrapper::compile(rustc, rest)
        }
        _ => subcommand(&args),
    };
    result.unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::FAILURE
    })
}

/// Handles the command line that the user has typed.
fn subcommand(words: &[String]) -> Result<ExitCode> {
    if !cfg!(target_os = "linux") {
        bail!("`cargo interleave` runs only on Linux, so use it in WSL or in a container");
    }

    let has_flag = |names: &[&str]| words.iter().any(|word| names.contains(&word.as_str()));
    if words.is_empty() || words[0] == "help" || has_flag(&["--help", "-h"]) {
        println!("{USAGE}");
        return Ok(ExitCode::SUCCESS);
    }
    if has_flag(&["--version", "-V"]) {
        println!("cargo-interleave {}", env!("CARGO_PKG_VERSION"));
        return Ok(ExitCode::SUCCESS);
    }
    run_cargo_test(words)
}

/// Runs `cargo test`, configured to call this program back for each crate and each test binary.
fn run_cargo_test(words: &[String]) -> Result<ExitCode> {
    let args = Args::parse(words)?;
    let target = match args.value_of("--target") {
        Some(target) => target.to_owned(),
        None => output(tool("RUSTC", "rustc").args(["--print", "host-tuple"]))?,
    };
    ensure!(
        target.contains("-linux-gnu"),
        "`cargo interleave` needs a target with Linux and glibc, such as \
         x86_64-unknown-linux-gnu, and cannot test {target}"
    );
    let scratch = scratch_directory(&args)?;
    let program = env::current_exe()?;

    let mut cargo = tool("CARGO", "cargo");
    cargo.arg("test").args(args.cargo_words());
    use_as_test_runner(&mut cargo, &program, &scratch, &target, words);
    if args.multi_thread {
        cargo.env(tokio::MULTI_THREAD, "1");
    }
    if let Some(seconds) = &args.max_delay {
        cargo.env(args::MAX_DELAY, seconds);
    }
    if !args.selects_targets() {
        cargo.arg("--tests"); // Doctests are compiled by rustdoc, which has no wrapper.
    }

    Checker::build(&scratch, &target, &args)?.export(&mut cargo);
    use_as_rustc_wrapper(&mut cargo, &program, &scratch, &target);
    if matches!(args.mode, Mode::Replay { .. }) && !args.has("--quiet") && !args.has("-q") {
        cargo.arg("--quiet");
    }

    let status = cargo.status().context("cannot run cargo")?;
    final_exit_code(&args, status, &status_file(&scratch))
}

/// Makes `cargo` run every test binary through `program`, which then follows the command `words`.
fn use_as_test_runner(
    cargo: &mut Command,
    program: &Path,
    scratch: &Path,
    target: &str,
    words: &[String],
) {
    cargo.arg(format!("--config=target.{target}.runner={}", json!([program, RUN_TESTS])));
    cargo.env(ARGS, json!(words).to_string());
    cargo.env(SCRATCH, scratch).env(STATUS, status_file(scratch));
}

fn status_file(scratch: &Path) -> PathBuf {
    scratch.join(format!("status-{}", process::id()))
}

/// Makes `cargo` compile every crate through `program`, into a target directory of its own.
fn use_as_rustc_wrapper(cargo: &mut Command, program: &Path, scratch: &Path, target: &str) {
    cargo.env("RUSTC_WRAPPER", program);
    // `cargo test` must never pick up an instrumented crate.
    cargo.env("CARGO_TARGET_DIR", scratch.join("tests"));
    cargo.env("CARGO_BUILD_BUILD_DIR", scratch.join("tests"));
    // With an explicit target, cargo passes `--target` to rustc for every crate except build
    // scripts, procedural macros and their dependencies. That tells the wrapper which crates to
    // leave alone.
    cargo.env("CARGO_BUILD_TARGET", target);
}

/// Combines cargo's exit status with those that the harness left in the [`STATUS`] file, and
/// removes that file.
fn final_exit_code(
    args: &Args,
    cargo_status: process::ExitStatus,
    status_file: &Path,
) -> Result<ExitCode> {
    let statuses = fs::read(status_file).unwrap_or_default();
    _ = fs::remove_file(status_file);

    if !cargo_status.success() {
        return Ok(exit_code(cargo_status));
    }
    if let Mode::Replay { test, .. } = &args.mode {
        // Several binaries can have a test with this name.
        let worst = statuses.into_iter().max();
        return worst.map(ExitCode::from).with_context(|| format!("there is no test `{test}`"));
    }

    if args.has("--no-run") || args.test_options.iter().any(|option| option == "--list") {
        return Ok(ExitCode::SUCCESS);
    }
    let has = |coverage: Coverage| statuses.contains(&(coverage as u8));
    ensure!(!statuses.is_empty(), "no test was selected");
    ensure!(!has(Coverage::Unclear), "the result of some tests is unclear");
    ensure!(
        has(Coverage::Explored),
        "no test was explored: each was skipped, or had only one schedule.\n\
         A test needs two threads or tasks that share a lock, an atomic or a channel. \
         If a sleep keeps them apart, remove it or try `--max-delay 1`"
    );
    println!("{SCOPE}");
    Ok(ExitCode::SUCCESS)
}

/// Creates and returns `target/interleave`, which holds everything that this program writes.
fn scratch_directory(args: &Args) -> Result<PathBuf> {
    let mut cargo = tool("CARGO", "cargo");
    cargo.args(["metadata", "--no-deps", "--format-version=1"]);
    if let Some(manifest) = args.value_of("--manifest-path") {
        cargo.args(["--manifest-path", manifest]);
    }
    let metadata: Value = serde_json::from_str(&output(&mut cargo)?)?;
    let default = metadata["target_directory"].as_str().context("cargo metadata is incomplete")?;
    let target_dir = args.target_dir.as_deref().unwrap_or(default);
    let scratch = std::path::absolute(Path::new(target_dir).join("interleave"))?;
    fs::create_dir_all(&scratch)?;
    Ok(scratch)
}

/// Returns a command for the program that `variable` names, or else for `default`.
fn tool(variable: &str, default: &str) -> Command {
    Command::new(env::var_os(variable).unwrap_or(default.into()))
}

/// Runs a command that must succeed, and returns what it printed.
fn output(command: &mut Command) -> Result<String> {
    let program = command.get_program().display().to_string();
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.with_context(|| format!("cannot run {program}"))?;
    if !output.status.success() {
        bail!("{program} failed ({})", output.status);
    }
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

fn exit_code(status: process::ExitStatus) -> ExitCode {
    ExitCode::from(status_byte(status))
}

/// Returns the exit code of a process. One that was killed by a signal counts as a failed test.
fn status_byte(status: process::ExitStatus) -> u8 {
    status.code().map_or(FAILED, |code| code as u8)
}
