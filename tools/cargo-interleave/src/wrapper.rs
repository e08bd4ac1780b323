//! A `RUSTC_WRAPPER` that compiles each crate with the checker in place of `std`.
//!
//! `--extern std=libinterleave.rlib` makes every path that starts with `std` resolve in the
//! checker. The checker re-exports the real `std`, apart from threads, locks, atomics, channels,
//! the clock and `#[test]`.

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, ExitStatus};
use std::{env, fs};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;

use crate::checker::Checker;
use crate::{exit_code, tokio};

/// The crates from a registry that keep the real `std`. A `*` stands for the rest of a name.
///
/// They use atomics and thread-locals for caches, seeds and logging. Those operations would add
/// schedules that say nothing about the test, and would differ between the first run and later
/// ones.
const UNINSTRUMENTED: &str = "ahash aho_corasick anyhow backtrace env_logger fastrand foldhash \
    getrandom libc log memchr ppv_lite86 rand rand_* regex regex_* rustix tracing tracing_* zerocopy";

/// Runs `rustc` with `args`, changed so that the crate uses the checker.
pub(crate) fn compile(rustc: &str, args: &[String]) -> Result<ExitCode> {
    let Some(unit) = Unit::parse(args) else {
        return Ok(exit_code(Command::new(rustc).args(args).status()?));
    };
    let checker = Checker::from_env()?;
    let status = compile_unit(rustc, &unit, &checker)?;
    if status.success() {
        checker.add_dependency(&unit.output.with_extension("d"))?;
    }
    Ok(exit_code(status))
}

/// A crate that will be part of a test binary.
struct Unit<'a> {
    args: &'a [String],
    name: &'a str,
    target: &'a str,
    /// The path of the test binary. Rustc's other files add an extension to it.
    output: PathBuf,
}

impl<'a> Unit<'a> {
    /// Parses rustc's arguments. Returns `None` if they do not build a part of a test binary.
    ///
    /// Build scripts, macros and their dependencies are recognized by having no `--target`.
    fn parse(args: &'a [String]) -> Option<Self> {
        let name = value_of(args, "--crate-name")?;
        Some(Self { args, name, target: value_of(args, "--target")?, output: output_path(args)? })
    }

    /// Returns whether rustc generates the standard test harness for this crate.
    fn has_harness(&self) -> bool {
        self.args.iter().any(|arg| arg == "--test")
    }

    /// Returns whether it is a program, which cargo builds for tests that may start it.
    fn is_program(&self) -> bool {
        value_of(self.args, "--crate-type") == Some("bin")
    }

    /// Returns whether cargo passes `--cfg test`, as it does for a test with `harness = false`.
    fn is_test(&self) -> bool {
        self.args.windows(2).any(|pair| pair == ["--cfg", "test"])
    }
}

/// Returns the path, without an extension, of the files that rustc writes for one of cargo's
/// crates.
///
/// Returns `None` for other calls of rustc: cargo's queries, which have no `--out-dir`, and the
/// compiler probes of build scripts, which have no `--json`.
fn output_path(args: &[String]) -> Option<PathBuf> {
    let name = value_of(args, "--crate-name")?;
    if !args.iter().any(|arg| arg.starts_with("--json=")) {
        return None;
    }
    let suffix = args.iter().find_map(|arg| arg.strip_prefix("extra-filename="));
    let suffix = suffix.unwrap_or_default(); // A cdylib has none.
    Some(Path::new(value_of(args, "--out-dir")?).join(format!("{name}{suffix}")))
}

/// Compiles a crate against the checker if possible, and otherwise with the unchanged arguments.
fn compile_unit(rustc: &str, unit: &Unit<'_>, checker: &Checker) -> Result<ExitStatus> {
    // An uninstrumented crate can depend on an instrumented one, so it needs these paths too.
    let artifacts = checker.artifacts(unit.target)?;
    let search_paths = artifacts.search_paths();
    let mut plain = Command::new(rustc);
    plain.args(unit.args).args(&search_paths);

    for file in [skip_file(&unit.output), error_file(&unit.output)] {
        if file.exists() {
            fs::remove_file(file)?; // It is from an earlier build.
        }
    }

    if unit.is_test() && !unit.has_harness() {
        fs::write(skip_file(&unit.output), "it has its own test harness")?;
        return Ok(plain.status()?);
    }
    if is_uninstrumented(unit.name) {
        return Ok(plain.status()?);
    }

    let args = [instrument(unit, checker)?, artifacts.substitutions(), search_paths].concat();

    // Rustc's messages are held back, because this attempt may not be the last.
    let output = if unit.name == "tokio" && is_dependency() {
        tokio::compile(rustc, &args, &unit.output.with_extension("src"))?
    } else {
        Command::new(rustc).args(&args).output()?
    };
    if output.status.success() {
        io::stderr().write_all(&output.stderr)?;
        return Ok(output.status);
    }
    // The races in the user's own libraries are what the tests are meant to find.
    let is_downloaded = is_from_registry() || is_from_git();
    if !is_downloaded && !unit.has_harness() && !unit.is_program() {
        io::stderr().write_all(&output.stderr)?;
        bail!(
            "cannot explore `{}`, because it does not compile with the checker. If it does with \
             `cargo test`, leave that code out with `cfg(not(interleave))`",
            unit.name
        );
    }

    // If this fails too, the user sees the errors that `cargo test` would show.
    let status = plain.status()?;
    if status.success() {
        explain_fallback(unit, &output.stderr)?;
    }
    Ok(status)
}

/// Tells the user why a crate was compiled without the checker.
///
/// `stderr` holds rustc's errors from the attempt with the checker. For a test binary, the harness
/// fails with the reason later, so that the other binaries can still be explored.
fn explain_fallback(unit: &Unit<'_>, stderr: &[u8]) -> Result<()> {
    let reason = format!("it does not compile with the checker: {}", first_error(stderr));
    if unit.has_harness() {
        fs::write(error_file(&unit.output), reason)?;
    } else {
        eprintln!("warning: schedules inside `{}` are not explored, because {reason}", unit.name);
    }
    Ok(())
}

/// Returns the file that, if it exists, says why the tests in `binary` are skipped.
pub(crate) fn skip_file(binary: &Path) -> PathBuf {
    binary.with_extension("skip")
}

/// Returns the file that, if it exists, says why `binary` had to be compiled without the checker.
pub(crate) fn error_file(binary: &Path) -> PathBuf {
    binary.with_extension("error")
}

fn is_uninstrumented(name: &str) -> bool {
    let is_listed = UNINSTRUMENTED.split(' ').any(|listed| match listed.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == listed,
    });
    is_listed && is_from_registry()
}

/// Returns whether cargo has downloaded the crate from a registry, or `cargo vendor` has copied it.
fn is_from_registry() -> bool {
    let folder = env::var("CARGO_MANIFEST_DIR").unwrap_or_default();
    let is_vendored = Path::new(&folder).join(".cargo-checksum.json").exists();
    is_dependency() && (folder.contains("/registry/src/") || is_vendored)
}

fn is_from_git() -> bool {
    let folder = env::var("CARGO_MANIFEST_DIR").unwrap_or_default();
    is_dependency() && folder.contains("/git/checkouts/")
}

/// Returns whether the crate is only a dependency of the packages that the user has selected.
fn is_dependency() -> bool {
    env::var_os("CARGO_PRIMARY_PACKAGE").is_none()
}

/// Returns the crate's arguments for a build with the checker, without the checker's own paths.
fn instrument(unit: &Unit<'_>, checker: &Checker) -> Result<Vec<String>> {
    let mut args = unit.args.to_vec();
    if let Some(replacement) = checker.replacement(unit.name) {
        let is_source = |arg: &&mut String| Path::new(arg).extension() == Some("rs".as_ref());
        let source = args.iter_mut().find(is_source).context("rustc was given no source file")?;
        *source = replacement.display().to_string();
    }
    // Traces need line numbers, whatever the profile says.
    if !args.iter().any(|arg| arg.starts_with("debuginfo=")) {
        args.push("-Cdebuginfo=line-tables-only".to_owned());
    }
    args.extend(["-Cstrip=none", "--cfg=interleave", "--cap-lints=allow"].map(str::to_owned));
    Ok(args)
}

fn value_of<'a>(args: &'a [String], option: &str) -> Option<&'a str> {
    let position = args.iter().position(|arg| arg == option)?;
    args.get(position + 1).map(String::as_str)
}

/// Returns the message and the location of the first error in rustc's JSON output.
pub(crate) fn first_error(stderr: &[u8]) -> String {
    let stderr = String::from_utf8_lossy(stderr);
    let mut diagnostics =
        stderr.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let Some(error) = diagnostics.find(|diagnostic| diagnostic["level"] == "error") else {
        return stderr.trim().to_owned();
    };
    let message = error["message"].as_str().unwrap_or_default();
    let span = &error["spans"][0];
    match span["file_name"].as_str() {
        Some(file) => format!("{message} ({file}:{})", span["line_start"]),
        None => message.to_owned(),
    }
}
