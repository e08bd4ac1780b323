//! Cancel safety of `Deadline::run`.
//!
//! `holds` reruns a test once for every point at which a future wrapped in `cancel_anywhere` can be
//! dropped. The wrapper returns `None` if it dropped the future, and otherwise `Some(output)`.

use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use deadline::Deadline;
use tokio::sync::mpsc;

#[test]
fn a_cancelled_run_loses_no_output_of_a_cancel_safe_future() {
    holds(async || {
        let deadline = Deadline::after(Duration::from_secs(1));
        let (sender, mut receiver) = mpsc::channel(1);
        tokio::spawn(async move { sender.send(7).await });

        // Try again after each cancellation. The message must still be there.
        let mut result = None;
        while result.is_none() {
            result = cancel_anywhere(deadline.run(receiver.recv())).await;
        }

        assert_eq!(result, Some(Ok(Some(7))));
    });
}
