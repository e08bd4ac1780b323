//! Turns each program on the pages for beginners into a test of the output that is shown below it.
//!
//! `tests/pictures/outputs.rs` includes the result. Blocks that are marked `compile_fail` or `no_run`
//! have no output, and are left to the doctests.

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

const PAUSED_MAIN: &str = r#"#[tokio::main(flavor = "current_thread", start_paused = true)]"#;

fn main() {
    // This is for `tests/pages.rs`.
    println!("cargo::rustc-env=BASICS={}", PAGES.join(" "));

    let mut tests = String::new();
    for page in PAGES {
        let file = format!("../../../docs/{page}.md");
        println!("cargo::rerun-if-changed={file}");
        let text = fs::read_to_string(file).unwrap().replace("\r\n", "\n");
        for (index, rest) in text.split("```rust\n").skip(1).enumerate() {
            let name = format!("{}_{}", page.replace('-', "_"), index + 1);
            tests += &test_module(&name, rest);
        }
    }

    let folder = env::var_os("OUT_DIR").unwrap();
    fs::write(Path::new(&folder).join("programs.rs"), tests).unwrap();
}

/// Returns a module with the program at the start of `text`, and a test that runs it.
fn test_module(name: &str, text: &str) -> String {
    let (program, rest) = text.split_once("```").unwrap();
    // If the output is missing, the test expects none, and fails.
    let output = rest.strip_prefix("\n\n```text\n").and_then(|rest| rest.split("```").next());
    let output = output.unwrap_or_default();

    let program = program.replace("#[tokio::main]", PAUSED_MAIN);
    let program = program.replace(r#"#[tokio::main(flavor = "current_thread")]"#, PAUSED_MAIN);
    format!(
        "mod {name} {{
            {program}
            #[test]
            fn prints_what_the_page_shows() {{ super::check(main, {output:?}); }}
        }}\n"
    )
}
