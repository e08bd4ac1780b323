//! Generates numbered log lines, and reads their numbers back.
//!
//! Every line starts with a key, which is a word to search for, and a sequence number. A lost line
//! therefore shows up as a gap in the numbers, and a duplicated line as a repetition.

use std::ops::Range;

use serde_json::json;

/// The number of random characters in a line of [`filler`].
const FILLER_LINE_LENGTH: usize = 4096;
const FILLER_LINES_PER_MEGABYTE: usize = (1 << 20) / FILLER_LINE_LENGTH;

/// Returns the line `KEY NUMBER is done` for each of the numbers.
pub(crate) fn numbered(key: &str, numbers: Range<usize>) -> String {
    let mut text = String::new();
    for number in numbers {
        text += &format!("{key} {number} is done\n");
    }
    text
}

/// Returns the lines of [`numbered`] as the body of a `_bulk` request.
pub(crate) fn documents(key: &str, numbers: Range<usize>) -> String {
    let action = json!({ "index": {} });
    let mut body = String::new();
    for line in numbered(key, numbers).lines() {
        let document = json!({ "message": line });
        body += &format!("{action}\n{document}\n");
    }
    body
}

/// Returns long random lines, which fill the store quickly because they compress badly.
pub(crate) fn filler(key: &str, megabytes: usize) -> String {
    let mut text = String::new();
    for number in 0..megabytes * FILLER_LINES_PER_MEGABYTE {
        text += &format!("{key} {number} ");
        text.extend((0..FILLER_LINE_LENGTH).map(|_| fastrand::alphanumeric()));
        text.push('\n');
    }
    text
}

/// Returns the number that follows the last occurrence of `key` in a line, if there is one.
pub(super) fn number_after(key: &str, line: &str) -> Option<usize> {
    let (_, after_key) = line.rsplit_once(&format!("{key} "))?;
    let word = after_key.split(' ').next()?;
    word.parse().ok()
}
