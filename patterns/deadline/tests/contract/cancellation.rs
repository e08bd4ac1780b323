//! Cancel safety. `holds` reruns a test once for every point at which a marked call can be dropped.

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

        let mut result = None;
        while result.is_none() {
            result = cancel_anywhere(deadline.run(receiver.recv())).await;
        }
        assert_eq!(result, Some(Ok(Some(7))));
    });
}
