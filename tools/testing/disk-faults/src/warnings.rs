//! Notices that a program reports a torn write with `tracing`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::{NoSubscriber, with_default};
use tracing::{Dispatch, Event, Level, Metadata, Subscriber};

use crate::damage::Opened;

/// Calls `open`, and counts any warning that it logs on this thread as the report of a torn write.
pub fn watch_warnings<T>(open: impl FnOnce() -> Option<T>) -> Option<Opened<T>> {
    // While there is only one subscriber, `tracing` disables a warning for all threads if it is
    // first reached on a thread without a subscriber, such as that of another test.
    let _second_subscriber = Dispatch::new(NoSubscriber::new());

    let watcher = Arc::new(Watcher::default());
    let state = with_default(Arc::clone(&watcher), open)?;
    Some(Opened { state, has_reported_torn_write: watcher.has_warning.load(SeqCst) })
}

#[derive(Default)]
struct Watcher {
    has_warning: AtomicBool,
}

impl Subscriber for Watcher {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() == Level::WARN
    }

    fn event(&self, _: &Event<'_>) {
        self.has_warning.store(true, SeqCst);
    }

    // Spans are ignored.
    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }
    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}
