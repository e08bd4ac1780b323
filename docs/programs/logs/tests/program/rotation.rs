//! Each line of a file is stored once, whatever happens to the file.
//!
//! The tests write numbered lines, rotate the files as logrotate would, and then check that no
//! number is missing or repeated. Its `copytruncate` mode copies a log and then empties it in place.

use std::fs::{self, File};
use std::io::Write as _;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use crate::harness::{Program, append, gzip, numbered, pause, truncate};

const LIVE: &str = "in/app.log";
const COPY: &str = "in/app.log.1";

#[test]
fn both_files_are_read_after_a_rotation() {
    let program = Program::start();
    check_rotation(&program, "renamed", |live, rotated| fs::rename(live, rotated).unwrap());
    check_rotation(&program, "copytruncate", |live, rotated| {
        fs::copy(live, rotated).unwrap();
        truncate(live);
    });
}

/// Rotates the log `key`, and then writes one more line to the old file and one to the new.
fn check_rotation(program: &Program, key: &str, rotate: impl FnOnce(&Path, &Path)) {
    let live = format!("in/{key}.log");
    let rotated = format!("in/{key}.log.1");
    program.write(&live, numbered(key, 0..100));
    program.wait_for(key, "99 is done");

    rotate(&program.path(&live), &program.path(&rotated));
    program.write(&rotated, numbered(key, 100..101));
    program.write(&live, numbered(key, 101..102));

    program.assert_each_once(key, 102);
}

#[test]
fn lines_that_are_compressed_before_they_were_read_are_not_lost() {
    let mut program = Program::start();
    program.write(LIVE, numbered("app", 0..100));
    program.wait_for("app", "99 is done");

    program.process().pause();
    program.write(LIVE, numbered("app", 100..200));
    fs::copy(program.path(LIVE), program.path(COPY)).unwrap();
    truncate(&program.path(LIVE));
    gzip(&program.path(COPY));
    program.write(LIVE, numbered("app", 200..300));
    program.process().resume();
    program.wait_for("app", "app 199 is done");

    program.restart();
    program.assert_each_once("app", 300);
}

#[test]
fn a_half_written_archive_is_read_when_it_is_complete() {
    const ARCHIVE: &str = "in/app.log.1.gz";
    let program = Program::start();
    write_and_wait(&program, 0..100);
    // The archive is prepared outside the folder that the program reads.
    program.write("complete", numbered("app", 0..200));
    gzip(&program.path("complete"));
    let bytes = fs::read(program.path("complete.gz")).unwrap();
    let (first_half, second_half) = bytes.split_at(bytes.len() / 2);

    program.write(ARCHIVE, first_half);
    program.wait_for("from=logs", "app.log.1.gz cannot be read");
    program.write(ARCHIVE, second_half);
    fs::remove_file(program.path(LIVE)).unwrap();

    program.assert_each_once("app", 200);
}

#[test]
#[ignore = "takes over five minutes, so `.ci/nightly` runs it"]
fn invalid_archives_do_not_keep_the_positions_of_deleted_files() {
    let program = Program::start();
    program.write("in/empty.log.1.gz", "");
    program.write("in/corrupt.log.1.gz", "this was not written by gzip");
    write_and_wait(&program, 0..1);
    fs::remove_file(program.path(LIVE)).unwrap();
    // A deleted file stays open for ten seconds, and its position is kept for five more minutes.
    pause(330_000);

    // The same line is stored again only if its position was forgotten.
    write_and_wait(&program, 0..2);
    assert_eq!(program.numbers("app"), [0, 0, 1]);
}

#[test]
fn a_copy_is_not_read_again() {
    let mut program = Program::start();
    // The steps write consecutive lines to one log.
    copy_while_the_program_is_down(&mut program);
    truncate_while_the_program_is_down(&mut program);
    overwrite_the_copy_and_delete_the_original(&program);
    program.assert_each_once("app", 601);
}

/// The copy has lines that were not read yet, and the log is truncated after the restart.
fn copy_while_the_program_is_down(program: &mut Program) {
    write_and_wait(program, 0..100);
    program.kill();
    program.write(LIVE, numbered("app", 100..200));
    fs::copy(program.path(LIVE), program.path(COPY)).unwrap();
    program.restart();
    program.wait_for("app", "app 199 ");
    truncate(&program.path(LIVE));
    fs::rename(program.path(COPY), program.path("in/app.log.2")).unwrap();
}

/// The program has read one more line than the copy has.
fn truncate_while_the_program_is_down(program: &mut Program) {
    program.write(LIVE, numbered("app", 200..300));
    fs::copy(program.path(LIVE), program.path(COPY)).unwrap();
    write_and_wait(program, 300..301);
    program.kill();
    truncate(&program.path(LIVE));
    program.restart();
}

fn overwrite_the_copy_and_delete_the_original(program: &Program) {
    for numbers in [301..401, 401..501, 501..601] {
        truncate(&program.path(LIVE));
        write_and_wait(program, numbers);
        fs::copy(program.path(LIVE), program.path(COPY)).unwrap();
    }
    fs::remove_file(program.path(LIVE)).unwrap();
}

#[test]
fn a_file_that_gets_an_unrelated_name_is_not_read_again() {
    let mut program = Program::start();
    program.write(LIVE, numbered("app", 0..100));
    program.wait_for("app", "app 99 ");
    program.kill();
    program.write(LIVE, numbered("app", 100..200));
    fs::rename(program.path(LIVE), program.path("in/yesterday.txt")).unwrap();
    program.restart();
    program.assert_each_once("app", 200);
}

#[test]
fn two_logs_with_the_same_lines_are_both_read() {
    let program = Program::start();
    for name in ["syslog", "messages"] {
        program.write(&format!("in/{name}"), numbered("same", 0..100));
        program.wait_for(name, "same 99 ");
    }
    assert_eq!(program.numbers("same").len(), 200);
}

#[test]
fn files_may_be_renamed_during_a_scan() {
    const FILES: usize = 30;
    let mut program = Program::start();
    let folder = program.path("in");
    let path = |number: usize| folder.join(format!("app.log.{number}"));
    for file in 0..FILES {
        fs::write(path(file), numbered("app", 100 * file..100 * (file + 1))).unwrap();
    }
    let is_done = AtomicBool::new(false);
    thread::scope(|scope| {
        // The guard stops the thread even if an assertion fails, so that the scope can end.
        let _stop = scopeguard::guard((), |()| is_done.store(true, Ordering::Relaxed));
        // This thread keeps passing the names around, while each restart scans the folder anew.
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                for file in (0..FILES).rev() {
                    fs::rename(path(file), path(file + 1)).unwrap();
                }
                fs::rename(path(FILES), path(0)).unwrap();
                pause(3);
            }
        });
        for round in 0..5 {
            program.restart();
            program.write("in/rounds.log", format!("round {round}\n"));
            program.wait_for("round", &format!("round {round}"));
        }
    });
    program.assert_each_once("app", 100 * FILES);
}

#[test]
fn a_truncated_file_is_read_from_its_start() {
    let mut program = Program::start();
    let appending = append(&program.path("in/appends.log"));
    check_truncations(&mut program, "appends", &appending);

    // A writer without O_APPEND carries on at its old offset, which leaves zeros before it.
    let seeking = File::create(program.path("in/seeks.log")).unwrap();
    check_truncations(&mut program, "seeks", &seeking);
}

/// Truncates the log `key` three times, while its writer keeps it open as `file`.
fn check_truncations(program: &mut Program, key: &str, mut file: &File) {
    // The program is running during the first truncation, and down during the second.
    file.write_all(numbered(key, 0..100).as_bytes()).unwrap();
    program.wait_for(key, &format!("{key} 99 "));
    file.set_len(0).unwrap();

    file.write_all(numbered(key, 100..200).as_bytes()).unwrap();
    program.wait_for(key, &format!("{key} 199 "));
    program.kill();
    file.set_len(0).unwrap();
    program.restart();

    // After the third, a restart falls into the middle of line 300.
    file.write_all(numbered(key, 200..300).as_bytes()).unwrap();
    program.wait_for(key, &format!("{key} 299 "));
    file.set_len(0).unwrap();
    write!(file, "{key} 30").unwrap();
    program.restart();
    writeln!(file, "0 is done").unwrap();

    program.assert_each_once(key, 301);
}

/// Appends numbered lines to [`LIVE`], and waits until the last of them is stored.
#[track_caller]
fn write_and_wait(program: &Program, numbers: Range<usize>) {
    let last = numbers.end - 1;
    program.write(LIVE, numbered("app", numbers));
    program.wait_for("app", &format!("app {last} "));
}
