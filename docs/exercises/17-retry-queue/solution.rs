//! Solves the exercise `retry-queue`: a worker that retries each email until it is sent.
//!
//! The worker retries in a loop instead of sending to its own queue. It therefore never blocks on a
//! queue that only it can drain, and it holds no sender that would keep the channel open.

use std::sync::mpsc;
use std::thread;

/// `try_to_send` returns whether it has succeeded. If not, it must be called again for that email.
pub fn send_all(emails: Vec<String>, try_to_send: impl Fn(&str) -> bool + Send + 'static) {
    let (queue, receiver) = mpsc::sync_channel::<String>(1);
    let worker = thread::spawn(move || {
        for email in receiver {
            let mut is_sent = false;
            while !is_sent {
                is_sent = try_to_send(&email);
            }
        }
    });
    for email in emails {
        queue.send(email).unwrap();
    }
    drop(queue);
    worker.join().unwrap();
}
