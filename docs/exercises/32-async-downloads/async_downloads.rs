//! The tasks of a crawler download pages and add them to a shared list. Although they are async,
//! only one download runs at a time.
//!
//! Fix `fetch`, so that the downloads overlap. Each call must still get an index of its own. A
//! download that panics or is cancelled may leave an index unused, but must not affect the others.
//! The future must be `Send`, and must wait without polling in a loop or blocking its thread.

use tokio::sync::Mutex;

#[derive(Default)]
pub struct Crawler {
    // While a task waits for tokio's mutex, its thread can run other tasks.
    pages: Mutex<Vec<String>>,
}

impl Crawler {
    /// Adds the downloaded page to the list, and returns its index there.
    pub async fn fetch(&self, download: impl Future<Output = String>) -> usize {
        let mut pages = self.pages.lock().await;
        let index = pages.len();
        pages.push(download.await);
        index
    }

    pub async fn page(&self, index: usize) -> String {
        self.pages.lock().await[index].clone()
    }
}
