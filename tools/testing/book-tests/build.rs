//! Turns each program on the pages for beginners into a test of the output that is shown below it.
//!
//! `tests/pictures/outputs.rs` includes the result. Blocks that are marked `compile_fail` or `no_run`
//! have no output, and are left to the doctests.
//!
//! It also copies the example behind each core pattern's picture, once for each position of its slider.

use std::path::Path;
use std::{env, fs};

const PAGES: [&str; 9] = [
    "threads",
    "arc-mutex",
    "send-sync",
    "atomics",
    "message-passing",
    "condvar",
    "deadlock",
    "async-basics",
    "await",
];

/// Each of these pages links to its example with the words "this program".
const CORE_PATTERNS: [&str; 11] = [
    "patterns/fan-out",
    "patterns/pipeline",
    "patterns/worker-pool",
    "patterns/rate-limiter",
    "patterns/broadcast-hub",
    "patterns/semaphore",
    "patterns/rw-lock",
    "consensus/two-phase-commit",
    "consensus/raft",
    "election/bully",
    "election/ring",
];

/// A program without a slider is treated as if it had this one, with a single position.
const NO_SLIDER: &str = "const NONE: usize = 0; // Try 0 to 0.";

const PAUSED_MAIN: &str = r#"#[tokio::main(flavor = "current_thread", start_paused = true)]"#;

fn main() {
    // This is for `tests/pages.rs`.
    println!("cargo::rustc-env=BASICS={}", PAGES.join(" "));

    let mut tests = String::new();
    for page in PAGES {
        let text = read(&format!("docs/{page}.md"));
        for (index, rest) in text.split("```rust\n").skip(1).enumerate() {
            let name = format!("{}_{}", page.replace('-', "_"), index + 1);
            tests += &test_module(&name, rest);
        }
    }
    for folder in CORE_PATTERNS {
        tests += &core_pattern(folder);
    }

    let folder = env::var_os("OUT_DIR").unwrap();
    fs::write(Path::new(&folder).join("programs.rs"), tests).unwrap();
}

fn read(file: &str) -> String {
    let path = format!("../../../{file}");
    println!("cargo::rerun-if-changed={path}");
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{file}: {error}"));
    text.replace("\r\n", "\n")
}

fn with_paused_clock(program: &str) -> String {
    let program = program.replace("#[tokio::main]", PAUSED_MAIN);
    program.replace(r#"#[tokio::main(flavor = "current_thread")]"#, PAUSED_MAIN)
}

/// Returns a module with the program at the start of `text`, and a test that runs it.
fn test_module(name: &str, text: &str) -> String {
    let (program, rest) = text.split_once("```").unwrap();
    // If the output is missing, the test expects none, and fails.
    let output = rest.strip_prefix("\n\n```text\n").and_then(|rest| rest.split("```").next());
    let output = output.unwrap_or_default();

    let program = with_paused_clock(program);
    format!(
        "mod {name} {{
            {program}
            #[test]
            fn prints_what_the_page_shows() {{ assert_eq!(super::printed_by(main), {output:?}); }}
        }}\n"
    )
}

/// Returns a module for each position of a page's slider, and a `Program` that lists them.
fn core_pattern(folder: &str) -> String {
    let page = read(&format!("{folder}/README.md"));
    let (_, link) = page.split_once("[this program](").expect("the page links to its program");
    let (example, _) = link.split_once(')').unwrap();
    let code = read(&format!("{folder}/{example}"));

    let (_group, recipe) = folder.split_once('/').unwrap();
    let name = recipe.replace('-', "_");
    assert!(code.matches("; // Try ").count() <= 1, "{example} can have only one slider");
    let slider = code.lines().find(|line| line.contains("; // Try ")).unwrap_or(NO_SLIDER);
    let words: Vec<_> = slider.split(' ').map(|word| word.trim_matches([':', ';', '.'])).collect();
    let ["const", constant, _, "=", default, "//", "Try", first, "to", last] = words[..] else {
        panic!("`{slider}` must have the form `const NAME: usize = 2; // Try 1 to 5.`");
    };

    let mut modules = String::new();
    let mut positions = String::new();
    for value in first.parse::<usize>().unwrap()..=last.parse().unwrap() {
        let moved = slider.replace(&format!("= {default};"), &format!("= {value};"));
        let copy = with_paused_clock(&code.replace(slider, &moved));
        modules += &format!(
            "mod {name}_{value} {{
                {copy}
                #[allow(unused_imports)]
                use crate::paused_clock::recipes::{{pipeline, raft, rw_lock, worker_pool}};
                pub fn run() {{ main() }}
            }}\n"
        );
        positions += &format!("Position {{ value: {value}, main: {name}_{value}::run }},");
    }
    format!(
        "{modules}pub(crate) const {}: Program = Program {{
            recipe: {recipe:?}, constant: {constant:?}, default: {default}, positions: &[{positions}]
        }};\n",
        name.to_uppercase()
    )
}
