//! Generates the gRPC types, clients and servers from the `.proto` files.
//!
//! `protox` parses the files, so `protoc` does not have to be installed.
//!
//! It also extracts the chapter's code for etcd, for `tests/servers/etcd.rs`.

use std::path::Path;
use std::{env, fs};

const CHAPTER: &str = "../../docs/backends.md";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    for file in ["etcd.proto", "shop.proto"] {
        println!("cargo::rerun-if-changed={file}");
        let descriptors = protox::compile([file], ["."])?;
        tonic_prost_build::configure().compile_fds(descriptors)?;
    }

    println!("cargo::rerun-if-changed={CHAPTER}");
    let chapter = fs::read_to_string(CHAPTER)?;
    let (_, section) = chapter.split_once("## Using etcd").ok_or("etcd's section is missing")?;
    let code: String =
        section.split("```").filter_map(|block| block.strip_prefix("rust")).collect();
    fs::write(Path::new(&env::var("OUT_DIR")?).join("chapter.rs"), code)?;
    Ok(())
}
