//! Solves the exercise `log-writer`: a logger that writes every line before it shuts down.
//!
//! Closing the channel is the only stop signal. The receiver sees it only after all queued lines,
//! so it cannot overtake them as a separate flag could.

use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};

pub struct Logger {
    lines: Sender<String>,
    writer: JoinHandle<()>,
}

impl Logger {
    pub fn start(write: impl Fn(String) + Send + 'static) -> Self {
        let (lines, receiver) = mpsc::channel();
        let writer = thread::spawn(move || {
            for line in receiver {
                write(line);
            }
        });
        Self { lines, writer }
    }

    pub fn log(&self, line: String) {
        self.lines.send(line).unwrap();
    }

    /// Returns when all lines have been written.
    pub fn close(self) {
        drop(self.lines);
        self.writer.join().unwrap();
    }
}
