//! The state machine of these tests: a list of all commands, so that a duplicate shows.

use std::sync::Arc;

use parking_lot::Mutex;
use raft_cluster::{Frozen, Index, Machine};

/// Makes a thread of the node wait while it is closed.
#[derive(Clone, Default)]
pub(crate) struct Gate(Arc<(Mutex<GateState>, parking_lot::Condvar)>);

#[derive(Default)]
struct GateState {
    is_closed: bool,
    waiting: usize,
}

impl Gate {
    /// Keeps the gate closed until the result is dropped.
    pub(crate) fn close(&self) -> impl Drop + use<> {
        self.0.0.lock().is_closed = true;
        scopeguard::guard(self.clone(), |gate| {
            let (state, opened) = &*gate.0;
            state.lock().is_closed = false;
            opened.notify_all();
        })
    }

    pub(crate) fn has_waiter(&self) -> bool {
        self.0.0.lock().waiting > 0
    }

    fn pass(&self) {
        let (state, opened) = &*self.0;
        let mut state = state.lock();
        state.waiting += 1;
        while state.is_closed {
            opened.wait(&mut state);
        }
        state.waiting -= 1;
    }
}

#[derive(Clone, Default)]
pub(crate) struct List {
    pub(crate) items: Vec<String>,
    pub(crate) apply_gate: Gate,
    pub(crate) snapshot_gate: Gate,
}

impl Machine for List {
    /// The length of the list.
    type Answer = usize;

    fn apply(&mut self, _: Index, command: &[u8]) -> usize {
        self.apply_gate.pass();
        assert!(command != b"poison", "cannot digest that");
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
