//! A cancelled `send` drops its message.
//!
//! `forward` owns a message while it waits for capacity in the output. `forward_fixed` reserves the
//! capacity first, so it never awaits while it owns a message.
//!
//! `assert_found` requires the check to fail with `TRACE`, at the end of this file. A trace lists
//! the chain of awaits, outermost first, and then what went wrong.

use cancel_anywhere::{Checker, Coverage, Failure, cancel_anywhere};
use tokio::sync::mpsc::{self, Receiver, Sender};

async fn forward(input: &mut Receiver<u8>, output: &Sender<u8>) {
    while let Some(message) = input.recv().await {
        output.send(message).await.unwrap();
    }
}

async fn forward_fixed(input: &mut Receiver<u8>, output: &Sender<u8>) {
    loop {
        let slot = output.reserve().await.unwrap();
        let Some(message) = input.recv().await else { return };
        slot.send(message);
    }
}

/// Cancels `forward` at every await and calls it again, and checks that the message still arrives.
fn check(
    forward: impl AsyncFn(&mut Receiver<u8>, &Sender<u8>) + Send + Sync + 'static,
) -> Result<Coverage, Failure> {
    Checker::new().run(async move || {
        let (source, mut input) = mpsc::channel(8);
        let (output, mut sink) = mpsc::channel(8);
        source.send(7).await.unwrap();
        drop(source);

        while cancel_anywhere(forward(&mut input, &output)).await.is_none() {}

        let received = sink.try_recv();
        assert!(received == Ok(7), "the message is lost");
    })
}

#[test]
fn the_bug_is_found() {
    crate::assert_found(check(forward), TRACE);
}

#[test]
fn the_fix_passes() {
    check(forward_fixed).unwrap();
}

const TRACE: &str = r"
lost_message.rs:36  while cancel_anywhere(forward(&mut input, &output)).await.is_none() {}
lost_message.rs:14  output.send(message).await.unwrap();
                    ---- cancelled here (forced yield) ----
lost_message.rs:39  panicked: the message is lost
";
