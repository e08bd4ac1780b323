//! The program behind `cargo run`: it serves the book, and measures the recipes.

mod book;
mod chart;
mod comparisons;
mod contents;
mod front;
mod html;
mod item_links;
mod lab;
mod links;
mod mistake;
mod plot;
mod record;
mod report;
mod repository;
mod search;
mod serve;
mod service;
mod source;
mod test_names;
mod trace;
mod why;

use std::path::Path;
use std::process::ExitCode;
use std::{env, fs};

use anyhow::{Context as _, bail, ensure};

use crate::repository::root;

const DEFAULT_PORT: u16 = 7878;

const HELP: &str = "\
The Concurrency Cookbook

cargo run                       serves the book on http://127.0.0.1:7878 until Ctrl-C
cargo run -- --port 8000        on another port
cargo run -- build FOLDER       writes the book into a folder, for a web server; its Raft lab needs
                                `rustup target add wasm32-unknown-unknown`
cargo run -- build FOLDER --no-wasm
                                without that target; the lab only plays its prepared scenes
cargo run -- report NAME..      measures optimized builds for some minutes, and draws the charts;
                                the names are recipes and service
cargo run -- redraw             updates the charts, generated text and links to code
";

/// Runs the command that the arguments of the process name.
pub fn main() -> ExitCode {
    let arguments = env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned());
    let arguments: Vec<_> = arguments.collect();
    let arguments: Vec<_> = arguments.iter().map(String::as_str).collect();
    match run(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs a command. This does without clap, which every visitor would have to compile first.
fn run(arguments: &[&str]) -> anyhow::Result<()> {
    match arguments {
        ["--help" | "-h", ..] | [_, "--help" | "-h"] => print!("{HELP}"),
        ["--version" | "-V"] => println!("Concurrency Cookbook {}", env!("CARGO_PKG_VERSION")),
        [] => serve::run(&root()?, DEFAULT_PORT)?,
        ["--port", port] => {
            let port = port.parse().with_context(|| format!("`{port}` is not a port"))?;
            serve::run(&root()?, port)?;
        }
        ["build", folder] if !folder.starts_with('-') => build(Path::new(folder), Lab::Wasm)?,
        ["build", folder, "--no-wasm"] | ["build", "--no-wasm", folder] => {
            build(Path::new(folder), Lab::ScenesOnly)?;
        }
        ["redraw"] => {
            let root = root()?;
            report::redraw(&root)?;
            test_names::check(&root)?;
            why::check_marks(&root)?;
        }
        ["report", names @ ..] if !names.is_empty() => report::run(&root()?, names)?,
        _ => bail!("`{}` is not a command; --help lists them", arguments.join(" ")),
    }
    Ok(())
}

/// What the Raft lab consists of in a book that has no server.
#[derive(Clone, Copy)]
enum Lab {
    Wasm,
    ScenesOnly,
}

/// Writes the book into `folder`. It refuses a folder whose files it might overwrite by mistake.
fn build(folder: &Path, lab: Lab) -> anyhow::Result<()> {
    let is_empty = match fs::read_dir(folder) {
        Ok(entries) => entries.count() == 0,
        Err(_) => !folder.exists(),
    };
    let is_book = folder.join("llms.txt").is_file();
    ensure!(
        is_empty || is_book,
        "{} is neither empty nor an earlier book; choose another folder",
        folder.display()
    );

    let root = root()?;
    let module = match lab {
        Lab::Wasm => Some(lab::compile_wasm(&root)?),
        Lab::ScenesOnly => None,
    };
    let mut site = book::render(&root)?;
    if let Some(module) = module {
        lab::use_wasm(&mut site, module)?;
    }
    for (path, bytes) in &site {
        let file = folder.join(path);
        fs::create_dir_all(file.parent().unwrap_or(folder))?;
        fs::write(&file, bytes).with_context(|| format!("cannot write {}", file.display()))?;
    }
    println!("{} files in {}", site.len(), folder.display());
    Ok(())
}
