//! A common mistake: simulating the network with one bounded channel per node and a blocking send.

extern crate interleave as std;

use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

use interleave::{fails, holds, note};

fn two_nodes(send: fn(&SyncSender<u32>, u32)) {
    let node = move |other: SyncSender<u32>, inbox: Receiver<u32>| {
        for number in 1..=2 {
            send(&other, number);
            note!("has sent {number}");
        }
        inbox.try_iter().for_each(|number| note!("reads {number}"));
    };
    let (to_a, inbox_a) = sync_channel(1);
    let (to_b, inbox_b) = sync_channel(1);
    let nodes =
        [thread::spawn(move || node(to_b, inbox_a)), thread::spawn(move || node(to_a, inbox_b))];
    for node in nodes {
        node.join().unwrap();
    }
}

/// Each node sends two messages before it reads its inbox. Both inboxes fill up, and both nodes block.
///
/// The fix is to drop a message that does not fit, as a real network does, and to tolerate the loss.
#[test]
fn two_nodes_that_send_to_each_other_hang() {
    let schedule = fails(|| two_nodes(|other, number| other.send(number).unwrap()));
    assert_eq!(
        schedule.notes(),
        "T1 has sent 1
    T2 has sent 1
<- deadlock: main, T1, T2 blocked forever"
    );
    schedule.matches("tests/two_nodes_that_send_to_each_other_hang.txt");
    holds(2, || two_nodes(|other, number| _ = other.try_send(number)));
}
