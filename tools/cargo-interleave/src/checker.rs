//! Builds the checker: the `interleave` library with its `command` feature.
//!
//! Rust has no stable ABI, so the library must be compiled by the same rustc as the tests. Its
//! source is embedded in this program, and is built once per target directory.

use std::fs::File;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context as _, Result};

use crate::args::Args;
use crate::{output, tool};

/// The variable that tells the wrapper where the checker is.
pub(crate) const DIRECTORY: &str = "INTERLEAVE_CHECKER";

/// The variable that holds the checker's version. Cargo rebuilds the tests when it changes.
const STAMP: &str = "INTERLEAVE_STAMP";

/// The name and the text of each file of the checker.
const SOURCES: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/sources.rs"));

/// The location and the version of the compiled checker.
pub(crate) struct Checker {
    directory: PathBuf,
    /// Changes whenever the checker, this program or the compiler does.
    stamp: String,
}

impl Checker {
    /// Builds the checker under `scratch`, unless it is up to date.
    pub(crate) fn build(scratch: &Path, target: &str, args: &Args) -> Result<Self> {
        let compiler = output(tool("RUSTC", "rustc").arg("-vV"))?;
        let installed = env::current_exe()?.metadata()?.modified()?;
        let hasher = BuildHasherDefault::<DefaultHasher>::default();
        let stamp = hasher.hash_one((SOURCES, compiler, installed)).to_string();
        let checker = Self { directory: scratch.join("checker"), stamp };

        // Another `cargo interleave` may be building it right now.
        fs::create_dir_all(&checker.directory)?;
        let lock = File::create(checker.directory.join("lock"))?;
        lock.lock()?;
        let stamp_file = checker.directory.join(format!("{target}.stamp"));
        if fs::read_to_string(&stamp_file).is_ok_and(|stored| stored == checker.stamp) {
            return Ok(checker);
        }

        eprintln!("Building the checker in {}. This is done once.", checker.directory.display());
        for (name, text) in SOURCES {
            write_if_changed(&checker.directory.join(name), text)?;
        }
        // The library includes its README as documentation, so the file must exist. It can be
        // empty.
        write_if_changed(&checker.directory.join("README.md"), "")?;
        let mut cargo = tool("CARGO", "cargo");
        cargo.args(["rustc", "--profile=checker", "--target", target]);
        cargo.arg("--manifest-path").arg(checker.directory.join("Cargo.toml"));
        cargo.env("CARGO_TARGET_DIR", checker.directory.join("target"));
        cargo.env("CARGO_BUILD_BUILD_DIR", checker.directory.join("target"));
        if args.has("--offline") || args.has("--frozen") {
            cargo.arg("--offline");
        }
        cargo.args(["--", "--cap-lints=allow"]); // RUSTFLAGS may deny the warnings of a newer rustc.
        output(&mut cargo).context("cannot build the checker")?;

        fs::write(stamp_file, &checker.stamp)?;
        Ok(checker)
    }

    /// Returns the checker that the parent process has built.
    pub(crate) fn from_env() -> Result<Self> {
        Ok(Self { directory: env::var(DIRECTORY)?.into(), stamp: env::var(STAMP)? })
    }

    /// Passes the checker on to the wrapper, which `cargo` starts.
    pub(crate) fn export(&self, cargo: &mut Command) {
        cargo.env(DIRECTORY, &self.directory).env(STAMP, &self.stamp);
    }

    /// Makes cargo rebuild a crate when the checker changes, by a line in rustc's dependency file.
    pub(crate) fn add_dependency(&self, dependency_file: &Path) -> Result<()> {
        let mut file = File::options().append(true).open(dependency_file)?;
        Ok(writeln!(file, "# env-dep:{STAMP}={}", self.stamp)?)
    }

    /// Returns the path of the compiled library.
    pub(crate) fn library(&self, target: &str) -> PathBuf {
        self.directory.join(format!("target/{target}/checker/libinterleave.rlib"))
    }

    /// Returns the directories with the library's dependencies and with its macros.
    pub(crate) fn dependencies(&self, target: &str) -> [PathBuf; 2] {
        [target, "."].map(|platform| self.directory.join(format!("target/{platform}/checker/deps")))
    }

    /// Returns the file that is compiled instead of the crate with this name, if there is one.
    pub(crate) fn replacement(&self, crate_name: &str) -> Option<PathBuf> {
        let file = self.directory.join(format!("replacements/{crate_name}.rs"));
        file.exists().then_some(file)
    }
}

/// Writes a file, but keeps its modification time if it already has this text.
pub(crate) fn write_if_changed(file: &Path, text: &str) -> Result<()> {
    if fs::read_to_string(file).is_ok_and(|stored| stored == text) {
        return Ok(());
    }
    fs::create_dir_all(file.parent().context("a file has a directory")?)?;
    fs::write(file, text).with_context(|| format!("cannot write {}", file.display()))
}
