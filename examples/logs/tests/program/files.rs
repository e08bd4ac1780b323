//! Tests that each line of a file is stored once, whatever happens to the file's name.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::symlink;

use crate::harness::{Program, eventually, numbered, pause};

/// Longer than the program waits before it takes a rotated or deleted file to be complete.
const LONG_SILENCE_MILLIS: u64 = 14_000;

#[test]
fn a_symbolic_link_is_followed_across_rotations_of_its_target() {
    let mut program = Program::prepare();
    let rotate = |program: &Program, name| {
        fs::rename(program.path("pods/0.log"), program.path(name)).unwrap();
    };
    program.write("pods/0.log", &numbered("pod", 0..10));
    symlink("../pods/0.log", program.path("in/web-1.log")).unwrap();
    program.restart();
    program.assert_each_once("pod", 10);

    // The pod still writes to the old file for a moment.
    rotate(&program, "pods/0.log.20261221-175746");
    program.write("pods/0.log.20261221-175746", &numbered("pod", 10..20));
    program.write("pods/0.log", &numbered("pod", 20..30));
    program.assert_each_once("pod", 30);

    // This rotation happens while the program is down, and leaves the link dangling.
    program.kill();
    program.write("pods/0.log", &numbered("pod", 30..40));
    rotate(&program, "pods/0.log.20261221-180000");
    program.restart();
    program.assert_each_once("pod", 40);
    program.write("pods/0.log", &numbered("pod", 40..50));
    program.assert_each_once("pod", 50);
    assert!(program.text("pod:").lines().all(|line| line.contains("in/web-1.log ")));
}

#[test]
fn a_file_with_many_names_is_read_once() {
    let program = Program::start();
    program.write("pods/0.log", &numbered("pod", 0..10));
    symlink("../pods", program.path("in/folder")).unwrap();
    program.assert_each_once("pod", 10);

    symlink(program.path("pods/0.log"), program.path("in/a.log")).unwrap();
    fs::hard_link(program.path("pods/0.log"), program.path("in/b.log")).unwrap();
    symlink(".", program.path("in/cycle")).unwrap();
    program.write("pods/0.log", &numbered("pod", 10..20));
    program.assert_each_once("pod", 20);
}

#[test]
fn what_cannot_be_read_is_named_in_a_warning() {
    let program = Program::start();
    symlink("nowhere", program.path("in/dangling.log")).unwrap();
    symlink("loop.log", program.path("in/loop.log")).unwrap();
    program.write("in/archive.gz", "binary\0\n");
    for name in ["alone.log", "dangling.log", "loop.log", "archive.gz"] {
        assert!(eventually(|| program.log().contains(name)), "no warning about {name}");
    }
    assert_eq!(program.text(""), "");
}

#[test]
fn a_truncated_file_is_read_from_its_start_even_if_it_has_grown_again() {
    let mut program = Program::start();
    program.write("alone.log", &numbered("line", 0..10));
    program.assert_each_once("line", 10);
    program.kill();
    fs::write(program.path("alone.log"), numbered("line", 10..100)).unwrap();
    program.restart();
    program.assert_each_once("line", 100);
}

#[test]
fn a_deleted_file_is_read_to_its_end_including_an_unfinished_line() {
    let program = Program::start();
    let mut file = File::create(program.path("in/app.log")).unwrap();
    file.write_all(b"line:0;\n").unwrap();
    program.assert_each_once("line", 1);
    fs::remove_file(program.path("in/app.log")).unwrap();
    file.write_all(b"line:1;\nline:2;").unwrap();
    program.assert_each_once("line", 3);
}

#[test]
fn a_flooding_file_does_not_delay_the_others() {
    let mut program = Program::prepare();
    program.write("in/flood.log", &(format!("{:1000}\n", "flood").repeat(3000) + "the end\n"));
    for number in 0..100 {
        program.write(&format!("in/{number}.log"), &numbered("quiet", number..number + 1));
    }
    program.restart();
    assert!(eventually(|| !program.text("the+end").is_empty()));

    let text = program.text("");
    let before_last_quiet_line = &text[..text.rfind("quiet:").unwrap()];
    assert!(before_last_quiet_line.lines().count() < 200);
    assert_eq!(program.numbers("quiet").len(), 100);
}

#[test]
fn the_hole_that_truncation_leaves_before_a_writer_is_skipped() {
    let program = Program::start();
    // Without `O_APPEND`, the writer keeps its offset when the file is truncated.
    let mut file = File::create(program.path("alone.log")).unwrap();
    file.write_all(numbered("line", 0..10_000).as_bytes()).unwrap();
    program.assert_each_once("line", 10_000);
    file.set_len(0).unwrap();
    file.write_all(b"line:10000;\n").unwrap();
    program.assert_each_once("line", 10_001);
    assert!(!program.text("").contains('\0'));
}

#[test]
fn a_file_is_still_followed_long_after_it_got_an_unknown_name() {
    let program = Program::start();
    program.write("alone.log", "line:0;\n");
    program.assert_each_once("line", 1);
    fs::rename(program.path("alone.log"), program.path("alone.log.old")).unwrap();
    pause(LONG_SILENCE_MILLIS);
    program.write("alone.log.old", "line:1;\n");
    program.assert_each_once("line", 2);
}

#[test]
fn a_pause_within_a_line_does_not_split_it() {
    let program = Program::start();
    program.write("alone.log", "line:0;\nERR");
    program.assert_each_once("line", 1);
    pause(LONG_SILENCE_MILLIS);
    program.write("alone.log", "OR boom\nline:1;\n");
    program.assert_each_once("line", 2);
    assert!(program.text("boom").ends_with(" ERROR boom\n"));
}

#[test]
fn a_long_line_is_cut_between_characters() {
    let program = Program::start();
    // This character has three bytes, and 64 kB is not a multiple of three.
    program.write("alone.log", &("\u{20ac}".repeat(30_000) + "\nline:0;\n"));
    program.assert_each_once("line", 1);
    assert_eq!(program.text("").matches('\u{20ac}').count(), 30_000);
}
