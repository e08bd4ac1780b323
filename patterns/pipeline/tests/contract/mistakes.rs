//! Well-known ways in which a pipeline loses or corrupts its input. Each test first reads the input
//! correctly, and then shows the wrong behavior.

use std::io::{BufRead, ErrorKind};

/// A loop reads rows for as long as they are `Ok`, and never asks why they ended.
///
/// After a lost connection it stops without an error, so half of the rows look like all of them.
/// Treat the error as a result and pass it on, as `?` and `collect` do.
#[test]
fn a_truncated_read_looks_complete() {
    let table = [Ok(1), Ok(2), Err("connection lost"), Ok(4)];
    let checked: Result<Vec<_>, _> = table.into_iter().collect();
    assert_eq!(checked, Err("connection lost"));

    let mut rows = table.into_iter();
    let mut loaded = Vec::new();
    while let Some(Ok(row)) = rows.next() {
        loaded.push(row);
    }
    assert_eq!(loaded, [1, 2], "rows are missing, and no error was reported");
}

/// A CSV file is split into lines, which are handed to the workers as records.
///
/// A quoted field can contain a line break, so one record falls apart into two. Let a CSV parser
/// split the file.
#[test]
fn lines_are_not_records() {
    let file = "\"a lamp,\nwith cable\",3\na chair,4\n";
    let parser = csv::ReaderBuilder::new().has_headers(false).from_reader(file.as_bytes());
    assert_eq!(parser.into_records().count(), 2);

    assert_eq!(file.lines().count(), 3, "two records became three lines");
}

/// A line that cannot be read ends the loop, which looks like the end of the file.
///
/// In Go, a line of more than 64 KB does this to a `bufio.Scanner`. Here it is a line that is not
/// valid UTF-8. Pass the error on instead of discarding it.
#[test]
fn an_unreadable_line_ends_the_file() {
    let file: &[u8] = b"Anna,3\nJos\xe9,4\nZoe,5\n";
    let checked: Result<Vec<_>, _> = file.lines().collect();
    assert_eq!(checked.unwrap_err().kind(), ErrorKind::InvalidData);

    let lines: Vec<_> = file.lines().map_while(Result::ok).collect();
    assert_eq!(lines, ["Anna,3"], "two lines are missing, and no error was reported");
}
