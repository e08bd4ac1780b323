//! Checks that the Markdown pages agree with the recipes and examples that exist.
//!
//! Every crate in one of the [`GROUPS`] is a recipe, and its README is its page.

use std::fs;
use std::path::{Path, PathBuf};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");
const GROUPS: [&str; 4] = ["patterns", "patterns/more", "consensus", "election"];

fn read(file: impl AsRef<Path>) -> String {
    fs::read_to_string(Path::new(ROOT).join(file)).unwrap()
}

/// Returns the visible entries of some folders. All paths are relative to the repository's root.
fn entries(folders: &[&str]) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for folder in folders {
        for entry in fs::read_dir(Path::new(ROOT).join(folder)).unwrap() {
            // The paths are searched for in links, so they need a slash on Windows too.
            let name = entry.unwrap().file_name();
            if !name.to_string_lossy().starts_with('.') {
                paths.push(PathBuf::from(format!("{folder}/{}", name.display())));
            }
        }
    }
    paths
}

fn subfolders(folders: &[&str]) -> Vec<PathBuf> {
    entries(folders).into_iter().filter(|path| !is_file(path)).collect()
}

fn recipes() -> Vec<PathBuf> {
    subfolders(&GROUPS).into_iter().filter(|folder| is_file(&folder.join("Cargo.toml"))).collect()
}

fn is_file(path: &Path) -> bool {
    Path::new(ROOT).join(path).is_file()
}

/// The book takes its list of recipes and programs from these READMEs.
#[test]
fn every_folder_has_its_line_in_the_readme_above_it() {
    for folder in [subfolders(&GROUPS), subfolders(&["examples", "tools"])].concat() {
        let list = folder.with_file_name("README.md");
        let line = format!("\n- [`{}`](", name_of(&folder));
        assert!(
            read(&list).contains(&line),
            "{} lacks a line that starts with{line}",
            list.display()
        );
    }
}

#[test]
fn every_page_in_docs_is_linked_from_its_readme() {
    let index = read("docs/README.md");
    for page in entries(&["docs"]) {
        if page.extension().is_some_and(|end| end == "md") && !page.ends_with("README.md") {
            let link = format!("]({})", name_of(&page));
            assert!(index.contains(&link), "docs/README.md has no link to {}", page.display());
        }
    }
}

/// Only the recipes and the workspace's dependencies count as crates, and features are not checked.
#[test]
fn every_recipe_page_adds_the_crates_that_its_examples_use() {
    let recipes = recipes();
    let manifest = read("Cargo.toml");
    let (_, dependencies) = manifest.split_once("[workspace.dependencies]").unwrap();
    let (dependencies, _) = dependencies.split_once("\n[").unwrap();
    let mut crates: Vec<_> = recipes.iter().map(|recipe| name_of(recipe)).collect();
    crates.extend(dependencies.lines().filter_map(|line| line.split([' ', '.']).next()));

    for recipe in &recipes {
        let name = name_of(recipe);
        let page = read(recipe.join("README.md"));
        let (introduction, _) = page.split_once("```rust").unwrap();
        let first = format!("cargo add {name} --path ../concurrency-cookbook/{}", recipe.display());
        assert!(introduction.contains(&first), "`{first}` must come before the first example");

        let mut added = Vec::new();
        for block in page.split("```") {
            let commands = block.lines().filter(|line| line.starts_with("cargo add "));
            added.extend(commands.flat_map(|line| line.split([' ', '@'])));
            for root in path_roots(&rust_code(block)) {
                let used = root.replace('_', "-");
                let is_crate = crates.iter().any(|name| *name == used || *name == root);
                let is_added = added.contains(&used.as_str()) || added.contains(&root);
                assert!(is_added || !is_crate, "the page of {name} uses {used} before it adds it");
            }
        }
    }
}

#[test]
fn the_first_commands_of_a_recipe_page_add_only_what_its_first_program_uses() {
    for recipe in recipes() {
        let page = read(recipe.join("README.md"));
        let (introduction, rest) = page.split_once("```rust").unwrap();
        let (program, _) = rest.split_once("```").unwrap();

        for arguments in introduction.lines().filter_map(|line| line.strip_prefix("cargo add ")) {
            let name = arguments.split([' ', '@']).next().unwrap();
            let is_used = program.contains(&format!("{}::", name.replace('-', "_")));
            assert!(is_used, "the first program of {} does not use {name}", recipe.display());
        }
    }
}

/// Otherwise a broken recipe would hang in `contract`, and never print a trace.
#[test]
fn every_recipe_runs_its_schedule_tests_first() {
    for recipe in recipes() {
        if is_file(&recipe.join("tests/schedules/main.rs")) {
            let is_first = read(recipe.join("Cargo.toml")).contains("name = \"all_schedules\"");
            assert!(is_first, "{} must call its schedule tests `all_schedules`", recipe.display());
        }
    }
}

/// rustdoc and the book hide a line that starts with `# `, but GitHub shows it, and it breaks a paste.
#[test]
fn no_recipe_page_has_hidden_lines() {
    for recipe in recipes() {
        for line in rust_code(&read(recipe.join("README.md"))).lines().map(str::trim) {
            let is_hidden = line == "#" || line.starts_with("# ");
            assert!(!is_hidden, "the page of {} hides a line: {line}", recipe.display());
        }
    }
}

/// About 46 columns fit on a phone. A hidden line would be missing from a copy of the program.
#[test]
fn the_code_in_the_basics_fits_a_phone_and_has_no_hidden_lines() {
    for page in env!("BASICS").split(' ') {
        let text = read(format!("docs/{page}.md"));
        for line in text.split("```").skip(1).step_by(2).flat_map(str::lines) {
            assert!(line.len() <= 46, "a line in {page}.md is too long: {line}");
            assert!(!line.trim_start().starts_with("# "), "{page}.md hides a line: {line}");
        }
    }
}

/// At the prompt of zsh, the default shell on macOS, `#` starts no comment. A pasted command would
/// get the comment as its arguments.
#[test]
fn no_shell_block_has_a_comment() {
    let mut commands = 0;
    let mut comments = Vec::new();
    for page in pages_and_sources(".") {
        let mut is_in_shell_block = false;
        for (index, line) in read(&page).lines().enumerate() {
            // A block can be indented, quoted, or part of a doc comment.
            let line = line.trim_start_matches([' ', '>', '/', '!']);
            if let Some(language) = line.strip_prefix("```") {
                is_in_shell_block = ["sh", "bash", "zsh", "shell"].contains(&language.trim());
            } else if is_in_shell_block {
                commands += 1;
                if line.split([' ', '\t', ';']).any(|word| word.starts_with('#')) {
                    comments.push(format!("{}:{}: {line}", page.display(), index + 1));
                }
            }
        }
    }
    assert!(comments.is_empty(), "move these comments into the text:\n{}", comments.join("\n"));
    assert!(commands > 500, "only {commands} commands were found");
}

/// Returns the Markdown and Rust files in a folder and its subfolders, except for cargo's output
/// and a reader's own work.
fn pages_and_sources(folder: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for path in entries(&[folder]) {
        let is_ignored = ["target", "my-exercises", "my-projects"].contains(&name_of(&path));
        if !is_file(&path) && !is_ignored {
            files.extend(pages_and_sources(path.to_str().unwrap()));
        } else if path.extension().is_some_and(|end| end == "md" || end == "rs") {
            files.push(path);
        }
    }
    files
}

fn name_of(recipe: &Path) -> &str {
    recipe.file_name().unwrap().to_str().unwrap()
}

fn rust_code(page: &str) -> String {
    page.split("```").filter(|block| block.starts_with("rust")).collect()
}

/// Returns the first name of each path, except for modules that the code imports, such as `oneshot`.
fn path_roots(code: &str) -> impl Iterator<Item = &str> {
    let words = |text| str::split(text, |c: char| !c.is_alphanumeric() && c != '_' && c != ':');
    let imports = code.lines().filter(|line| line.starts_with("use "));
    let names = imports.flat_map(words).filter_map(|path| path.rsplit("::").next());
    let imported: Vec<_> = names.collect();
    let roots = words(code).filter_map(|path| Some(path.split_once("::")?.0));
    roots.filter(move |root| !root.is_empty() && !imported.contains(root))
}

/// For each `cargo run -p PACKAGE --example NAME` on a page, the example must exist, and the command
/// must enable features if the example requires any. Nothing is run.
#[test]
fn every_command_that_runs_an_example_works_as_written() {
    let mut packages = recipes();
    packages.extend(subfolders(&["examples", "tools"]));
    let mut pages = entries(&["docs"]);
    pages.extend(packages.iter().map(|package| package.join("README.md")));
    pages.extend(packages.iter().map(|package| package.join("HOWTO.md")));
    pages.retain(|page| is_file(page) && page.extension().is_some_and(|end| end == "md"));

    let mut checked = 0;
    for page in pages {
        for rest in read(&page).split("cargo run ").skip(1) {
            let command = rest.split(['`', '\n']).next().unwrap();
            let Some(name) = option_value(command, "-p ") else { continue };
            let Some(example) = option_value(command, "--example ") else { continue };
            let context = format!("`cargo run {command}` in {}", page.display());

            // The package in the folder `interleave` is called `interleave-checker`.
            let folder = name.trim_end_matches("-checker");
            let package = packages.iter().find(|package| package.ends_with(folder));
            let package = package.unwrap_or_else(|| panic!("no such package: {context}"));
            let source = package.join(format!("examples/{example}.rs"));
            assert!(is_file(&source), "no such example: {context}");

            let requirement = format!("name = \"{example}\"\nrequired-features");
            let needs_features = read(package.join("Cargo.toml")).contains(&requirement);
            let has_features = command.contains("-F ") || command.contains("features");
            assert!(has_features || !needs_features, "a feature is missing: {context}");
            checked += 1;
        }
    }
    assert!(checked > 50, "only {checked} commands were found");
}

/// Returns the word that follows `option` in a command.
fn option_value<'a>(command: &'a str, option: &str) -> Option<&'a str> {
    let (_, rest) = command.split_once(option)?;
    rest.split(' ').next()
}
