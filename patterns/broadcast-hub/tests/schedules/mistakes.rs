//! Well-known race conditions in broadcast hubs.
//!
//! `fails` runs a scenario under the `interleave` model checker and returns a thread schedule that
//! makes it panic or deadlock. `note!` adds a line to that schedule's trace, and `matches` compares
//! the trace with the stored one that the book shows. `main.rs` replaces `std` with the checker's
//! version.

use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::mpsc::{self, SyncSender};
use std::sync::{Arc, Mutex};
use std::thread;

use interleave::{block_on, fails, note};

use crate::lock::synchronous::Hub;

/// A client's channel that, as in Go, can be closed from anywhere but only once.
struct Client(Mutex<Option<SyncSender<u32>>>);

impl Client {
    fn try_send(&self, message: u32) -> bool {
        let sender = self.0.lock().unwrap();
        sender.as_ref().unwrap().try_send(message).is_ok()
    }

    fn close(&self, reason: &str) {
        note!("closes the client: {reason}");
        self.0.lock().unwrap().take().expect("close of closed channel");
    }
}

/// What the hand-written hub receives in its inbox.
enum Event {
    Unregister(Arc<Client>),
    Broadcast(u32),
}

/// The hub closes a client's channel when the client is too slow, and also when it disconnects.
///
/// A slow client that then disconnects is closed twice, which crashes a Go program. End a
/// subscription in one place only. In Rust that place is `drop`, which cannot run twice.
#[test]
fn a_slow_client_that_leaves_is_closed_twice() {
    let schedule = fails(|| {
        let (events, inbox) = mpsc::sync_channel(4);
        let (sender, messages) = mpsc::sync_channel(1);
        let client = Arc::new(Client(Mutex::new(Some(sender))));
        let mut clients = vec![Arc::clone(&client)];

        // The client reads one message and disconnects, while another thread broadcasts three.
        let connection = events.clone();
        thread::spawn(move || {
            let _ = messages.recv();
            let _ = connection.send(Event::Unregister(client));
        });
        thread::spawn(move || {
            for number in 1..=3 {
                events.send(Event::Broadcast(number)).unwrap();
            }
        });

        // The main thread is the hub.
        for event in inbox {
            match event {
                Event::Unregister(client) => {
                    clients.retain(|other| !Arc::ptr_eq(other, &client));
                    client.close("it disconnected");
                }
                Event::Broadcast(message) => {
                    for client in std::mem::take(&mut clients) {
                        let was_sent = client.try_send(message);
                        if was_sent {
                            clients.push(client);
                        } else {
                            client.close("it is too slow");
                        }
                    }
                }
            }
        }
    });
    assert_eq!(
        schedule.notes(),
        "main closes the client: it is too slow
main closes the client: it disconnected      <- close of closed channel"
    );
    schedule.matches("tests/schedules/a_slow_client_that_leaves_is_closed_twice.txt");
}

/// A client reads the current state and then subscribes to its changes.
///
/// A change between the two steps is in neither, so the client keeps a stale value. Subscribe
/// first, and then read the state.
#[test]
fn subscribing_after_reading_misses_a_change() {
    let schedule = fails(|| {
        let state = Arc::new(AtomicU32::new(1));
        let changes = Arc::new(Hub::new(4));
        let writer_state = Arc::clone(&state);
        let writer_changes = Arc::clone(&changes);
        let writer = thread::spawn(move || {
            writer_state.store(2, SeqCst);
            writer_changes.publish(2);
            note!("has changed the state to 2");
        });

        let mut seen = state.load(SeqCst);
        note!("reads {seen}");
        let mut subscriber = changes.subscribe();
        note!("subscribes");

        writer.join().unwrap();
        changes.close();
        while let Some(change) = block_on(subscriber.recv()) {
            seen = change.message;
        }
        assert!(seen == 2, "still sees {seen}");
    });
    assert_eq!(
        schedule.notes(),
        "main reads 1
    T1 has changed the state to 2
main subscribes      <- still sees 1"
    );
    schedule.matches("tests/schedules/subscribing_after_reading_misses_a_change.txt");
}
