//! A replacement for the `tokio` crate, against which the async exercises are compiled.
//!
//! Tokio's locks, channels and I/O traits work on any executor, so they are the real ones. Spawning
//! and timers come from the checker, so that it controls the order in which tasks run.

pub use interleave::models::time;
pub use task::spawn;
pub use tokio::{io, join, pin, try_join};

pub use crate::select;

/// `tokio::select!`, but always biased, because the checker must be able to repeat a run.
#[macro_export]
macro_rules! select {
    (biased; $($branches:tt)*) => { $crate::tokio_api::real_select! { biased; $($branches)* } };
    ($($branches:tt)*) => {{
        $crate::HAS_SELECTED_FAIRLY.set(true);
        $crate::select! { biased; $($branches)* }
    }};
}

#[doc(hidden)]
pub use tokio::select as real_select;

/// Replaces `tokio::task` with tasks that the checker schedules.
pub mod task {
    use std::any::Any;
    use std::error::Error;
    use std::future::poll_fn;
    use std::panic::Location;
    use std::pin::Pin;
    use std::sync::Mutex;
    use std::task::{Context, Poll, ready};
    use std::{fmt, io, thread};

    use interleave::panic::resume_unwind;
    pub use shuttle::future::AbortHandle;

    use crate::runtime::{as_task, catch_handler_panic};

    /// Returns to the runtime once. As in tokio, no other task has to run before this one continues,
    /// so a loop that waits by yielding does not end under every schedule.
    #[track_caller]
    pub fn yield_now() -> impl Future<Output = ()> {
        let line = Location::caller().line();
        let mut has_yielded = false;
        poll_fn(move |context| {
            if has_yielded {
                return Poll::Ready(());
            }
            has_yielded = true;
            interleave::note!("yields in line {line}");
            context.waker().wake_by_ref();
            Poll::Pending
        })
    }

    /// Starts a task.
    pub fn spawn<F: Future<Output: Send> + Send + 'static>(future: F) -> JoinHandle<F::Output> {
        JoinHandle(shuttle::future::spawn(as_task(future)))
    }

    /// Calls `work` on a thread that may block.
    pub fn spawn_blocking<T: Send + 'static>(
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        JoinHandle(shuttle::future::spawn(async { catch_handler_panic(work) }))
    }

    /// A future for the result of a task. Dropping it lets the task continue.
    #[derive(Debug)]
    pub struct JoinHandle<T>(shuttle::future::JoinHandle<thread::Result<T>>);

    impl<T> JoinHandle<T> {
        /// Cancels the task.
        pub fn abort(&self) {
            self.0.abort();
        }

        /// Returns a handle that can only cancel the task.
        pub fn abort_handle(&self) -> AbortHandle {
            self.0.abort_handle()
        }

        /// Returns whether the task has ended.
        pub fn is_finished(&self) -> bool {
            self.0.is_finished()
        }
    }

    impl<T> Future for JoinHandle<T> {
        type Output = Result<T, JoinError>;

        fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
            Poll::Ready(match ready!(Pin::new(&mut self.0).poll(context)) {
                Ok(result) => result.map_err(|panic| JoinError { panic: Some(Mutex::new(panic)) }),
                Err(_aborted) => Err(JoinError { panic: None }),
            })
        }
    }

    /// The error for a task that has panicked or was aborted.
    #[derive(Debug)]
    pub struct JoinError {
        /// The mutex makes the error `Sync`, as it is in tokio.
        panic: Option<Mutex<Box<dyn Any + Send>>>,
    }

    impl JoinError {
        /// Returns whether the task has panicked.
        pub fn is_panic(&self) -> bool {
            self.panic.is_some()
        }

        /// Returns whether the task was aborted.
        pub fn is_cancelled(&self) -> bool {
            self.panic.is_none()
        }

        /// Returns the payload of the task's panic.
        pub fn into_panic(self) -> Box<dyn Any + Send> {
            self.panic.expect("the task was aborted, and has not panicked").into_inner().unwrap()
        }

        /// Returns the payload of the task's panic.
        ///
        /// # Errors
        ///
        /// Returns `self` if the task was aborted.
        pub fn try_into_panic(self) -> Result<Box<dyn Any + Send>, Self> {
            if self.is_panic() { Ok(self.into_panic()) } else { Err(self) }
        }
    }

    impl fmt::Display for JoinError {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(if self.is_panic() { "task panicked" } else { "task was cancelled" })
        }
    }

    impl Error for JoinError {}

    impl From<JoinError> for io::Error {
        fn from(error: JoinError) -> Self {
            Self::other(error)
        }
    }

    /// A set of tasks. Dropping it aborts them.
    #[derive(Debug)]
    pub struct JoinSet<T>(Vec<JoinHandle<T>>);

    impl<T: Send + 'static> JoinSet<T> {
        /// Creates an empty set.
        #[expect(clippy::new_without_default, reason = "only what the exercises need is here")]
        pub fn new() -> Self {
            Self(Vec::new())
        }

        /// Starts a task in the set.
        pub fn spawn(&mut self, future: impl Future<Output = T> + Send + 'static) {
            self.0.push(spawn(future));
        }

        /// Returns the number of tasks that have not been joined.
        pub fn len(&self) -> usize {
            self.0.len()
        }

        /// Returns whether all tasks have been joined.
        pub fn is_empty(&self) -> bool {
            self.0.is_empty()
        }

        /// Waits for any task to end, or returns `None` if the set is empty.
        ///
        /// # Cancel safety
        ///
        /// Dropping the future leaves all tasks in the set.
        pub async fn join_next(&mut self) -> Option<Result<T, JoinError>> {
            poll_fn(|context| {
                for index in 0..self.len() {
                    if let Poll::Ready(result) = Pin::new(&mut self.0[index]).poll(context) {
                        self.0.remove(index);
                        return Poll::Ready(Some(result));
                    }
                }
                if self.is_empty() { Poll::Ready(None) } else { Poll::Pending }
            })
            .await
        }

        /// Waits for all tasks, and returns their results. If one of them panics, so does this.
        ///
        /// # Cancel safety
        ///
        /// Dropping the future aborts the tasks.
        pub async fn join_all(mut self) -> Vec<T> {
            let mut results = Vec::new();
            while let Some(result) = self.join_next().await {
                results.push(result.unwrap_or_else(|error| resume_unwind(error.into_panic())));
            }
            results
        }
    }

    impl<F: Future<Output: Send> + Send + 'static> FromIterator<F> for JoinSet<F::Output> {
        fn from_iter<I: IntoIterator<Item = F>>(futures: I) -> Self {
            Self(futures.into_iter().map(spawn).collect())
        }
    }

    impl<T> Drop for JoinSet<T> {
        fn drop(&mut self) {
            self.0.iter().for_each(JoinHandle::abort);
        }
    }
}

/// Re-exports `tokio::sync`, with a `Mutex` and an `mpsc::Receiver` that appear in traces.
pub mod sync {
    use std::ops::Deref;
    use std::sync::Arc;

    use interleave::note;
    #[doc(no_inline)]
    pub use tokio::sync::*;

    use crate::report::{END_OF_WAIT_MARKER, WAIT_MARKER};

    /// Tokio's mutex, with a switch point in `lock` so that traces show the call.
    #[derive(Debug, Default)]
    pub struct Mutex<T>(Arc<tokio::sync::Mutex<T>>);

    impl<T> Mutex<T> {
        /// Creates an unlocked mutex.
        pub fn new(value: T) -> Self {
            Self(Arc::new(tokio::sync::Mutex::new(value)))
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

        /// Does the same as [`lock`](Self::lock), with a guard that borrows nothing.
        pub fn lock_owned(self: Arc<Self>) -> impl Future<Output = OwnedMutexGuard<T>> {
            crate::take_time();
            Arc::clone(&self.0).lock_owned()
        }
    }

    impl<T> Deref for Mutex<T> {
        type Target = tokio::sync::Mutex<T>;

        fn deref(&self) -> &Self::Target {
            &self.0
        }
    }

    /// Re-exports `tokio::sync::mpsc`.
    pub mod mpsc {
        use std::ops::{Deref, DerefMut};

        #[doc(no_inline)]
        pub use tokio::sync::mpsc::*;

        /// Creates a bounded channel.
        pub fn channel<T>(capacity: usize) -> (Sender<T>, Receiver<T>) {
            let (sender, receiver) = tokio::sync::mpsc::channel(capacity);
            (sender, Receiver(receiver))
        }

        /// Tokio's receiver, with a switch point in `recv` so that traces show the call.
        #[derive(Debug)]
        pub struct Receiver<T>(tokio::sync::mpsc::Receiver<T>);

        impl<T> Receiver<T> {
            /// Waits for the next message, or returns `None` if the channel is closed and empty.
            ///
            /// # Cancel safety
            ///
            /// Dropping the future loses no message.
            pub async fn recv(&mut self) -> Option<T> {
                crate::take_time();
                self.0.recv().await
            }
        }

        impl<T> Deref for Receiver<T> {
            type Target = tokio::sync::mpsc::Receiver<T>;

            fn deref(&self) -> &Self::Target {
                &self.0
            }
        }

        impl<T> DerefMut for Receiver<T> {
            fn deref_mut(&mut self) -> &mut Self::Target {
                &mut self.0
            }
        }
    }
}
