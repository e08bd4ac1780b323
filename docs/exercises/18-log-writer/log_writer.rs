//! A logger hands its lines to a background thread, which writes them. After a shutdown, the last
//! lines are often missing.
//!
//! Fix the logger, so that `close` loses no line. It must still write in the background, in order.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};

pub struct Logger {
    lines: Sender<String>,
    is_closed: Arc<AtomicBool>,
    writer: JoinHandle<()>,
}

impl Logger {
    pub fn start(write: impl Fn(String) + Send + 'static) -> Self {
        let (lines, receiver) = mpsc::channel();
        let is_closed = Arc::new(AtomicBool::new(false));
        let should_stop = Arc::clone(&is_closed);
        let writer = thread::spawn(move || {
            while !should_stop.load(Ordering::SeqCst) {
                let Ok(line) = receiver.recv() else { break };
                write(line);
            }
        });
        Self { lines, is_closed, writer }
    }

    pub fn log(&self, line: String) {
        self.lines.send(line).unwrap();
    }

    /// Returns when all lines have been written.
    pub fn close(self) {
        self.is_closed.store(true, Ordering::SeqCst);
        drop(self.lines);
        self.writer.join().unwrap();
    }
}
