//! Solves the exercise `lazy-config`: a configuration that is read once, on first use.
//!
//! `OnceLock::get_or_init` runs the closure of one caller and blocks the others until the text is
//! there.

use std::sync::OnceLock;

#[derive(Default)]
pub struct Config {
    text: OnceLock<String>,
}

impl Config {
    /// Returns the configuration. The first call gets it from `read_file`.
    pub fn get(&self, read_file: impl FnOnce() -> String) -> String {
        self.text.get_or_init(read_file).clone()
    }
}
