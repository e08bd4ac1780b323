//! A worker turns photos into thumbnails. The channels to it and from it are bounded, to save
//! memory. It works for three photos, but hangs for four.
//!
//! Fix `make_thumbnails`, so that it works for any number of photos and keeps their order. You may
//! change the channels.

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
    for photo in photos {
        photo_sender.send(photo).unwrap();
    }
    drop(photo_sender);
    thumbnail_receiver.iter().collect()
}
