//! The program behind `cargo run --release`: it serves the book, and measures the recipes.

mod book;
mod chart;
mod comparisons;
mod contents;
mod front;
mod html;
mod lab;
mod line_links;
mod links;
mod mistake;
mod plot;
mod record;
mod report;
#[path = "../../../benches/src/results.rs"]
#[expect(unreachable_pub, reason = "the file is also a public module of `benches`")]
mod results;
mod search;
mod serve;
mod source;
mod story;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::{env, fs};

use anyhow::{Context as _, bail, ensure};

const HELP: &str = "\
The Concurrency Cookbook

cargo run --release                       serves the book on http://127.0.0.1:7878 until Ctrl-C
cargo run --release -- --port 8000        on another port
cargo run --release -- build FOLDER       writes the book into a folder, for a web server
cargo run --release -- report RECIPE..    compares recipes with other crates, for a few minutes each,
                                          and draws their charts
cargo run --release -- report channel-or-lock study
                                          measures what the chapter \"Channel or lock?\" shows
cargo run --release -- redraw             updates the charts and that chapter without measuring
cargo run --release -- links              updates the line numbers in links to Rust items
";

fn main() -> ExitCode {
    let arguments: Vec<_> = env::args_os().skip(1).collect();
    let arguments: Vec<_> = arguments.iter().map(|argument| argument.to_string_lossy()).collect();
    match run(&arguments.iter().map(AsRef::as_ref).collect::<Vec<_>>()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[&str]) -> anyhow::Result<()> {
    match arguments {
        ["--help" | "-h", ..] | [_, "--help" | "-h"] => print!("{HELP}"),
        [] => serve::run(7878)?,
        ["--port", port] => {
            serve::run(port.parse().with_context(|| format!("`{port}` is not a port"))?)?;
        }
        ["build", folder] => build(Path::new(folder))?,
        ["redraw"] => report::redraw(&root()?)?,
        ["links"] => update_links()?,
        ["report", recipes @ ..] if !recipes.is_empty() => report::run(&root()?, recipes)?,
        _ => bail!("`{}` is not a command; --help lists them", arguments.join(" ")),
    }
    Ok(())
}

/// Finds the workspace that contains the current folder.
fn root() -> anyhow::Result<PathBuf> {
    let here = env::current_dir()?;
    let mut folders = here.ancestors();
    let root = folders.find(|folder| folder.join("docs/cookbook/Cargo.toml").is_file());
    root.map(PathBuf::from).context("this folder is not in a clone of the cookbook")
}

fn update_links() -> anyhow::Result<()> {
    for page in line_links::updates(&root()?)? {
        fs::write(&page.path, page.text)?;
        println!("updated {}", page.path.display());
    }
    Ok(())
}

fn build(folder: &Path) -> anyhow::Result<()> {
    let is_free =
        fs::read_dir(folder).map_or(!folder.exists(), |mut entries| entries.next().is_none());
    let is_book = folder.join("llms.txt").is_file();
    ensure!(
        is_free || is_book,
        "{} is neither empty nor an earlier book; choose another folder",
        folder.display()
    );
    let site = book::render(&root()?)?;
    for (path, bytes) in &site {
        let file = folder.join(path);
        fs::create_dir_all(file.parent().unwrap_or(folder))?;
        fs::write(&file, bytes).with_context(|| format!("cannot write {}", file.display()))?;
    }
    println!("{} files in {}", site.len(), folder.display());
    Ok(())
}
