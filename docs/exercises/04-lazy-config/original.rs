//! A server reads its configuration file when it is first needed, and keeps the text. Sometimes two
//! threads both read the file.
//!
//! Fix `Config`, so that the file is read once and every caller gets its text.

use std::sync::Mutex;

#[derive(Default)]
pub struct Config {
    text: Mutex<Option<String>>,
}

impl Config {
    /// Returns the configuration. The first call gets it from `read_file`.
    pub fn get(&self, read_file: impl FnOnce() -> String) -> String {
        let cached = self.text.lock().unwrap().clone();
        if let Some(text) = cached {
            return text;
        }
        let text = read_file();
        *self.text.lock().unwrap() = Some(text.clone());
        text
    }
}
