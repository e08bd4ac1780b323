//! A cancelled `write_all` does not say how much it has written.
//!
//! `flush` therefore starts again from the first byte. `flush_fixed` uses `write_all_buf`, which
//! advances `unsent` after every write.
//!
//! The book's chapter "Cancel safety" quotes this code. `assert_found` requires the check to fail
//! with the trace that the chapter shows.

use cancel_anywhere::{ByteByByte, Checker, Coverage, Failure, cancel_anywhere};
use tokio::io::AsyncWriteExt;

struct Connection {
    socket: ByteByByte<Vec<u8>>,
    unsent: &'static [u8],
}

impl Connection {
    async fn flush(&mut self) {
        self.socket.write_all(self.unsent).await.unwrap();
        self.unsent = &[];
    }

    async fn flush_fixed(&mut self) {
        self.socket.write_all_buf(&mut self.unsent).await.unwrap();
    }
}

/// Cancels `flush` between any two bytes and calls it again, and checks that no byte is sent twice.
fn check(
    flush: impl AsyncFn(&mut Connection) + Send + Sync + 'static,
) -> Result<Coverage, Failure> {
    Checker::new().run(async move || {
        let mut connection = Connection { socket: ByteByByte(Vec::new()), unsent: b"hello" };
        while cancel_anywhere(flush(&mut connection)).await.is_none() {}

        let ByteByByte(sent) = connection.socket;
        assert_eq!(String::from_utf8_lossy(&sent), "hello");
    })
}

#[test]
fn the_bug_is_found() {
    crate::assert_found(check(Connection::flush));
}

#[test]
fn the_fix_passes() {
    check(Connection::flush_fixed).unwrap();
}
