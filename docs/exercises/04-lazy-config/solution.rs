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
