//! Each worker counts the words of one text and sends the result to the main thread. All workers
//! finish, but the main thread keeps waiting.
//!
//! Fix `count_words`.

use std::sync::mpsc;
use std::thread;

pub fn count_words(texts: Vec<String>) -> usize {
    let (sender, receiver) = mpsc::channel();
    for text in texts {
        let sender = sender.clone();
        thread::spawn(move || {
            sender.send(text.split_whitespace().count()).unwrap();
        });
    }
    let mut total = 0;
    for count in receiver {
        total += count;
    }
    total
}
