//! Judges the exercise `cut-messages`: messages must arrive whole however their bytes are split
//! into packets, and half a message or a failed read must be an error.
//!
//! The runner compiles this file with the reader's `cut_messages.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, Socket, block_on, role, socket, together, until_tasks_wait};

use super::cut_messages::read_message;
use crate::require_send;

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
    judge.check("An empty message arrives, and the connection stays open.", || {
        let (network, mut socket) = socket();
        network.send(b"\0\0").unwrap();
        assert_next(&mut socket, "");
    });
    judge.check("A message of 9,001 bytes and an empty one arrive in one packet.", || {
        let content = [b'x'; 9_001];
        let (network, mut socket) = socket();
        network.send([&9_001_u16.to_be_bytes(), &content[..], b"\0\0"].concat().leak()).unwrap();
        drop(network);
        let message = block_on(read_message(&mut socket)).ok().flatten();
        assert!(message.is_some_and(|message| message == content), "the long message is damaged");
        assert_next(&mut socket, "");
    });
    judge.check("A message of 65,535 bytes begins, and then the connection closes.", || {
        assert_reads([&b"\xff\xffhel"[..]], &["an error"]);
    });
    for bytes in [&b"\0\x05hel"[..], b"\0\x05", b"\0"] {
        judge.check("The connection closes in the middle of a message.", move || {
            assert_reads([bytes], &["an error"]);
        });
    }
    for bytes in [&b""[..], b"\0", b"\0\x05hel"] {
        judge.check("The connection is reset, so a read fails.", move || {
            let (network, mut socket) = socket();
            network.send(bytes).unwrap();
            drop(network);
            socket.ends_with_reset = true;
            assert_next(&mut socket, "an error");
        });
    }
}

/// Sends the packets slowly and closes the connection, and checks what each `read_message` returns.
fn assert_reads(
    packets: impl IntoIterator<Item = &'static [u8]> + Send,
    expected_results: &[&str],
) {
    let (network, mut socket) = socket();
    let sender = move || {
        for packet in packets {
            until_tasks_wait();
            _ = network.send(packet);
        }
    };
    let reader = || {
        for expected in expected_results {
            assert_next(&mut socket, expected);
        }
    };
    together([role("reader", reader), role("sender", sender)]);
}

fn assert_next(socket: &mut Socket, expected: &str) {
    let result = match block_on(require_send(read_message(socket))) {
        Ok(Some(message)) => message.escape_ascii().to_string(),
        Ok(None) => "the end".to_owned(),
        Err(_) => "an error".to_owned(),
    };
    assert!(result == expected, "`read_message` returns '{result}' instead of '{expected}'");
}
