//! Reads the sources that are streams of lines: syslog, systemd's journal and standard input.
//!
//! They deliver a stack trace line by line, perhaps mixed with the lines of other programs, so a
//! [`Joiner`] puts the lines of each entry together again.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use shutdown::Shutdown;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader, stdin};
use tokio::time::timeout;

use crate::entry::{Entry, MAX_LENGTH};
use crate::intake::Intake;
use crate::store::{Chunk, Update};
use crate::tail::ENTRY_TIMEOUT;

/// If a stream never pauses, its entries are stored after this time or size, even if that splits a
/// stack trace.
const MAX_DELAY: Duration = Duration::from_secs(1);
const MAX_SIZE: usize = 256 << 10;

/// One line of a stream.
pub(crate) struct Message {
    pub(crate) entry: Entry,
    /// The length of a prefix of the text, such as `cron[9]: `, that is repeated on every line.
    pub(crate) tag_length: usize,
    pub(crate) update: Option<Update>,
}

/// Collects messages, and joins those that continue the previous entry of the same source.
#[derive(Default)]
pub(crate) struct Joiner {
    chunk: Chunk,
    /// The index of each source's last entry in the chunk.
    last: HashMap<Arc<str>, usize>,
    started: Option<Instant>,
    size: usize,
}

/// Why reading a line has stopped.
enum Outcome {
    /// The line is complete, or has reached the maximum length.
    Line,
    /// No line was completed in time, so the last entry is unlikely to continue.
    Silence,
    /// The stream has ended or failed, or the program is stopping.
    End,
}

impl Message {
    pub(crate) fn plain(source: &str, line: &str) -> Self {
        Self { entry: Entry::new(&source.into(), line, None), tag_length: 0, update: None }
    }
}

impl Joiner {
    pub(crate) fn add(&mut self, message: Message) {
        let Message { entry, tag_length, update } = message;
        self.started.get_or_insert_with(Instant::now);
        self.size += entry.size();
        if update.is_some() {
            self.chunk.update = update;
        }
        let line = entry.text.get(tag_length..).unwrap_or(&entry.text);
        let last = self.last.get(&entry.source).map(|index| &mut self.chunk.entries[*index]);
        if let Some(last) = last.filter(|last| last.is_continued_by(line)) {
            last.push_line(line);
        } else {
            self.last.insert(Arc::clone(&entry.source), self.chunk.entries.len());
            self.chunk.entries.push(entry);
        }
    }

    pub(crate) fn is_due(&self) -> bool {
        self.size > MAX_SIZE || self.started.is_some_and(|time| time.elapsed() > MAX_DELAY)
    }

    pub(crate) fn take(&mut self) -> Chunk {
        std::mem::take(self).chunk
    }
}

/// Stores the lines of `reader` until it ends or the program stops.
pub(crate) async fn follow(
    reader: impl AsyncRead + Unpin,
    intake: Intake,
    parse: impl Fn(&str) -> Option<Message>,
) {
    let mut reader = BufReader::with_capacity(MAX_LENGTH, reader);
    let mut joiner = Joiner::default();
    let mut line = Vec::new();
    loop {
        let outcome = read_line(&mut reader, &mut line, &intake.logs.shutdown).await;
        match outcome {
            Outcome::Line => {
                add_line(&mut joiner, &line, &parse);
                line.clear();
                if joiner.is_due() {
                    intake.add(joiner.take()).await;
                }
            }
            Outcome::Silence => intake.add(joiner.take()).await,
            Outcome::End => break,
        }
    }
    if !line.is_empty() {
        add_line(&mut joiner, &line, &parse);
    }
    intake.add(joiner.take()).await;
}

pub(crate) async fn follow_stdin(intake: Intake) {
    follow(stdin(), intake, |line| Some(Message::plain("from=input", line))).await;
}

/// Appends to `line`. After a timeout, what was read stays there and the next call continues it.
async fn read_line(
    reader: &mut BufReader<impl AsyncRead + Unpin>,
    line: &mut Vec<u8>,
    shutdown: &Shutdown,
) -> Outcome {
    let mut limited = reader.take((MAX_LENGTH - line.len()) as u64);
    let read = timeout(ENTRY_TIMEOUT, limited.read_until(b'\n', line));
    let Some(result) = shutdown.run(read).await else { return Outcome::End };
    match result {
        Ok(Ok(_)) if !line.is_empty() => Outcome::Line,
        Ok(_) => Outcome::End,
        Err(_elapsed) => Outcome::Silence,
    }
}

fn add_line(joiner: &mut Joiner, line: &[u8], parse: impl Fn(&str) -> Option<Message>) {
    if let Some(message) = parse(String::from_utf8_lossy(line).trim_end()) {
        joiner.add(message);
    }
}
