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
