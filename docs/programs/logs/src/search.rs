//! Searches the store, and returns lines in the order of their timestamps.
//!
//! Lines arrive out of order, so the time ranges of blocks overlap. A search for the newest lines
//! visits the blocks with the latest ends first, keeps the best matches so far, and skips every
//! block that cannot improve on them.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::Arc;
use std::{fmt, io};

use anyhow::Context as _;

use crate::block::{Block, Header};
use crate::entry::Line;
use crate::query::Query;
use crate::store::Store;

/// The maximum size of the lines that one search returns.
const MAX_SIZE: usize = 8 << 20;

/// A line's place in time order. In a URL it is written `TIME_NUMBER`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cursor {
    time: i64,
    number: u64,
}

/// Which matches are returned if there are more than the limit.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Window {
    Newest,
    /// The newest ones before this line.
    Before(Cursor),
    /// The oldest ones from this line on.
    From(Cursor),
}

#[derive(Debug)]
pub(crate) struct Search {
    pub(crate) query: Query,
    pub(crate) window: Window,
    /// Only lines that arrived after the line with this number are considered.
    pub(crate) after_number: u64,
    pub(crate) limit: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) lines: BTreeMap<Cursor, Line>,
    /// Whether further lines match.
    pub(crate) has_more: bool,
    /// A warning for each block that could not be read.
    pub(crate) warnings: Vec<String>,
    /// The number of the last line that had arrived when the search began.
    pub(crate) last_number: u64,
    size: usize,
    /// The nearest match that did not fit. Lines beyond it would leave a hole in the result.
    cutoff: Option<Cursor>,
}

impl Search {
    /// Runs to completion, however long that takes, unless `is_abandoned` returns true.
    pub(crate) fn run(&self, store: &Store, is_abandoned: impl Fn() -> bool) -> Found {
        // One lock covers both the recent lines and the list of blocks, so that lines which are
        // being moved from one to the other are seen exactly once.
        let contents = store.contents();
        let mut found = Found { last_number: contents.last_number, ..Found::default() };
        let start = contents.recent.partition_point(|line| line.number <= self.after_number);
        self.collect(&contents.recent[start..], &mut found);
        let candidates =
            contents.blocks.iter().filter(|block| self.may_match(&block.header, &found));
        let mut blocks: Vec<Arc<Block>> = candidates.cloned().collect();
        drop(contents);

        match self.window {
            Window::From(_) => blocks.sort_by_key(|block| block.header.earliest),
            _ => {
                blocks
                    .sort_by_key(|block| Reverse((block.header.latest, block.header.last_number)));
            }
        }
        for block in blocks {
            if is_abandoned() {
                break;
            }
            if !self.may_match(&block.header, &found) {
                continue;
            }
            match block.read(&self.query) {
                Ok(lines) => self.collect(&lines, &mut found),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {} // it was just evicted
                Err(error) => found.warnings.push(format!(
                    "Lines may be missing, because {} cannot be read: {error}",
                    block.path.display()
                )),
            }
        }
        found
    }

    fn may_match(&self, header: &Header, found: &Found) -> bool {
        let first = Cursor { time: header.earliest, number: header.first_number };
        let last = Cursor { time: header.latest, number: header.last_number };
        header.last_number > self.after_number
            && self.query.overlaps(header.earliest, header.latest)
            && self.wants_any(first, last, found)
    }

    /// Whether a line from `first` to `last` could still get into the result.
    fn wants_any(&self, first: Cursor, last: Cursor, found: &Found) -> bool {
        match self.window {
            Window::Newest => found.cutoff.is_none_or(|cutoff| last > cutoff),
            Window::Before(end) => first < end && found.cutoff.is_none_or(|cutoff| last > cutoff),
            Window::From(start) => {
                last >= start && found.cutoff.is_none_or(|cutoff| first < cutoff)
            }
        }
    }

    fn collect(&self, lines: &[Line], found: &mut Found) {
        // Starting at the likely better end lets the cutoff reject most of the other lines.
        match self.window {
            Window::From(_) => lines.iter().for_each(|line| self.consider(line, found)),
            _ => lines.iter().rev().for_each(|line| self.consider(line, found)),
        }
    }

    fn consider(&self, line: &Line, found: &mut Found) {
        let cursor = Cursor::of(line);
        let is_wanted = line.number > self.after_number && self.wants_any(cursor, cursor, found);
        if !is_wanted || !self.query.matches(&line.entry) {
            return;
        }
        found.size += line.entry.size();
        found.lines.insert(cursor, line.clone());
        while found.lines.len() > self.limit || found.size > MAX_SIZE {
            let farthest = match self.window {
                Window::From(_) => found.lines.pop_last(),
                _ => found.lines.pop_first(),
            };
            let (cursor, line) = farthest.expect("an empty result is within the limits");
            found.size -= line.entry.size();
            found.cutoff = Some(cursor);
            found.has_more = true;
        }
    }
}

impl Found {
    /// The cursor that continues the search with older lines, if there are any.
    pub(crate) fn older(&self) -> Option<Cursor> {
        self.lines.keys().next().copied().filter(|_| self.has_more)
    }
}

impl Cursor {
    pub(crate) fn of(line: &Line) -> Self {
        Self { time: line.entry.time, number: line.number }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.time, self.number)
    }
}

impl FromStr for Cursor {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let parse = || {
            let (time, number) = text.split_once('_')?;
            Some(Self { time: time.parse().ok()?, number: number.parse().ok()? })
        };
        parse().with_context(|| format!("`{text}` is not a cursor from an earlier result"))
    }
}
