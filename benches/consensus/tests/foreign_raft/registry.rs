//! Locates the source files of a dependency, by asking `cargo metadata` for its manifest.

use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

/// Returns the folder into which cargo has unpacked a package from the registry.
pub(crate) fn folder_of(package: &str) -> PathBuf {
    let metadata = cargo_metadata();
    let packages = metadata["packages"].as_array().unwrap();
    // A package in this workspace may have the same name, but it has no source.
    let is_match = |entry: &&Value| entry["name"] == package && !entry["source"].is_null();
    let dependency = packages.iter().find(is_match).expect("it is a dependency");

    let manifest = Path::new(dependency["manifest_path"].as_str().unwrap());
    manifest.parent().unwrap().to_owned()
}

/// Runs `cargo metadata`. It uses the network only if the offline attempt fails.
fn cargo_metadata() -> Value {
    let host = host_platform();
    let cargo = env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    // The dependencies of other platforms have not been downloaded, so they are filtered out.
    let run_with = |options: &[&str]| {
        Command::new(&cargo)
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .args(["metadata", "--format-version=1", "--filter-platform", host.as_str()])
            .args(options)
            .output()
            .unwrap()
    };

    let mut output = run_with(&["--offline"]);
    if !output.status.success() {
        output = run_with(&[]);
    }
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

/// Returns the name of this machine's platform, such as `x86_64-unknown-linux-gnu`.
fn host_platform() -> String {
    let output = Command::new("rustc").arg("-vV").output().unwrap();
    let version = String::from_utf8(output.stdout).unwrap();
    version.lines().find_map(|line| line.strip_prefix("host: ")).unwrap().to_owned()
}
