//! The smaller versions of long tests.
//!
//! Many stress tests say `if cfg!(miri) { 100 } else { 100_000 }`, and the smaller size suits the
//! checker too. But `cfg(miri)` also hides tests and changes code. So a test crate that mentions it
//! is compiled a second time, and that binary runs only the tests that are otherwise too long.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Result;

const SUFFIX: &str = "_miri";

/// Marks the schedules of the second binary, so that `replay` uses that one.
pub(crate) const SCHEDULE_PREFIX: &str = "miri:";

/// Returns the path of the second binary, which may not exist.
pub(crate) fn binary(original: &Path) -> PathBuf {
    let mut path = original.as_os_str().to_owned();
    path.push(SUFFIX);
    path.into()
}

/// Compiles the second binary if it could differ from `original`, which `args` have just built.
pub(crate) fn compile(rustc: &str, args: &[String], original: &Path) -> Result<()> {
    if binary(original).exists() {
        fs::remove_file(binary(original))?;
    }
    if !mentions_miri(original)? {
        return Ok(());
    }

    let mut rustc = Command::new(rustc);
    for arg in args {
        let is_output = arg.starts_with("extra-filename=") || arg.starts_with("incremental=");
        rustc.arg(if is_output { format!("{arg}{SUFFIX}") } else { arg.clone() });
    }
    // Code that calls Miri's own functions does not link. Then there is no second binary.
    rustc.arg("--cfg=miri").output()?;
    Ok(())
}

/// Returns whether any source file of a test binary contains the word "miri".
fn mentions_miri(test_binary: &Path) -> Result<bool> {
    // Rustc's dependency file has a line `PATH:` for each source file.
    let dependencies = fs::read_to_string(test_binary.with_extension("d"))?;
    let mut sources = dependencies.lines().filter_map(|line| line.strip_suffix(':'));
    Ok(sources.any(|file| fs::read_to_string(file).is_ok_and(|text| text.contains("miri"))))
}
