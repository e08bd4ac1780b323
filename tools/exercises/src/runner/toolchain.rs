//! Calls cargo and rustc with the settings with which the runner itself was built.
//!
//! The layout of the target folder differs between versions of cargo. So the runner asks cargo to
//! build a library, which it usually has done already, and takes the paths from its JSON messages.
//!
//! If `EXERCISES_CARGO_MESSAGES` names a file, the messages are read from there instead. That is for
//! CI, which builds many packages at once, and so with other features than this call would select.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::UNIX_EPOCH;
use std::{env, fs, io};

use serde_json::Value;

use crate::check::cache;
use crate::exercise::{read, repository};

// The build script records these.
const HOST: &str = env!("BUILD_HOST");
const TARGET: &str = env!("BUILD_TARGET");
const PROFILE: &str = env!("BUILD_PROFILE");
const LINKER: &str = env!("BUILD_RUSTC_LINKER");
const RUSTFLAGS: &str = env!("BUILD_CARGO_ENCODED_RUSTFLAGS");

/// Separates the flags in [`RUSTFLAGS`].
const FLAG_SEPARATOR: char = '\x1f';

/// The variables that start like this describe the runner's package, and are set by `cargo run`.
const PACKAGE_VARIABLES: [&str; 3] = ["CARGO_PKG_", "CARGO_MANIFEST_", "OUT_DIR"];

/// A library of this workspace that cargo has built.
#[derive(Clone, Debug)]
pub(crate) struct Library {
    /// The arguments with which rustc finds the library and its dependencies, one in each line.
    /// Pass them as `@file`, because they can be too long for a command line on Windows.
    pub(crate) arguments: String,
    /// Differs between any two builds of the library.
    pub(crate) build_id: u64,
}

impl Library {
    /// Finds the library of `package`, and builds it first if necessary.
    pub(crate) fn build(package: &str) -> io::Result<Self> {
        let messages = match env::var_os("EXERCISES_CARGO_MESSAGES") {
            Some(file) => read(Path::new(&file))?,
            None if package == env!("CARGO_PKG_NAME") => own_messages()?,
            None => output_of(cargo_build(package))?,
        };
        let messages: Vec<Value> = messages.lines().flat_map(serde_json::from_str).collect();
        let artifacts: Vec<_> = messages.iter().filter_map(Artifact::parse).collect();
        let name = package.replace('-', "_");
        let mut candidates = artifacts.iter().filter(|artifact| artifact.name == name);
        let Some(files) = candidates.find_map(Artifact::library_files) else {
            return Err(io::Error::other(format!(
                "cargo's messages name no `.rlib` file for `{package}`; \
                 please report this, with the output of `cargo --version`"
            )));
        };

        let mut arguments = String::new();
        let mut hasher = DefaultHasher::new();
        for file in files {
            let metadata = fs::metadata(&file).map_err(|error| {
                io::Error::other(format!("cannot read the library {}: {error}", file.display()))
            })?;
            (&file, metadata.modified()?).hash(&mut hasher);
            arguments += &format!("--extern={name}={}\n", file.display());
        }
        let all_files = artifacts.iter().flat_map(|artifact| &artifact.files);
        let folders: BTreeSet<_> = all_files.filter_map(|file| file.parent()).collect();
        for folder in folders {
            arguments += &format!("-Ldependency={}\n", folder.display());
        }
        // Build scripts name the folders of native libraries, such as the import libraries of Windows.
        let native = messages.iter().filter_map(|message| message["linked_paths"].as_array());
        for folder in native.flatten().filter_map(Value::as_str) {
            arguments += &format!("-L{folder}\n");
        }
        Ok(Self { arguments, build_id: hasher.finish() })
    }
}

/// The files into which cargo has compiled one crate.
struct Artifact {
    name: String,
    files: Vec<PathBuf>,
}

impl Artifact {
    /// Reads one of cargo's messages, unless it is about something that no crate can depend on.
    fn parse(message: &Value) -> Option<Self> {
        let target = &message["target"];
        if message["reason"] != "compiler-artifact" || target["crate_types"][0] == "bin" {
            return None;
        }
        let files = message["filenames"].as_array()?.iter().filter_map(Value::as_str);
        Some(Self {
            name: target["name"].as_str()?.to_owned(),
            files: files.map(PathBuf::from).collect(),
        })
    }

    /// Returns the `.rlib` file, and the `.rmeta` file if the metadata has one of its own.
    fn library_files(&self) -> Option<Vec<PathBuf>> {
        let find = |extension: &str| {
            self.files.iter().find(|file| file.extension() == Some(extension.as_ref())).cloned()
        };
        let reported = find("rlib")?;
        let Some(rmeta) = find("rmeta") else { return Some(vec![reported]) };
        // Cargo may report a copy of the `.rlib` file, which any later build can replace.
        let original = rmeta.with_extension("rlib");
        let rlib = if original.exists() { original } else { reported };
        Some(vec![rlib, rmeta])
    }
}

/// Returns a command that starts rustc with the options for a reader's code.
pub(crate) fn rustc() -> Command {
    let mut rustc = Command::new(env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    rustc.args(["--target", TARGET]);
    if !LINKER.is_empty() {
        rustc.arg(format!("-Clinker={LINKER}"));
    }
    // These come first, so that the options below override them.
    rustc.args(RUSTFLAGS.split_terminator(FLAG_SEPARATOR));
    rustc.args(["--edition=2024", "-Cdebuginfo=line-tables-only", "-Awarnings"]);
    rustc
}

/// Runs a command whose stderr goes to the terminal, and returns its stdout if it succeeds.
pub(crate) fn output_of(mut command: Command) -> io::Result<String> {
    let output = command.stdin(Stdio::null()).stderr(Stdio::inherit()).output();
    let program = command.get_program().display();
    match output {
        Ok(output) if output.status.success() => Ok(String::from_utf8_lossy(&output.stdout).into()),
        Ok(output) => Err(io::Error::other(format!("{program} has failed ({})", output.status))),
        Err(error) => Err(io::Error::other(format!("cannot start {program}: {error}"))),
    }
}

/// Returns cargo's messages about this package, and saves them because asking takes half as long as
/// a verdict. They stay valid until the runner is linked again, which any change to its library causes.
fn own_messages() -> io::Result<String> {
    let linked = fs::metadata(env::current_exe()?)?.modified()?;
    let nanoseconds = linked.duration_since(UNIX_EPOCH).unwrap_or_default().as_nanos();
    let path = cache()?.join("crates").join(format!("messages-{nanoseconds}.json"));
    let mut file = fs::File::options().read(true).append(true).create(true).open(path)?;
    // Another runner may be writing the same file right now.
    file.lock()?;

    let mut messages = String::new();
    file.read_to_string(&mut messages)?;
    if messages.is_empty() {
        messages = output_of(cargo_build(env!("CARGO_PKG_NAME")))?;
        file.write_all(messages.as_bytes())?;
    }
    Ok(messages)
}

/// Returns a command that builds the library of `package`, and reuses the runner's dependencies.
fn cargo_build(package: &str) -> Command {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(repository());
    cargo.args(["build", "--lib", "--message-format=json-render-diagnostics"]);
    cargo.args(["--package", package]);
    if PROFILE == "release" {
        cargo.arg("--release");
    }
    if TARGET != HOST {
        cargo.args(["--target", TARGET]);
    }
    // A build script that watches one of these variables would run again.
    for (name, _) in env::vars_os() {
        if PACKAGE_VARIABLES.iter().any(|start| name.to_string_lossy().starts_with(start)) {
            cargo.env_remove(name);
        }
    }
    cargo
}
