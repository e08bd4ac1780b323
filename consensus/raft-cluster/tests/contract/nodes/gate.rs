//! A hook in a disk, a state machine or the network, with which a test blocks it or makes it fail.

use std::io;
use std::sync::Arc;

use parking_lot::{Condvar, Mutex};

#[derive(Default)]
pub(crate) struct Gate {
    state: Mutex<State>,
    mode_changed: Condvar,
}

#[derive(Default)]
struct State {
    mode: Mode,
    has_waiter: bool,
    passes: u64,
    callback: Option<Arc<dyn Fn() + Send + Sync>>,
}

/// What [`Gate::pass`] does.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    #[default]
    Open,
    /// Blocks until the mode changes.
    Closed,
    Fail,
    Panic,
}

impl Gate {
    pub(crate) fn set(&self, mode: Mode) {
        self.state.lock().mode = mode;
        self.mode_changed.notify_all();
    }

    pub(crate) fn open(&self) {
        self.set(Mode::Open);
    }

    pub(crate) fn close(&self) {
        self.set(Mode::Closed);
    }

    /// Returns whether a thread is blocked at the gate.
    pub(crate) fn has_waiter(&self) -> bool {
        self.state.lock().has_waiter
    }

    /// Returns how many calls to [`pass`](Self::pass) have finished, including those that failed.
    pub(crate) fn passes(&self) -> u64 {
        self.state.lock().passes
    }

    /// Sets a function that is called by every thread that arrives at the gate.
    pub(crate) fn set_callback(&self, callback: impl Fn() + Send + Sync + 'static) {
        self.state.lock().callback = Some(Arc::new(callback));
    }

    pub(crate) fn pass(&self) -> io::Result<()> {
        let callback = self.state.lock().callback.clone();
        if let Some(callback) = callback {
            callback();
        }

        let mut state = self.state.lock();
        while state.mode == Mode::Closed {
            state.has_waiter = true;
            self.mode_changed.wait(&mut state);
        }
        state.has_waiter = false;
        state.passes += 1;
        match state.mode {
            Mode::Open | Mode::Closed => Ok(()),
            Mode::Fail => Err(io::ErrorKind::StorageFull.into()),
            Mode::Panic => panic!("an injected panic"),
        }
    }
}
