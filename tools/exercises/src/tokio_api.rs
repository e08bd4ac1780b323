//! A replacement for the `tokio` crate, against which the async exercises are compiled.
//!
//! Tokio's locks and channels work on any executor, so they are the real ones. Spawning and timers
//! come from the checker, so that it controls the order in which tasks run.

pub use interleave::models::time;
pub use shuttle::future::spawn;
pub use tokio::{join, pin, try_join};

pub use crate::select;

/// `tokio::select!`, but always biased, because the checker must be able to repeat a run.
#[macro_export]
macro_rules! select {
    (biased; $($branches:tt)*) => { $crate::tokio_api::real_select! { biased; $($branches)* } };
    ($($branches:tt)*) => { $crate::select! { biased; $($branches)* } };
}

#[doc(hidden)]
pub use tokio::select as real_select;

/// Replaces `tokio::task` with tasks that the checker schedules.
pub mod task {
    pub use shuttle::future::{JoinHandle, spawn, yield_now};
}

/// Re-exports `tokio::sync`, with a `Mutex` whose `lock` calls appear in traces.
pub mod sync {
    use std::ops::Deref;

    use interleave::note;
    #[doc(no_inline)]
    pub use tokio::sync::*;

    use crate::report::{END_OF_WAIT_MARKER, WAIT_MARKER};

    /// Tokio's mutex, with a switch point in `lock` so that traces show the call.
    #[derive(Debug, Default)]
    pub struct Mutex<T>(tokio::sync::Mutex<T>);

    impl<T> Mutex<T> {
        /// Creates an unlocked mutex.
        pub fn new(value: T) -> Self {
            Self(tokio::sync::Mutex::new(value))
        }

        /// Waits for the lock.
        ///
        /// # Cancel safety
        ///
        /// Dropping the future only loses its place in the queue.
        pub async fn lock(&self) -> MutexGuard<'_, T> {
            crate::take_time();
            note!("{WAIT_MARKER}for the lock");
            let guard = self.0.lock().await;
            note!("{END_OF_WAIT_MARKER}");
            guard
        }
    }

    impl<T> Deref for Mutex<T> {
        type Target = tokio::sync::Mutex<T>;

        fn deref(&self) -> &Self::Target {
            &self.0
        }
    }
}
