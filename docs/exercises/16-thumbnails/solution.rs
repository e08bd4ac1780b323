//! Solves the exercise `thumbnails`: a pipeline of three threads and two bounded channels.
//!
//! A separate thread sends the photos, so the caller is free to receive thumbnails from the start.
//! No thread waits for one that is waiting for it, so a full channel is only backpressure.

use std::sync::mpsc;
use std::thread;

pub fn make_thumbnails(photos: Vec<String>) -> Vec<String> {
    // A `sync_channel(1)` holds one message. While it is full, `send` blocks.
    let (photo_sender, photo_receiver) = mpsc::sync_channel(1);
    let (thumbnail_sender, thumbnail_receiver) = mpsc::sync_channel(1);
    thread::spawn(move || {
        for photo in photo_receiver {
            thumbnail_sender.send(format!("small {photo}")).unwrap();
        }
    });
    thread::spawn(move || {
        for photo in photos {
            photo_sender.send(photo).unwrap();
        }
    });
    thumbnail_receiver.iter().collect()
}
