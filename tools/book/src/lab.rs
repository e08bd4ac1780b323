//! Adds the files of the interactive pages to the book, and compiles the Raft lab for publishing.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, ensure};
use raft_lab::{SCENES, play};
use serde::Deserialize;

use crate::html::Site;
use crate::{report, repository};

const TARGET: &str = "wasm32-unknown-unknown";

/// Adds what the interactive pages load to the site: scripts, styles and recordings.
pub(crate) fn add_to(site: &mut Site, root: &Path) -> anyhow::Result<()> {
    for file in repository::files(&root.join("docs/lab"))? {
        site.insert(repository::with_slashes(file.strip_prefix(root)?), fs::read(&file)?);
    }
    for (scene, run) in SCENES {
        let recording = play(run).with_context(|| format!("the scene {scene} is invalid"))?;
        site.insert(format!("docs/lab/{scene}.json"), recording);
    }
    Ok(())
}

/// One of cargo's JSON messages. Those about a compiled crate list its files.
#[derive(Deserialize)]
struct CargoMessage {
    #[serde(default)]
    filenames: Vec<PathBuf>,
}

/// Compiles the lab's simulator to WebAssembly.
pub(crate) fn compile_wasm(root: &Path) -> anyhow::Result<Vec<u8>> {
    let mut cargo = report::cargo(root);
    cargo.args(["rustc", "--release", "--package=raft-lab", "--crate-type=cdylib"]);
    cargo.args(["--target", TARGET, "--message-format=json-render-diagnostics"]);
    let output = cargo.stderr(Stdio::inherit()).output().context("cannot run cargo")?;
    ensure!(
        output.status.success(),
        "cannot compile the Raft lab to WebAssembly, which needs `rustup target add {TARGET}`; \
         `build FOLDER --no-wasm` writes a book whose lab only plays its prepared scenes"
    );

    let mut files = Vec::new();
    for line in str::from_utf8(&output.stdout)?.lines() {
        files.extend(serde_json::from_str::<CargoMessage>(line)?.filenames);
    }
    let module = files.iter().find(|file| file.extension() == Some("wasm".as_ref()));
    Ok(fs::read(module.context("cargo has reported no WebAssembly file")?)?)
}

/// Adds the compiled simulator to the site, and makes the lab use it instead of the server.
pub(crate) fn use_wasm(site: &mut Site, module: Vec<u8>) -> anyhow::Result<()> {
    const SCRIPT: &str = "docs/lab/simulator.js";
    const SWITCH: &str = "HAS_WASM = false";

    let script = str::from_utf8(&site[SCRIPT])?;
    ensure!(script.contains(SWITCH), "{SCRIPT} lacks `{SWITCH}`");
    let script = script.replace(SWITCH, "HAS_WASM = true");
    site.insert(SCRIPT.to_owned(), script.into_bytes());
    site.insert("docs/lab/simulator.wasm".to_owned(), module);
    Ok(())
}
