//! Solves the exercise `async-downloads`: a crawler whose downloads overlap.
//!
//! `fetch` awaits the download before it takes the lock. It adds the page and computes the index
//! under that one lock, so the index belongs to this page.

use tokio::sync::Mutex;

#[derive(Default)]
pub struct Crawler {
    // While a task waits for tokio's mutex, its thread can run other tasks.
    pages: Mutex<Vec<String>>,
}

impl Crawler {
    /// Adds the downloaded page to the list, and returns its index there.
    pub async fn fetch(&self, download: impl Future<Output = String>) -> usize {
        let page = download.await;
        let mut pages = self.pages.lock().await;
        pages.push(page);
        pages.len() - 1
    }

    pub async fn page(&self, index: usize) -> String {
        self.pages.lock().await[index].clone()
    }
}
