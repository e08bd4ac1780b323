//! Finds the repository, and the recipes and files in it.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

use anyhow::Context as _;

/// The folders that contain recipes. The README of each lists them.
pub(crate) const GROUPS: [&str; 4] = ["patterns", "patterns/more", "consensus", "election"];

/// Finds the workspace that contains the current folder.
pub(crate) fn root() -> anyhow::Result<PathBuf> {
    let current = env::current_dir()?;
    let root = current.ancestors().find(|folder| folder.join("tools/book/Cargo.toml").is_file());
    root.map(PathBuf::from).context("this folder is not in a clone of the cookbook")
}

/// Returns the pages of all recipes, sorted and relative to `root`.
///
/// The paths become URLs, so they are written with slashes on Windows too.
pub(crate) fn recipes(root: &Path) -> Vec<PathBuf> {
    let mut pages = Vec::new();
    for group in GROUPS {
        let Ok(folders) = fs::read_dir(root.join(group)) else { continue };
        for folder in folders.flatten() {
            let name = folder.file_name();
            pages.push(PathBuf::from(format!("{group}/{}/README.md", name.display())));
        }
    }
    pages.retain(|page| root.join(page).with_file_name("Cargo.toml").is_file());
    pages.sort();
    pages
}

/// Returns all files in a folder and its subfolders, sorted by path.
pub(crate) fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut all = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            all.extend(files(&path)?);
        } else {
            all.push(path);
        }
    }
    all.sort();
    Ok(all)
}

/// Returns all Markdown files in a folder and its subfolders, except for those of git and cargo.
pub(crate) fn markdown_files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut all = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() && !path.ends_with("target") && !path.ends_with(".git") {
            all.extend(markdown_files(&path)?);
        } else if is_source(&path, "md") {
            all.push(path);
        }
    }
    Ok(all)
}

/// Returns whether a file has this extension and is not hidden, as an editor's lock file is.
pub(crate) fn is_source(file: &Path, extension: &str) -> bool {
    let is_hidden = file.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
    !is_hidden && file.extension() == Some(extension.as_ref())
}

/// Writes a path as in a URL, without the backslashes of Windows.
pub(crate) fn with_slashes(path: &Path) -> String {
    path.to_string_lossy().replace('\\', "/")
}

/// Returns the relative path from the folder of `file` to the root, such as `../../`.
pub(crate) fn path_to_root(file: &str) -> String {
    "../".repeat(file.matches('/').count())
}
