//! Solves the exercise `word-count`: counting words with one thread per text.
//!
//! The receiving loop ends when every sender has been dropped. Each worker drops its clone when it
//! finishes, and `count_words` drops the original before it starts to receive.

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
    drop(sender);
    let mut total = 0;
    for count in receiver {
        total += count;
    }
    total
}
