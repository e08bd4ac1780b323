//! Embeds every file under `checker/`, so that the installed command does not need this source tree.
//!
//! The library's sources are there as symbolic links, which `cargo package` replaces with copies.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=checker");
    let root = env::current_dir()?.join("checker");
    let mut files = Vec::new();
    list_files(&root, &mut files)?;
    files.sort();

    let mut entries = String::new();
    for file in &files {
        let name = file.strip_prefix(&root).expect("the file was found under the root");
        // `cargo package` leaves out every folder that contains a Cargo.toml.
        let name = name.to_string_lossy().replace("manifest.toml", "Cargo.toml");
        entries += &format!("({name:?}, include_str!({:?})),\n", file.to_string_lossy());
    }
    let out_dir = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    fs::write(out_dir.join("sources.rs"), format!("&[{entries}]"))
}

fn list_files(directory: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path.is_dir() {
            list_files(&path, files)?;
        } else {
            files.push(path);
        }
    }
    Ok(())
}
