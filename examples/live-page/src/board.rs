//! The current state of a live page, shared by all of its viewers.
//!
//! The program renders the page once, as a list of parts, however many viewers there are. The board
//! compares the parts with the previous ones and broadcasts only those that changed. A new viewer
//! gets all parts and then the changes. Publishing and subscribing hold the same lock, so no change
//! can be lost between the two.

use std::time::Duration;

use axum::body::Bytes;
use broadcast_hub::{Hub, Subscriber};
use parking_lot::Mutex;
use shutdown::Shutdown;
use tokio::time::{Instant, timeout};

/// The number of changes that a viewer may fall behind before it misses one.
const MAX_BACKLOG: usize = 100;
/// The pause after rendering is at least this many times as long as the rendering took.
const PAUSE_PER_RENDER_TIME: u32 = 9;

/// The parts of a page, each of which is an HTML element with an id.
#[derive(Debug)]
pub struct Board {
    parts: Mutex<Vec<String>>,
    /// Broadcasts the changed parts, already encoded as server-sent events.
    changes: Hub<Bytes>,
}

impl Default for Board {
    fn default() -> Self {
        Self { parts: Mutex::default(), changes: Hub::new(MAX_BACKLOG) }
    }
}

impl Board {
    /// Replaces all parts, and sends those that changed to every viewer.
    pub fn show(&self, new_parts: Vec<String>) {
        let mut parts = self.parts.lock();
        let changed_html: String =
            new_parts.iter().filter(|part| !parts.contains(part)).map(String::as_str).collect();
        *parts = new_parts;
        if !changed_html.is_empty() {
            self.changes.publish(event(&changed_html));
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
            let parts = render().await;
            self.show(parts);

            let pause = interval.max(PAUSE_PER_RENDER_TIME * start.elapsed());
            // This sleeps for the pause, but wakes up early at shutdown.
            let _ = timeout(pause, shutdown.stopped()).await;
        }
    }

    /// Returns an event with all parts, and a subscription to the changes after it.
    pub fn subscribe(&self) -> (Bytes, Subscriber<Bytes>) {
        // The lock is held for both steps, so no change can fall between them.
        let parts = self.parts.lock();
        let whole_page = event(&parts.concat());
        let changes = self.changes.subscribe();
        (whole_page, changes)
    }
}

/// Encodes HTML as one server-sent event.
fn event(html: &str) -> Bytes {
    // Each line of an event needs the prefix `data: `, and an empty line ends the event. Carriage
    // returns are removed because they would also count as line breaks.
    let data = html.replace('\r', "").replace('\n', "\ndata: ");
    format!("data: {data}\n\n").into()
}
