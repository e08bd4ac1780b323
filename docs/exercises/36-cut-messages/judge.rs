//! Judges the exercise `cut-messages`: messages must arrive whole however their bytes are split
//! into packets, and half a message must be an error.
//!
//! The runner compiles this file with the reader's `cut_messages.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, block_on, socket};

use super::cut_messages::read_message;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("The message 'hello' arrives in two packets.", || {
        assert_reads([&b"\0\x05hel"[..], b"lo"], &["hello", "the end"]);
    });
    for size in [usize::MAX, 3, 1] {
        judge.check(
            "The messages 'hello', '' and 'bye' arrive in packets of any size.",
            move || {
                let packets = b"\0\x05hello\0\0\0\x03bye".chunks(size);
                assert_reads(packets, &["hello", "", "bye", "the end"]);
            },
        );
    }
    judge.check("A message has 300 bytes.", || {
        assert_reads([&b"\x01\x2c"[..], &[b'x'; 300]], &[&"x".repeat(300), "the end"]);
    });
    for bytes in [&b"\0\x05hel"[..], b"\0\x05", b"\0"] {
        judge.check("The connection closes in the middle of a message.", move || {
            assert_reads([bytes], &["an error"]);
        });
    }
}

/// Sends the packets and closes the connection. Then checks what each `read_message` returns.
fn assert_reads(packets: impl IntoIterator<Item = &'static [u8]>, expected_results: &[&str]) {
    let (network, mut socket) = socket();
    for packet in packets {
        network.send(packet).unwrap();
    }
    drop(network);

    for expected in expected_results {
        let result = match block_on(read_message(&mut socket)) {
            Ok(Some(message)) => message.escape_ascii().to_string(),
            Ok(None) => "the end".to_owned(),
            Err(_) => "an error".to_owned(),
        };
        assert!(result == *expected, "`read_message` returns '{result}' instead of '{expected}'");
    }
}
