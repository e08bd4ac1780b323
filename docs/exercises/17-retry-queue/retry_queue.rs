//! A worker sends emails from a bounded queue. If an attempt fails, it puts the email back into the
//! queue. After that, nothing moves.
//!
//! Fix `send_all`, so that it returns when every email has been sent once. All emails differ.

use std::sync::mpsc;
use std::thread;

/// `try_to_send` returns whether it has succeeded. If not, it must be called again for that email.
pub fn send_all(emails: Vec<String>, try_to_send: impl Fn(&str) -> bool + Send + 'static) {
    let (queue, receiver) = mpsc::sync_channel::<String>(1);
    let retries = queue.clone();
    let worker = thread::spawn(move || {
        for email in receiver {
            if !try_to_send(&email) {
                retries.send(email).unwrap();
            }
        }
    });
    for email in emails {
        queue.send(email).unwrap();
    }
    drop(queue);
    worker.join().unwrap();
}
