//! Well-known bugs in Bully implementations. Each test passes by showing the wrong outcome.

use std::time::Duration;

use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::{interval, timeout};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);

/// The timeout starts again with every message, so traffic from other nodes hides the fact that the
/// leader is silent. Keep a deadline that only the leader's messages extend.
#[tokio::test(start_paused = true)]
async fn a_timeout_per_message_never_notices_a_dead_leader() {
    async fn notice_dead_leader(inbox: &mut Receiver<&str>) {
        loop {
            let message = timeout(3 * SECOND, inbox.recv()).await;
            if message.is_err() {
                return;
            }
        }
    }

    let (sender, mut inbox) = channel(1);
    tokio::spawn(async move {
        let mut ticks = interval(SECOND);
        loop {
            ticks.tick().await;
            let _ = sender.send("not from the leader").await;
        }
    });

    let noticed = timeout(HOUR, notice_dead_leader(&mut inbox)).await;
    assert!(noticed.is_err());
}

/// A higher node answers `Ok` and crashes before it becomes the leader, so `Coordinator` never
/// arrives. Wait with a timeout, and then start a new election.
#[tokio::test(start_paused = true)]
async fn waiting_for_the_coordinator_without_a_timeout_hangs() {
    async fn run_election(inbox: &mut Receiver<&str>) {
        let mut message = timeout(SECOND, inbox.recv()).await.unwrap_or(None);
        if message == Some("Ok") {
            while message != Some("Coordinator") {
                message = inbox.recv().await;
            }
        }
    }

    let (sender, mut inbox) = channel(1);
    sender.send("Ok").await.unwrap();

    let election = timeout(HOUR, run_election(&mut inbox)).await;
    assert!(election.is_err());
}

/// Each node waits for free space in the other's inbox, so neither reads its own. Drop a message
/// that does not fit: the protocol has to tolerate lost messages anyway.
#[tokio::test(start_paused = true)]
async fn blocking_sends_deadlock_two_nodes() {
    async fn run_node(peer: Sender<&str>, mut inbox: Receiver<&str>) {
        peer.send("Election").await.unwrap();
        peer.send("Election").await.unwrap();
        inbox.recv().await;
    }

    let (to_first, first_inbox) = channel(1);
    let (to_second, second_inbox) = channel(1);
    let first = run_node(to_second, first_inbox);
    let second = run_node(to_first, second_inbox);

    let finished = timeout(HOUR, async { tokio::join!(first, second) }).await;
    assert!(finished.is_err());
}

/// As a string, "9" is greater than "10", so the wrong node wins. Compare ids as numbers.
#[test]
fn comparing_ids_as_strings_elects_the_wrong_node() {
    let winner = ["9", "10"].into_iter().max();
    assert_eq!(winner, Some("9"));
}
