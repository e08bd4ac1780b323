//! The state machine of these tests: a list of all the commands that have been applied.
//!
//! A command that is applied twice appears in the list twice, so tests can detect duplicates.
//!
//! A test can close a [`Gate`] to block the machine while it applies a command or takes a snapshot.

use std::sync::Arc;

use parking_lot::{Condvar, Mutex};
use raft_cluster::{Frozen, Index, Machine};

/// The commands that have been applied, in order. The command `poison` makes it panic.
#[derive(Clone, Default)]
pub(crate) struct List {
    pub(crate) items: Vec<String>,
    /// Every call to `apply` passes this gate.
    pub(crate) apply_gate: Gate,
    /// Every call to `snapshot` passes this gate.
    pub(crate) snapshot_gate: Gate,
}

impl Machine for List {
    /// The length of the list.
    type Answer = usize;

    fn apply(&mut self, _: Index, command: &[u8]) -> usize {
        self.apply_gate.pass();
        assert!(command != b"poison", "the test machine panics on the command `poison`");
        self.items.push(String::from_utf8_lossy(command).into_owned());
        self.items.len()
    }

    fn snapshot(&self) -> Vec<u8> {
        self.snapshot_gate.pass();
        borsh::to_vec(&self.items).unwrap()
    }

    fn freeze(&self) -> Frozen {
        let copy = self.clone();
        Box::new(move || copy.snapshot())
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.items = borsh::from_slice(snapshot).unwrap();
    }
}

/// Blocks the threads that pass it while it is closed. Clones refer to the same gate.
#[derive(Clone, Default)]
pub(crate) struct Gate {
    state: Arc<Mutex<GateState>>,
    opened: Arc<Condvar>,
}

#[derive(Default)]
struct GateState {
    is_closed: bool,
    waiters: usize,
}

impl Gate {
    /// Keeps the gate closed until the returned guard is dropped.
    pub(crate) fn close(&self) -> impl Drop + use<> {
        self.state.lock().is_closed = true;
        scopeguard::guard(self.clone(), |gate| {
            gate.state.lock().is_closed = false;
            gate.opened.notify_all();
        })
    }

    /// Returns whether a thread is blocked at the gate.
    pub(crate) fn has_waiter(&self) -> bool {
        self.state.lock().waiters > 0
    }

    fn pass(&self) {
        let mut state = self.state.lock();
        state.waiters += 1;
        while state.is_closed {
            self.opened.wait(&mut state);
        }
        state.waiters -= 1;
    }
}
