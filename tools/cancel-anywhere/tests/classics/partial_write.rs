//! A cancelled `write_all` does not say how much it has written.
//!
//! `flush` therefore starts again from the first byte. `flush_fixed` uses `write_all_buf`, which
//! advances `unsent` after every write.
//!
//! `assert_found` requires the check to fail with `TRACE`, at the end of this file. A trace lists
//! the chain of awaits, outermost first, and then what went wrong.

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
    crate::assert_found(check(Connection::flush), TRACE);
}

#[test]
fn the_fix_passes() {
    check(Connection::flush_fixed).unwrap();
}

const TRACE: &str = r#"
partial_write.rs:34  while cancel_anywhere(flush(&mut connection)).await.is_none() {}
partial_write.rs:19  self.socket.write_all(self.unsent).await.unwrap();
                     ---- cancelled here (forced yield) ----
partial_write.rs:37  panicked: assertion `left == right` failed
                       left: "hhello"
                      right: "hello"
"#;
