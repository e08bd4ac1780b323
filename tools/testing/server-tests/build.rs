//! Turns code blocks of the pages into modules, so that the tests run what a reader pastes.

use std::path::Path;
use std::{env, fs};

/// The name of each module, with its page and the heading or other text above its code.
const BLOCKS: [[&str; 3]; 4] = [
    ["pool", "patterns/more/pool/README.md", "## In a service"],
    ["queries", "docs/async.md", "Run queries in a transaction"],
    ["request_reply", "patterns/more/request-reply/README.md", "## In a service"],
    ["rw_lock", "docs/backends.md", "## An RW lock on PostgreSQL"],
];

fn main() {
    let mut modules = String::new();
    for [name, page, marker] in BLOCKS {
        let file = format!("../../../{page}");
        println!("cargo::rerun-if-changed={file}");
        let text = fs::read_to_string(file).unwrap();
        let (_, section) = text.split_once(marker).expect(page);
        let block = section.split("```").find(|block| block.starts_with("rust")).unwrap();
        let (_language, code) = block.split_once('\n').unwrap();

        assert!(name != "pool" || code.contains("10.0.0.1:4000"), "`partitions` uses this address");
        // The newline lets the loop below find an item on the first line too.
        let mut code = format!("\n{code}").replace("10.0.0.1", "127.0.0.2");
        for item in ["async fn", "fn", "const"] {
            code = code.replace(&format!("\n{item} "), &format!("\npub {item} "));
        }
        modules += &format!("pub mod {name} {{\n{code}}}\n");
    }
    fs::write(Path::new(&env::var_os("OUT_DIR").unwrap()).join("pages.rs"), modules).unwrap();
}
