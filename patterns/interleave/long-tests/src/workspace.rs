//! A workspace with copies of published crates in which `std` is the explorer's, and a test to fill in.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use anyhow::{Context as _, bail, ensure};
use serde_json::Value;

use crate::packages::{MODELS, Name, Packages};

/// A search takes most of its time in the explorer.
const SETTINGS: &str = r#"
[workspace]
members = ["crates/*"]
resolver = "3"

[profile.dev]
debug = "line-tables-only"

[profile.dev.package."*"]
debug = false

[profile.dev.package.interleave-checker]
opt-level = 1

[profile.dev.package.shuttle-engine]
opt-level = 1

[profile.dev.package.shuttle-std]
opt-level = 1
"#;

/// How to find out whether all compiles.
#[derive(Clone, Copy, Debug)]
pub enum Build {
    /// Sooner.
    Check,
    /// The tests are run next.
    Test,
}

/// What was made.
#[derive(Debug)]
pub struct Workspace {
    pub folder: PathBuf,
    /// Crates under the explorer; what was asked for comes first.
    pub explored: Vec<String>,
    /// Crates at which threads meet, and where nobody is interrupted.
    pub out_of_reach: Vec<String>,
    /// What the compiler said of those that were tried.
    pub why: BTreeMap<String, String>,
}

/// The cookbook.
#[must_use]
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(3).unwrap_or(Path::new("."))
}

/// Makes a workspace around the tests that are in its folder already. The crate is asked for as `cargo add` wants
/// it.
///
/// # Errors
/// If there is no such crate, or it does not compile in this way.
pub fn prepare(folder: &Path, wanted: &[&str], build: Build) -> anyhow::Result<Workspace> {
    let copies = folder.join("crates");
    fs::create_dir_all(folder.join(".cargo"))?;
    let target = root().join("target/explore/build");
    fs::write(folder.join(".cargo/config.toml"), format!("[build]\ntarget-dir = {target:?}\n"))?;
    fs::copy(root().join("Cargo.lock"), folder.join("Cargo.lock"))?;
    let interleave =
        format!("interleave-checker.path = {:?}\n", root().join("patterns/interleave"));
    let models =
        MODELS.map(|(_, it)| format!("{it} = {{ version = \"*\", features = [\"shuttle\"] }}\n"));
    let manifest =
        "[package]\nname = \"scenarios\"\nedition = \"2024\"\n\n[workspace]\n\n[dependencies]\n";
    fs::write(folder.join("Cargo.toml"), format!("{manifest}{interleave}{}", models.concat()))?;
    let file = folder.join("Cargo.toml").to_string_lossy().into_owned();
    let add = ["add", "--quiet", "--manifest-path", &file];
    cargo(Path::new("."), &[&add, wanted].concat())?;
    let host = Command::new("rustc").args(["--print", "host-tuple"]).output()?.stdout;
    let host = String::from_utf8(host)?;
    let metadata = ["metadata", "--format-version=1", "--filter-platform", host.trim()];
    let packages = Packages::new(&serde_json::from_str(&cargo(folder, &metadata)?)?)?;

    let mut real = BTreeMap::new();
    loop {
        let copied = packages.to_copy(&real);
        if copies.exists() {
            fs::remove_dir_all(&copies)?;
        }
        for package in &copied {
            packages.copy(package, &copies.join(package), &copied)?;
        }
        packages.write_stand_ins(&copies)?;
        let manifest = packages.manifest(&packages.root, "", "crates", &copied) + SETTINGS;
        fs::write(folder.join("Cargo.toml"), manifest)?;
        let wanted = packages.wanted();
        let Err(failed) = compile(folder, build)? else {
            let others = copied.iter().filter(|it| !wanted.contains(it));
            return Ok(Workspace {
                folder: folder.to_owned(),
                explored: wanted.iter().chain(others).cloned().collect(),
                out_of_reach: packages.out_of_reach(&copied),
                why: real,
            });
        };
        // What does not compile stays as it was published, unless it was asked for.
        if wanted.contains(&failed.package) || !copied.contains(&failed.package) {
            bail!("{} does not compile under the explorer:\n{}", failed.package, failed.message);
        }
        real.insert(failed.package, failed.message);
    }
}

struct Failure {
    package: Name,
    message: String,
}

/// Returns the first error.
fn compile(folder: &Path, build: Build) -> anyhow::Result<Result<(), Failure>> {
    let build = match build {
        Build::Check => ["check", "--tests"],
        Build::Test => ["test", "--no-run"],
    };
    let output =
        command(folder, &[&build[..], &["--quiet", "--message-format=json"]].concat()).output()?;
    if output.status.success() {
        return Ok(Ok(()));
    }
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        let report: Value = serde_json::from_str(line)?;
        if report["message"]["level"] == "error" {
            let manifest = Path::new(report["manifest_path"].as_str().unwrap_or_default());
            let package = manifest.parent().and_then(Path::file_name).unwrap_or_default();
            let message = report["message"]["rendered"].as_str().unwrap_or_default().to_owned();
            return Ok(Err(Failure { package: package.to_string_lossy().into_owned(), message }));
        }
    }
    let errors = String::from_utf8_lossy(&output.stderr).into_owned();
    let failed =
        errors.split("custom build command for `").nth(1).and_then(|it| it.split_once(" v"));
    if let Some((name, rest)) = failed {
        let version = rest.split([' ', '`']).next().unwrap_or_default();
        return Ok(Err(Failure { package: format!("{name}-{version}"), message: errors }));
    }
    bail!("{errors}")
}

pub(crate) fn command(folder: &Path, arguments: &[&str]) -> Command {
    let mut command = Command::new(env::var_os("CARGO").unwrap_or("cargo".into()));
    command.args(arguments).current_dir(folder);
    command
}

/// What it prints.
fn cargo(folder: &Path, arguments: &[&str]) -> anyhow::Result<String> {
    let output = command(folder, arguments).output().context("cannot run cargo")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}
