//! Starts the program as a server, for both test binaries.

use std::process::Command;
use std::sync::{Arc, Mutex, Weak};

use test_support::Process;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_book");
pub(crate) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// The program while it serves the book. It is killed on drop.
pub(crate) struct Server {
    #[allow(dead_code, reason = "the browser tests only keep it alive")]
    pub(crate) process: Process,
    pub(crate) address: String,
}

impl Server {
    /// Starts a server that may open only 256 files, which is the default on macOS.
    pub(crate) fn start() -> Self {
        let mut shell = Command::new("sh");
        shell.args(["-c", "ulimit -n 256; exec \"$0\" --port 0", PROGRAM]).current_dir(ROOT);
        let (process, port) = Process::spawn_server(&mut shell);
        Self { process, address: format!("127.0.0.1:{port}") }
    }

    /// Returns a server that concurrent tests share, because each start builds the book.
    pub(crate) fn shared() -> Arc<Self> {
        // A static is never dropped, so a strong reference would leave the process running.
        static RUNNING: Mutex<Weak<Server>> = Mutex::new(Weak::new());

        let mut running = RUNNING.lock().unwrap();
        if let Some(server) = running.upgrade() {
            return server;
        }
        let server = Arc::new(Self::start());
        *running = Arc::downgrade(&server);
        server
    }
}
