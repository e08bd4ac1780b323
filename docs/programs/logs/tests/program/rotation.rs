//! Each line of a file is stored once, whatever happens to the file.

use std::fs::{self, File};
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use crate::harness::{Program, gzip, numbered, pause, truncate};

#[test]
fn both_files_are_read_after_a_rotation() {
    let program = Program::start();
    for key in ["moved", "doubled"] {
        let live = format!("in/{key}.log");
        let rotated = format!("in/{key}.log.1");
        program.write(&live, numbered(key, 0..100));
        program.wait_for(key, "99 is done");
        if key == "moved" {
            fs::rename(program.path(&live), program.path(&rotated)).unwrap();
        } else {
            fs::copy(program.path(&live), program.path(&rotated)).unwrap();
            truncate(&program.path(&live));
        }
        program.write(&rotated, numbered(key, 100..101));
        program.write(&live, numbered(key, 101..102));
        program.assert_each_once(key, 102);
    }
}

#[test]
fn lines_that_are_compressed_before_they_were_read_are_not_lost() {
    let mut program = Program::start();
    program.write("in/app.log", numbered("app", 0..100));
    program.wait_for("app", "99 is done");

    program.process().pause();
    program.write("in/app.log", numbered("app", 100..200));
    fs::copy(program.path("in/app.log"), program.path("in/app.log.1")).unwrap();
    truncate(&program.path("in/app.log"));
    gzip(&program.path("in/app.log.1"));
    program.write("in/app.log", numbered("app", 200..300));
    program.process().resume();
    program.wait_for("app", "app 199 is done");

    program.restart();
    program.assert_each_once("app", 300);
}

#[test]
fn a_copy_is_not_read_again() {
    let mut program = Program::start();
    let live = program.path("in/app.log");
    let copy = program.path("in/app.log.1");

    // The copy is made while the program is down, and the truncation when it is back.
    program.write("in/app.log", numbered("app", 0..100));
    program.wait_for("app", "app 99 ");
    program.kill();
    program.write("in/app.log", numbered("app", 100..200));
    fs::copy(&live, &copy).unwrap();
    program.restart();
    program.wait_for("app", "app 199 ");
    truncate(&live);
    fs::rename(&copy, program.path("in/app.log.2")).unwrap();

    // The program reads more than the copy has, and is down during the truncation.
    program.write("in/app.log", numbered("app", 200..300));
    fs::copy(&live, &copy).unwrap();
    program.write("in/app.log", numbered("app", 300..301));
    program.wait_for("app", "app 300 ");
    program.kill();
    truncate(&live);
    program.restart();

    // Each further copy overwrites the same file, and finally the original is deleted.
    for start in [301, 401, 501] {
        truncate(&live);
        program.write("in/app.log", numbered("app", start..start + 100));
        program.wait_for("app", &format!("app {} ", start + 99));
        fs::copy(&live, &copy).unwrap();
    }
    fs::remove_file(&live).unwrap();
    program.assert_each_once("app", 601);
}

#[test]
fn a_file_that_gets_an_unrelated_name_is_not_read_again() {
    let mut program = Program::start();
    program.write("in/app.log", numbered("app", 0..100));
    program.wait_for("app", "app 99 ");
    program.kill();
    program.write("in/app.log", numbered("app", 100..200));
    fs::rename(program.path("in/app.log"), program.path("in/yesterday.txt")).unwrap();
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
        let _stop = scopeguard::guard((), |()| is_done.store(true, Ordering::Relaxed));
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
    // A writer without O_APPEND carries on at its old offset, which leaves zeros before it.
    for (key, appends) in [("appends", true), ("seeks", false)] {
        let path = program.path(&format!("in/{key}.log"));
        let mut file = File::options().create(true).append(appends).write(true).open(path).unwrap();
        for start in [0, 100, 200] {
            file.write_all(numbered(key, start..start + 100).as_bytes()).unwrap();
            program.wait_for(key, &format!("{key} {} ", start + 99));
            if start == 100 {
                program.kill();
            }
            file.set_len(0).unwrap();
            if start == 100 {
                program.restart();
            }
        }
        // The rest of a line may come after a restart.
        write!(file, "{key} 30").unwrap();
        program.restart();
        writeln!(file, "0 is done").unwrap();
        program.assert_each_once(key, 301);
    }
}
