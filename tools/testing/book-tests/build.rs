//! Turns each program on the pages for beginners into a test of the output that is shown below it.
//!
//! `tests/pictures/outputs.rs` includes the result. Blocks that are marked `compile_fail` or `no_run`
//! have no output, and are left to the doctests.
//!
//! It also copies the example on each core pattern's page, once for each position of its slider.

use std::collections::BTreeMap;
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
    let source = read(&format!("{folder}/{example}"));
    let (comment, code) = source.split_once("\n\n").unwrap();
    assert!(comment.starts_with("//!"), "{example} must start with a comment");

    let name = folder.rsplit('/').next().unwrap().replace('-', "_");
    let mut modules = String::new();
    let mut positions = String::new();
    for (value, copy) in copies(code) {
        let is_default = copy == code;
        let copy = with_paused_clock(&copy);
        modules += &format!(
            "mod {name}_{value} {{
                #[allow(unused_imports)]
                use crate::paused_clock::recipes::{{pipeline, raft, rw_lock, worker_pool}};
                {copy}
                #[allow(clippy::unit_arg)] // Only some programs return a `Result`.
                pub fn run() {{
                    use std::process::{{ExitCode, Termination}};
                    assert_eq!(main().report(), ExitCode::SUCCESS);
                }}
            }}\n"
        );
        positions += &format!(
            "Position {{ value: {value}, is_default: {is_default}, main: {name}_{value}::run }},"
        );
    }
    format!(
        "{modules}pub(crate) const {}: Program =
            Program {{ folder: {folder:?}, code: {code:?}, positions: &[{positions}] }};\n",
        name.to_uppercase()
    )
}

/// Returns a program's code for each value of its slider. Without a slider, there is one copy.
fn copies(code: &str) -> BTreeMap<usize, String> {
    let sliders: Vec<_> = code.lines().filter(|line| line.contains("; // Try ")).collect();
    let line = match sliders[..] {
        [] => return BTreeMap::from([(0, code.to_owned())]),
        [line] => line,
        _ => panic!("a program can have only one slider: {sliders:?}"),
    };
    let words: Vec<_> = line.split(' ').map(|word| word.trim_matches([';', '.'])).collect();
    let ["const", _, _, "=", default, "//", "Try", first, "to", last] = words[..] else {
        panic!("`{line}` must have the form `const NAME: usize = 2; // Try 1 to 5.`");
    };
    let values = first.parse().unwrap()..=last.parse().unwrap();
    assert!(values.contains(&default.parse::<usize>().unwrap()), "`{line}` is outside its range");

    let line_with = |value| line.replace(&format!("= {default};"), &format!("= {value};"));
    values.map(|value| (value, code.replace(line, &line_with(value)))).collect()
}
