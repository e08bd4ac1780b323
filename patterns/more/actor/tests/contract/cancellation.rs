//! Cancel safety of the actor's `send` and `call`, with a full mailbox and a second caller waiting.
//!
//! `holds` reruns a test once for every point at which a future wrapped in `cancel_anywhere` can be
//! dropped. The wrapper returns `None` if it dropped the future, and otherwise `Some(output)`.

use std::time::Duration;

use actor::{Actor, Handle, spawn};
use cancel_anywhere::{cancel_anywhere, holds};
use tokio::time::sleep;

const CAPACITY: usize = 2;
const CANCELLED_AMOUNT: u32 = 10;
const OTHER_AMOUNT: u32 = 1;
const BOTH_AMOUNTS: u32 = CANCELLED_AMOUNT + OTHER_AMOUNT;

/// Moves an amount from one account to another, with an await between the two steps.
#[derive(Debug, Default)]
struct Transfers {
    withdrawn: u32,
    deposited: u32,
}

impl Actor for Transfers {
    type Message = u32;
    type Reply = ();

    async fn handle(&mut self, amount: u32) {
        self.withdrawn += amount;
        sleep(Duration::from_secs(1)).await;
        self.deposited += amount;
    }
}

/// Sends one empty transfer to occupy the handler, and `CAPACITY` more to fill the mailbox.
async fn fill_mailbox(transfers: &Handle<Transfers>) {
    for _ in 0..=CAPACITY {
        transfers.send(0).await.unwrap();
    }
}

#[test]
fn a_cancelled_send_has_no_effect() {
    holds(async || {
        let (transfers, finished) = spawn(Transfers::default(), CAPACITY);
        fill_mailbox(&transfers).await;

        let cancellable = cancel_anywhere(transfers.send(CANCELLED_AMOUNT));
        let (sent, other) = tokio::join!(biased; cancellable, transfers.call(OTHER_AMOUNT));
        other.unwrap();

        drop(transfers);
        let expected = if sent.is_some() { BOTH_AMOUNTS } else { OTHER_AMOUNT };
        assert_eq!(finished.await.unwrap().deposited, expected);
    });
}

#[test]
fn a_cancelled_call_is_handled_completely_or_not_at_all() {
    holds(async || {
        let (transfers, finished) = spawn(Transfers::default(), CAPACITY);
        fill_mailbox(&transfers).await;

        let cancellable = cancel_anywhere(transfers.call(CANCELLED_AMOUNT));
        let (_, other) = tokio::join!(biased; cancellable, transfers.call(OTHER_AMOUNT));
        other.unwrap();

        drop(transfers);
        let state = finished.await.unwrap();
        assert!(matches!(state.withdrawn, OTHER_AMOUNT | BOTH_AMOUNTS), "{state:?}");
        assert_eq!(state.deposited, state.withdrawn);
    });
}
