//! The current state of a live page, shared by all of its viewers.

use std::time::Duration;

use axum::body::Bytes;
use broadcast_hub::{Hub, Subscriber};
use parking_lot::Mutex;
use shutdown::Shutdown;
use tokio::time::{Instant, timeout};

/// Encodes HTML as one server-sent event.
pub fn event(html: &str) -> Bytes {
    let data = html.replace('\r', "").replace('\n', "\ndata: ");
    format!("data: {data}\n\n").into()
}

/// The parts of a page, each of which is an HTML element with an id.
#[derive(Debug)]
pub struct Board {
    parts: Mutex<Vec<String>>,
    changes: Hub<Bytes>,
}

impl Default for Board {
    fn default() -> Self {
        Self { parts: Mutex::default(), changes: Hub::new(100) }
    }
}

impl Board {
    /// Replaces all parts, and sends those that changed to every viewer.
    pub fn show(&self, new_parts: Vec<String>) {
        let mut parts = self.parts.lock();
        let changed = new_parts.iter().filter(|part| !parts.contains(part));
        let changed: String = changed.map(String::as_str).collect();
        *parts = new_parts;
        if !changed.is_empty() {
            self.changes.publish(event(&changed));
        }
    }

    /// Shows the result of `render` at every interval until shutdown.
    ///
    /// If rendering is slow, the interval grows so that it takes at most a tenth of the time.
    pub async fn refresh<Render: Future<Output = Vec<String>>>(
        &self,
        interval: Duration,
        shutdown: &Shutdown,
        render: impl Fn() -> Render,
    ) {
        while !shutdown.is_stopping() {
            let start = Instant::now();
            self.show(render().await);
            let pause = interval.max(9 * start.elapsed());
            let _ = timeout(pause, shutdown.stopped()).await;
        }
    }

    /// Returns an event with all parts, and a subscription to the changes after it.
    pub fn subscribe(&self) -> (Bytes, Subscriber<Bytes>) {
        // The lock is held for both steps, so no change can fall between them.
        let parts = self.parts.lock();
        (event(&parts.concat()), self.changes.subscribe())
    }
}
