//! Tests what the store keeps, and what it refuses to open.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use wal::{Options, Record, Wal};

use crate::harness::{Program, documents, eventually, numbered};

#[test]
fn a_damaged_store_is_refused_or_has_every_acknowledged_line() {
    const COUNT: usize = 1 << 14;
    let mut program = Program::start();
    // The requests double in size, so that files of any size get some of the lines.
    for end in (0..=COUNT.ilog2()).map(|exponent| 1 << exponent) {
        let response = program.request("POST /_bulk", &documents("order", end / 2..end));
        assert_eq!(response.unwrap().status, 200);
    }
    assert!(program.terminate().success());
    let store = program.path("store");
    let originals = read_all_files(&store);

    let mut silent_losses = Vec::new();
    for (victim, bytes) in &originals {
        for (damage, damaged) in damaged_versions(bytes) {
            program.kill();
            for (path, _) in read_all_files(&store) {
                fs::remove_file(path).unwrap();
            }
            for (path, bytes) in &originals {
                fs::write(path, bytes).unwrap();
            }
            match damaged {
                Some(bytes) => fs::write(victim, bytes).unwrap(),
                None => fs::remove_file(victim).unwrap(),
            }
            if program.try_restart() && !program.numbers("order").into_iter().eq(0..COUNT) {
                silent_losses.push(format!("{}: {damage}", victim.display()));
            }
        }
    }
    assert!(silent_losses.is_empty(), "started without some lines: {silent_losses:#?}");
}

#[test]
fn deleting_old_lines_keeps_the_position_of_a_quiet_file() {
    let mut program = Program::prepare();
    program.keep_megabytes = 1;
    program.restart();
    program.write("alone.log", &numbered("quiet", 0..10));
    program.assert_each_once("quiet", 10);
    program.write("in/flood.log", &(format!("{:1000}\n", "flood").repeat(8000) + "the end\n"));
    assert!(eventually(|| program.text("the+end").contains("the end")));

    program.restart();
    program.write("alone.log", &numbered("later", 0..1));
    program.assert_each_once("later", 1);
    assert_eq!(program.text("quiet:"), "# Older lines were deleted to make space.\n");
    assert!((900..5000).contains(&program.text("flood").lines().count()));
}

#[test]
fn only_the_owner_has_access_to_the_store() {
    let mut program = Program::start();
    let store = program.path("store");
    assert_eq!(fs::metadata(&store).unwrap().permissions().mode() & 0o777, 0o700);
    fs::set_permissions(&store, Permissions::from_mode(0o755)).unwrap();
    assert!(!program.try_restart());
    assert!(program.log().contains("chmod 700"));
}

#[test]
fn a_store_in_another_format_is_refused() {
    let mut program = Program::start();
    program.kill();
    let options = Options::new(u32::from_be_bytes(*b"logs").into());
    let (wal, _) = Wal::open(program.path("store/wal"), &options, |_| ()).unwrap();
    wal.force(&[Record::new(1, b"an older format")]).unwrap();
    wal.shutdown().unwrap();
    assert!(!program.try_restart());
    assert!(program.log().contains("format version 1"));
}

/// Returns the ways to damage a file, each with the new contents. `None` stands for deleting it.
fn damaged_versions(bytes: &[u8]) -> Vec<(String, Option<Vec<u8>>)> {
    let mut versions = vec![("deleted".to_owned(), None)];
    // Damage to unused space at the end of a file would prove nothing.
    let Some(last_used) = bytes.iter().rposition(|byte| *byte != 0) else { return versions };
    for (place, offset) in [("start", 0), ("middle", last_used / 2), ("end", last_used)] {
        let mut zeroed = bytes.to_vec();
        zeroed.chunks_mut(4096).nth(offset / 4096).unwrap().fill(0);
        let mut flipped = bytes.to_vec();
        flipped[offset] ^= 1;
        versions.push((format!("truncated at its {place}"), Some(bytes[..offset].to_vec())));
        versions.push((format!("block zeroed at its {place}"), Some(zeroed)));
        versions.push((format!("bit flipped at its {place}"), Some(flipped)));
    }
    versions
}

fn read_all_files(folder: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(read_all_files(&path));
        } else {
            files.push((path.clone(), fs::read(path).unwrap()));
        }
    }
    files
}
