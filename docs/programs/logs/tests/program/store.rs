//! The store on disk: its size, its permissions, and damage to it.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Stdio;

use crate::harness::{FULL_DISK, Program, TOKEN, eventually, filler, numbered};

#[test]
fn a_flood_neither_delays_nor_evicts_another_source() {
    let mut program = Program::prepare("keep = 5");
    program.restart();
    program.write("in/calm.log", "all is well\n");
    program.wait_for("well", "all is well");

    program.process().pause();
    program.write("in/flood.log", filler("flood", 16));
    program.write("in/calm.log", "still calm\n");
    program.write("in/calm.log", "and calm again\n");
    program.process().resume();

    let last_of_flood = line_number(&program.wait_for("\"flood 4095\"", "flood"));
    let calm_line = line_number(&program.wait_for("still", "still calm"));
    assert!(calm_line < last_of_flood - 3000);
    assert!(size_of_blocks(&program) <= 5 << 20);
    assert_eq!(program.search("\"flood 0\""), "");
    assert!(program.search("well").contains("all is well"));
}

#[test]
fn a_full_disk_and_a_kill_lose_nothing() {
    let mut program = Program::start();
    program.write("in/app.log", numbered("app", 0..5_000));
    program.wait_for("app", "app 4999 ");
    program.fill_disk(50_000);
    program.write("in/app.log", numbered("app", 5_000..10_000));
    assert!(eventually(|| program.get("/").contains("Nothing new is stored")));

    // It starts although the disk is still full, and can be searched.
    program.restart_after(FULL_DISK);
    program.wait_until_not_ready();
    assert!(program.search("app").contains("app 4999 "));

    program.free_disk();
    program.assert_each_once("app", 10_000);
    assert!(program.get("/health").contains("live, ready"));
}

#[test]
fn a_damaged_block_is_reported_and_the_others_are_still_searched() {
    let mut program = Program::start();
    program.move_recent_lines_to_blocks();
    let block =
        blocks(&program).into_iter().max_by_key(|path| path.metadata().unwrap().len()).unwrap();
    let intact = fs::read(&block).unwrap();

    // In the length of the header, in the header, and in the lines.
    for offset in [6, 20, intact.len() - 10] {
        let mut damaged = intact.clone();
        damaged[offset] ^= 1;
        fs::write(&block, damaged).unwrap();
        program.restart();
        let result = program.search("filler");
        assert!(result.contains("filler 1791 "));
        assert!(result.lines().last().unwrap().starts_with("# Lines may be missing"));
        assert!(program.get("/?q=filler+7").contains("cannot be read"));
    }
}

#[test]
fn only_the_owner_can_read_the_store() {
    let program = Program::start();
    let mode = fs::metadata(program.path("logs")).unwrap().permissions().mode();
    let group_and_others = 0o077;
    assert_eq!(mode & group_and_others, 0);
}

#[test]
fn a_store_in_another_format_is_refused_and_left_alone() {
    for (file, expected) in [("logs/format", "version 99"), ("logs/1.lines", "an older store")] {
        let program = Program::prepare("");
        fs::create_dir(program.path("logs")).unwrap();
        program.write(file, "logs store, version 99\n");
        let output = program.command("").stderr(Stdio::piped()).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stderr).contains(expected));
        assert_eq!(fs::read_dir(program.path("logs")).unwrap().count(), 1);
    }
}

#[test]
fn the_documented_configurations_are_accepted() {
    let readme = include_str!("../../README.md").split("```toml").nth(1).unwrap();
    let help = include_str!("../../help.txt").split("logs.toml is:").nth(1).unwrap();
    for example in [readme.split("```").next().unwrap(), help.split("Search ").next().unwrap()] {
        let mut program = Program::prepare("");
        // Keep the example away from the machine's real ports, logs and journal.
        let mut config = example
            .replace("CHANGE-ME", TOKEN)
            .replace("0.0.0.0:5514", "127.0.0.1:0")
            .replace("/var/log", "in")
            .replace("journal = true", "journal = false")
            .replace("listen =", "# listen =");
        config += &format!("\nlisten = '{}'", program.address);
        fs::write(program.path("logs.toml"), config).unwrap();
        program.restart_after("");
        assert!(program.get("/health").contains("live, ready"));
    }
}

/// Returns the paths of the block files in the store.
fn blocks(program: &Program) -> Vec<PathBuf> {
    let paths = fs::read_dir(program.path("logs")).unwrap().map(|item| item.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "block")).collect()
}

fn size_of_blocks(program: &Program) -> u64 {
    blocks(program).iter().filter_map(|path| Some(path.metadata().ok()?.len())).sum()
}

/// Returns the number that the store gave to the first line of a search result.
fn line_number(result: &str) -> u64 {
    result.split(' ').next().unwrap().parse().unwrap()
}
