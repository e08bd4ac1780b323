//! Locates the source files of a dependency.

use std::path::PathBuf;
use std::process::Command;

/// Returns the folder into which cargo has unpacked a package from the registry.
pub(crate) fn folder_of(package: &str) -> PathBuf {
    let rustc = Command::new("rustc").arg("-vV").output().unwrap();
    let version = String::from_utf8(rustc.stdout).unwrap();
    let host = version.lines().find_map(|line| line.strip_prefix("host: ")).unwrap();
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    // The dependencies of other platforms have not been downloaded, so they are filtered out.
    let run_metadata = |offline: &[&str]| {
        Command::new(&cargo)
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .args(["metadata", "--format-version=1", "--filter-platform", host])
            .args(offline)
            .output()
            .unwrap()
    };
    let mut output = run_metadata(&["--offline"]);
    if !output.status.success() {
        output = run_metadata(&[]);
    }
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    // A package in this workspace may have the same name, but it has no source.
    let is_match =
        |entry: &&serde_json::Value| entry["name"] == package && !entry["source"].is_null();
    let found = packages.iter().find(is_match).expect("it is a dependency");
    PathBuf::from(found["manifest_path"].as_str().unwrap()).parent().unwrap().to_owned()
}
