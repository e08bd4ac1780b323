//! Judges the exercise `chat`: lines must be shown whole, neither a line nor a notice may be held
//! back, and a failed read must be an error.
//!
//! The runner compiles this file with the reader's `chat.rs`. Each scenario runs under many thread
//! schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, Tally, block_on, note, role, socket, together, until_tasks_wait};
use tokio::sync::mpsc;

use super::chat::run;
use crate::require_send;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.spawned_threads = "task";
    judge.preemptions = 1;
    judge.check("The line 'hello' arrives in two packets, with a notice between them.", || {
        chat(&[b"hel", b"lo\n"], &["notice", "hello"]);
    });
    judge.check("Two lines arrive in three packets, with notices between them.", || {
        chat(&[b"he", b"l", b"lo\nbye\n"], &["notice", "notice", "hello", "bye"]);
    });
    judge.check("A character of two bytes arrives in two packets.", || {
        chat(&[b"caf\xc3", b"\xa9\n"], &["notice", "caf\u{e9}"]);
    });
    judge.check(
        "The last line has no newline, and a notice comes before the server closes.",
        || {
            chat(&[b"bye", b""], &["notice", "bye"]);
        },
    );
    judge.check("Three lines arrive in one packet, and a notice comes later.", || {
        chat(&[b"hello\n\nbye\n", b""], &["hello", "", "bye", "notice"]);
    });
    for (notices, are_open) in [("could still come", true), ("have ended", false)] {
        for (ending, is_reset) in [("closed", false), ("reset", true)] {
            let description =
                format!("Notices {notices}. Two lines arrive, and the connection is {ending}.");
            judge.check(&description, move || {
                let (server, mut socket) = socket();
                socket.ends_with_reset = is_reset;
                let (notify, notices) = mpsc::channel(1);
                let _notify = are_open.then_some(notify);
                let client = || {
                    let shown = Tally::default();
                    let result = block_on(run(socket, notices, |_| _ = shown.increment()));
                    assert!(result.is_err() || !is_reset, "`run` returns Ok instead of the error");
                    assert!(result.is_ok() || is_reset, "`run` returns {result:?}");
                    assert!(shown.get() == 2, "the client shows {} of two lines", shown.get());
                };
                let server = move || _ = server.send(b"hello\nbye\n");
                together([role("client", client), role("server", server)]);
            });
        }
    }
}

/// Sends the packets with a notice between each two, and checks what the client shows. An empty
/// packet stands for the end of the connection.
fn chat(packets: &[&'static [u8]], expected: &[&str]) {
    let (server, socket) = socket();
    let (notify, notices) = mpsc::channel(packets.len());
    let (display, screen) = std::sync::mpsc::channel();
    let show = move |text: &str| {
        display.send(text.to_owned()).unwrap();
        note!("shows '{text}'");
    };
    let others = move || {
        let (last, earlier) = packets.split_last().unwrap();
        for packet in earlier {
            _ = server.send(packet);
            until_tasks_wait();
            note!("a notice arrives");
            _ = notify.try_send("notice".to_owned());
            until_tasks_wait();
        }
        drop(notify);
        until_tasks_wait();
        _ = server.send(last);
    };

    together([
        role("client", || block_on(require_send(run(socket, notices, show))).unwrap()),
        role("outside", others),
    ]);

    let shown: Vec<_> = screen.try_iter().collect();
    assert!(shown == expected, "the client shows {shown:?} instead of {expected:?}");
}
