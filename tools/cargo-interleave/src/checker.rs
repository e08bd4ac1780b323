//! Builds the checker: the `interleave` library with its `command` feature.
//!
//! Rust has no stable ABI, so the library must be compiled by the same rustc as the tests. Its
//! source is embedded in this program, and is built once per target directory.
//!
//! Cargo does not guarantee where it puts compiled crates, so their paths come from its JSON
//! messages. Those are stored next to the checker, where the wrapper reads them.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::args::Args;
use crate::{output, tool, use_as_rustc_wrapper, use_as_test_runner};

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
        let stamp = hasher.hash_one((SOURCES, &compiler, installed)).to_string();
        let checker = Self { directory: scratch.join("checker"), stamp };

        // Another `cargo interleave` may be building it right now.
        fs::create_dir_all(&checker.directory)?;
        let lock = File::create(checker.directory.join("lock"))?;
        lock.lock()?;
        let stamp_file = checker.directory.join(format!("{target}.stamp"));
        if fs::read_to_string(&stamp_file).is_ok_and(|stored| stored == checker.stamp)
            && checker.artifacts(target).is_ok_and(|artifacts| artifacts.exist())
        {
            return Ok(checker);
        }
        fs::write(&stamp_file, "")?; // This build may fail after it has replaced some files.

        eprintln!("Building the checker in {}. This is done once.", checker.directory.display());
        for (name, text) in SOURCES {
            write_if_changed(&checker.directory.join(name), text)?;
        }
        let mut cargo = tool("CARGO", "cargo");
        cargo.args(["rustc", "--profile=checker", "--target", target]);
        cargo.arg("--message-format=json-render-diagnostics");
        cargo.arg("--manifest-path").arg(checker.directory.join("Cargo.toml"));
        cargo.env("CARGO_TARGET_DIR", checker.directory.join("target"));
        cargo.env("CARGO_BUILD_BUILD_DIR", checker.directory.join("target"));
        if args.has("--offline") || args.has("--frozen") {
            cargo.arg("--offline");
        }
        cargo.args(["--", "--cap-lints=allow"]); // RUSTFLAGS may deny the warnings of a newer rustc.
        let messages = output(&mut cargo).context("cannot build the checker")?;
        fs::write(checker.messages_file(target), messages)?;

        checker.probe(target).with_context(|| {
            let version = compiler.lines().next().unwrap_or_default();
            format!(
                "the checker does not work with {version} and your build settings. \
                 Update cargo-interleave, or try `cargo +{} interleave`",
                env!("CARGO_PKG_RUST_VERSION")
            )
        })?;
        fs::write(stamp_file, &checker.stamp)?;
        Ok(checker)
    }

    /// Builds and runs the test in `checker/probe` in the same way as the user's tests.
    ///
    /// A test that runs without the checker is only skipped. With a toolchain that does not fit,
    /// that would happen to every test.
    fn probe(&self, target: &str) -> Result<()> {
        let root = self.directory.join("probe");
        let scratch = root.join("target");
        // An earlier build may have had other settings.
        if scratch.exists() {
            fs::remove_dir_all(&scratch)?;
        }

        let program = env::current_exe()?;
        let mut cargo = tool("CARGO", "cargo");
        cargo.args(["test", "--quiet", "--manifest-path"]).arg(root.join("Cargo.toml"));
        use_as_test_runner(&mut cargo, &program, &scratch, target, &["test".to_owned()]);
        use_as_rustc_wrapper(&mut cargo, &program, &scratch, target);
        self.export(&mut cargo);

        let printed = output(&mut cargo).context("a trivial test fails")?;
        ensure!(printed.contains("skipped: it writes to"), "a trivial test prints:\n{printed}");
        Ok(())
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

    /// Returns the files that cargo has reported for the checker's build.
    pub(crate) fn artifacts(&self, target: &str) -> Result<Artifacts> {
        let file = self.messages_file(target);
        let messages =
            fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
        let mut artifacts = Artifacts { library: Vec::new(), all: Vec::new() };
        for message in parse(&messages) {
            let Some(files) = message["filenames"].as_array() else { continue };
            let files = files.iter().filter_map(Value::as_str).map(PathBuf::from);
            for file in files.filter(|file| is_library(file)) {
                if message["target"]["name"] == "interleave" {
                    artifacts.library.push(file.clone());
                }
                artifacts.all.push(file);
            }
        }
        ensure!(!artifacts.library.is_empty(), "cargo has not reported where the checker is");
        Ok(artifacts)
    }

    fn messages_file(&self, target: &str) -> PathBuf {
        self.directory.join(format!("{target}.json"))
    }

    /// Returns the file that is compiled instead of the crate with this name, if there is one.
    pub(crate) fn replacement(&self, crate_name: &str) -> Option<PathBuf> {
        let file = self.directory.join(format!("replacements/{crate_name}.rs"));
        file.exists().then_some(file)
    }
}

/// The compiled files of the checker and of its dependencies.
pub(crate) struct Artifacts {
    /// The checker's `.rlib` and `.rmeta`. Rustc needs both if the first does not embed the second.
    library: Vec<PathBuf>,
    all: Vec<PathBuf>,
}

impl Artifacts {
    /// Returns the arguments with which rustc uses the checker as the standard library.
    pub(crate) fn substitutions(&self) -> Vec<String> {
        let mut args = Vec::new();
        for standard in ["std", "core", "alloc"] {
            for file in &self.library {
                args.push(format!("--extern={standard}={}", file.display()));
            }
        }
        args
    }

    /// Returns the arguments with which rustc finds these crates as indirect dependencies.
    pub(crate) fn search_paths(&self) -> Vec<String> {
        let folders: BTreeSet<_> = self.all.iter().filter_map(|file| file.parent()).collect();
        folders.iter().map(|folder| format!("-Ldependency={}", folder.display())).collect()
    }

    /// Returns whether all files are still there. Tools that trim a target directory remove some.
    fn exist(&self) -> bool {
        self.all.iter().all(|file| file.exists())
    }
}

/// Parses cargo's messages, and leaves out other lines, which a procedural macro may print.
fn parse(messages: &str) -> impl Iterator<Item = Value> {
    messages.lines().filter_map(|line| serde_json::from_str(line).ok())
}

/// Returns whether rustc can load this file as a library or as a procedural macro.
fn is_library(file: &Path) -> bool {
    matches!(file.extension().and_then(OsStr::to_str), Some("rlib" | "rmeta" | "so"))
}

/// Writes a file, but keeps its modification time if it already has this text.
fn write_if_changed(file: &Path, text: &str) -> Result<()> {
    if fs::read_to_string(file).is_ok_and(|stored| stored == text) {
        return Ok(());
    }
    fs::create_dir_all(file.parent().context("a file has a directory")?)?;
    fs::write(file, text).with_context(|| format!("cannot write {}", file.display()))
}
