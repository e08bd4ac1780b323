//! Drops `send` and `call` at every await, while the mailbox is full and another caller is waiting.

use std::time::Duration;

use cancel_anywhere::{cancel_anywhere, holds};
use tokio::time::sleep;

use super::variant::{Actor, Handle};
use super::{CAPACITY, spawn};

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

async fn fill_mailbox(transfers: &Handle<Transfers>) {
    for _ in 0..=CAPACITY {
        transfers.send(0).await.unwrap();
    }
}

#[test]
fn a_cancelled_send_has_no_effect() {
    holds(async || {
        let (transfers, finished) = spawn(Transfers::default());
        fill_mailbox(&transfers).await;

        let marked = cancel_anywhere(transfers.send(10));
        let (sent, other) = tokio::join!(biased; marked, transfers.call(1));
        other.unwrap();

        drop(transfers);
        let expected = if sent.is_some() { 11 } else { 1 };
        assert_eq!(finished.await.unwrap().deposited, expected);
    });
}

#[test]
fn a_cancelled_call_is_handled_completely_or_not_at_all() {
    holds(async || {
        let (transfers, finished) = spawn(Transfers::default());
        fill_mailbox(&transfers).await;

        let marked = cancel_anywhere(transfers.call(10));
        let (_, other) = tokio::join!(biased; marked, transfers.call(1));
        other.unwrap();

        drop(transfers);
        let state = finished.await.unwrap();
        assert!(matches!(state.withdrawn, 1 | 11), "{state:?}");
        assert_eq!(state.deposited, state.withdrawn);
    });
}
