//! The checker's replacement for `std::thread::scope`.
//!
//! The `shuttle` crate, which runs the threads, has a scope too, but without thread names or panics that
//! end only one thread. This one works like std's: it erases the lifetime of each closure, and does not
//! return before all of them have ended. Methods without documentation behave like their originals.

use std::marker::PhantomData;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::thread::Result;
use std::{fmt, io, mem};

use super::thread::{Builder, JoinHandle, Thread, catch_panic};
use super::waiters::Waiters;

/// The checker's [`std::thread::Scope`].
#[derive(Debug)]
pub struct Scope<'scope, 'env: 'scope> {
    /// The number of threads that have not ended.
    running: AtomicUsize,
    /// The number of threads that panicked and were not joined.
    panicked: AtomicUsize,
    /// The thread that called [`scope`], while it waits for the others.
    owner: Waiters,
    /// Keeps both lifetimes from shrinking or growing, as in std.
    invariant: PhantomData<(&'scope mut &'scope (), &'env mut &'env ())>,
}

impl std::panic::UnwindSafe for Scope<'_, '_> {}

/// Lets threads borrow local variables, and waits until all of them have ended.
pub fn scope<'env, F, T>(body: F) -> T
where
    F: for<'scope> FnOnce(&'scope Scope<'scope, 'env>) -> T,
{
    let scope = Scope {
        running: AtomicUsize::new(0),
        panicked: AtomicUsize::new(0),
        owner: Waiters::new(),
        invariant: PhantomData,
    };

    // The threads borrow from the caller, so they must end even if `body` panics.
    let result = catch_unwind(AssertUnwindSafe(|| body(&scope)));
    scope.owner.wait(|| (scope.running.load(Relaxed) == 0).then_some(()));

    let value = result.unwrap_or_else(|panic| resume_unwind(panic));
    assert!(scope.panicked.load(Relaxed) == 0, "a scoped thread panicked");
    value
}

impl<'scope> Scope<'scope, '_> {
    #[track_caller]
    pub fn spawn<F, T>(&'scope self, body: F) -> ScopedJoinHandle<'scope, T>
    where
        F: FnOnce() -> T + Send + 'scope,
        T: Send + 'scope,
    {
        Builder::new().spawn_scoped(self, body).expect("spawning never fails")
    }
}

impl Builder {
    #[track_caller]
    #[allow(unsafe_code, reason = "lends local variables to a thread")]
    pub fn spawn_scoped<'scope, F, T>(
        self,
        scope: &'scope Scope<'scope, '_>,
        body: F,
    ) -> io::Result<ScopedJoinHandle<'scope, T>>
    where
        F: FnOnce() -> T + Send + 'scope,
        T: Send + 'scope,
    {
        let result = Arc::new(Mutex::new(None));
        let slot = Arc::clone(&result);
        let run: Box<dyn FnOnce() + Send + '_> = Box::new(move || {
            let result = catch_panic(body);
            scope.panicked.fetch_add(usize::from(result.is_err()), Relaxed);
            *slot.lock().expect("nothing panics under this lock") = Some(result);
            // The result may borrow from the scope, so it must not be dropped after the scope ends.
            drop(slot);

            let was_last = scope.running.fetch_sub(1, Relaxed) == 1;
            if was_last {
                scope.owner.wake_all();
            }
        });
        // SAFETY: `scope` does not return or unwind until `running` is zero. By then `run` has
        // dropped what it borrows, and it returns without letting another thread run.
        let run: Box<dyn FnOnce() + Send> = unsafe { mem::transmute(run) };

        scope.running.fetch_add(1, Relaxed);
        let spawned = self.spawn(run);
        if spawned.is_err() {
            scope.running.fetch_sub(1, Relaxed);
        }
        Ok(ScopedJoinHandle { handle: spawned?, result, panicked: &scope.panicked })
    }
}

/// The checker's [`std::thread::ScopedJoinHandle`].
pub struct ScopedJoinHandle<'scope, T> {
    handle: JoinHandle<()>,
    result: Arc<Mutex<Option<Result<T>>>>,
    panicked: &'scope AtomicUsize,
}

impl<T> ScopedJoinHandle<'_, T> {
    pub fn join(self) -> Result<T> {
        self.handle.join()?;
        let result = self.result.lock().expect("nothing panics under this lock").take();
        let result = result.expect("the thread has ended");
        // The caller now has the panic, so the scope does not report it.
        self.panicked.fetch_sub(usize::from(result.is_err()), Relaxed);
        result
    }

    pub fn thread(&self) -> &Thread {
        self.handle.thread()
    }

    pub fn is_finished(&self) -> bool {
        self.handle.is_finished()
    }
}

impl<T> fmt::Debug for ScopedJoinHandle<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScopedJoinHandle").finish_non_exhaustive()
    }
}
