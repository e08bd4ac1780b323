//! A cancelled read loses the bytes that it has consumed.
//!
//! A frame is a length byte followed by that number of bytes. `read_frame` keeps a partial frame in
//! its future, and `read_frame_fixed` keeps it in the connection, which outlives the future.
//!
//! `assert_found` requires the check to fail with `TRACE`, at the end of this file. A trace lists
//! the chain of awaits, outermost first, and then what went wrong.

use cancel_anywhere::{ByteByByte, Checker, Coverage, Failure, cancel_anywhere};
use tokio::io::AsyncReadExt;

struct Connection {
    socket: ByteByByte<&'static [u8]>,
    buffer: Vec<u8>,
}

impl Connection {
    async fn read_frame(&mut self) -> Vec<u8> {
        let length = self.socket.read_u8().await.unwrap();
        let mut body = vec![0; length.into()];
        self.socket.read_exact(&mut body).await.expect("the frame is cut off");
        body
    }

    async fn read_frame_fixed(&mut self) -> Vec<u8> {
        loop {
            if let Some(&length) = self.buffer.first()
                && self.buffer.len() > length.into()
            {
                return self.buffer.drain(..=usize::from(length)).skip(1).collect();
            }
            let count = self.socket.read_buf(&mut self.buffer).await.unwrap();
            assert!(count > 0, "the frame is cut off");
        }
    }
}

/// Cancels `read_frame` between any two bytes and calls it again, and checks that the frame is whole.
fn check(
    read_frame: impl AsyncFn(&mut Connection) -> Vec<u8> + Send + Sync + 'static,
) -> Result<Coverage, Failure> {
    Checker::new().run(async move || {
        let mut connection = Connection { socket: ByteByByte(b"\x02hi"), buffer: Vec::new() };
        let mut frame = None;
        while frame.is_none() {
            frame = cancel_anywhere(read_frame(&mut connection)).await;
        }
        assert_eq!(frame.unwrap(), b"hi");
    })
}

#[test]
fn the_bug_is_found() {
    crate::assert_found(check(Connection::read_frame), TRACE);
}

#[test]
fn the_fix_passes() {
    check(Connection::read_frame_fixed).unwrap();
}

const TRACE: &str = r#"
partial_read.rs:46  frame = cancel_anywhere(read_frame(&mut connection)).await;
partial_read.rs:21  self.socket.read_exact(&mut body).await.expect("the frame is cut off");
                    ---- cancelled here (forced yield) ----
partial_read.rs:21  panicked: the frame is cut off: Custom { kind: UnexpectedEof, error: "early eof" }
"#;
