//! Embeds the text of the checker's files, so that the installed command does not need this source
//! tree.
//!
//! The command compiles the checker on the user's machine. Depending on that crate would not provide
//! its source, and would make every installation compile shuttle for nothing.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> io::Result<()> {
    let package = env::current_dir()?;
    // `.ci/packages` copies the library's sources into the published package.
    let is_packaged = package.join("library").exists();
    let library = package.join(if is_packaged { "library" } else { "../interleave" });

    let mut entries = embed(&package.join("checker"), Path::new(""))?;
    for sources in ["src", "macros/src"] {
        entries += &embed(&library.join(sources), Path::new(sources))?;
    }
    let out_dir = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    fs::write(out_dir.join("sources.rs"), format!("&[{entries}]"))
}

/// Returns a `(name, text),` line of Rust for each file in `folder`. The names start with `prefix`.
fn embed(folder: &Path, prefix: &Path) -> io::Result<String> {
    println!("cargo::rerun-if-changed={}", folder.display());
    let mut files = Vec::new();
    list_files(folder, &mut files)?;
    files.sort();

    let mut entries = String::new();
    for file in &files {
        let name = prefix.join(file.strip_prefix(folder).expect("the file is in the folder"));
        // `cargo package` leaves out every folder that contains a Cargo.toml.
        let name = name.to_string_lossy().replace("manifest.toml", "Cargo.toml");
        let text = fs::read_to_string(file)?;
        entries += &format!("({name:?}, {text:?}),\n");
    }
    Ok(entries)
}

/// Lists the source files, and not what an editor or a file manager has left next to them.
fn list_files(directory: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let is_hidden =
            path.file_name().is_some_and(|name| name.to_string_lossy().starts_with('.'));
        let is_source =
            path.extension().is_some_and(|end| end == "rs" || end == "toml" || end == "lock");
        if path.is_dir() {
            list_files(&path, files)?;
        } else if is_source && !is_hidden {
            files.push(path);
        }
    }
    Ok(())
}
