//! Checks two ways in which a chat server can read lines inside a `select!` loop.
//!
//! The checker cancels the read before each byte in turn. With `read_line` that loses the start of
//! a line, and the program prints the trace. With `next_line` every run passes.
//!
//! `cargo run -p cancel-anywhere --example lines`

use std::io;

use cancel_anywhere::{ByteByByte, Checker, cancel_anywhere};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};

const INPUT: &[u8] = b"hello\nbye\n";

type Socket = BufReader<ByteByByte<&'static [u8]>>;

/// The start of a line is kept in the future, and is dropped with it.
async fn read_message(socket: &mut Socket) -> io::Result<Option<String>> {
    let mut line = String::new();
    let length = socket.read_line(&mut line).await?;
    Ok((length > 0).then(|| line.trim_end().to_owned()))
}

/// The start of a line is kept in `Lines`, which outlives the future.
async fn read_message_fixed(lines: &mut Lines<Socket>) -> io::Result<Option<String>> {
    lines.next_line().await
}

/// Reads as a `select!` loop does: whenever another branch wins, it starts a new read.
async fn receives_every_message<S>(
    mut source: S,
    read: impl AsyncFn(&mut S) -> io::Result<Option<String>>,
) {
    let mut messages = Vec::new();
    loop {
        let Some(result) = cancel_anywhere(read(&mut source)).await else { continue };
        let Some(message) = result.unwrap() else { break };
        messages.push(message);
    }
    assert_eq!(messages, ["hello", "bye"]);
}

fn connect() -> Socket {
    BufReader::new(ByteByByte(INPUT))
}

fn main() {
    let test = async || receives_every_message(connect(), read_message).await;
    let failure = Checker::new().run(test).expect_err("`read_line` is not cancel safe");
    println!("With `read_line`:\n\n{failure}\n");

    let test = async || receives_every_message(connect().lines(), read_message_fixed).await;
    let coverage = Checker::new().run(test).unwrap();
    println!("With `next_line`:\n\n{coverage}");
}
