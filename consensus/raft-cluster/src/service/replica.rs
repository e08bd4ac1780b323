//! Wraps the user's state machine, to add the directory and to report what has been applied.

use std::any::Any;
use std::collections::BTreeSet;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Arc, OnceLock};

use tokio::sync::watch;

use super::applied::AppliedFile;
use super::directory::Directory;
use super::error::{Error, StopReason};
use super::format::{Command, History, Trailer, decode_snapshot, encode_snapshot};
use super::waiters::Waiters;
use crate::traits::{Frozen, Machine};
use crate::types::{Index, Position};

pub(super) struct Replica<M: Machine> {
    pub(super) machine: M,
    pub(super) skip_commands: BTreeSet<Index>,
    pub(super) history: History,
    pub(super) applied: Arc<AppliedFile>,
    pub(super) outputs: Arc<Outputs<M::Answer>>,
}

/// What the apply thread publishes to the rest of the service.
pub(super) struct Outputs<A> {
    pub(super) waiters: Waiters<A>,
    pub(super) directory: watch::Sender<Directory>,
    /// The last entry that has been applied.
    pub(super) applied: watch::Sender<Position>,
    pub(super) panic: OnceLock<StopReason>,
}

impl<A> Outputs<A> {
    pub(super) fn new() -> Self {
        Self {
            waiters: Waiters::new(),
            directory: watch::Sender::default(),
            applied: watch::Sender::default(),
            panic: OnceLock::new(),
        }
    }
}

impl<M: Machine> Replica<M> {
    /// Applies a command to the user's machine.
    ///
    /// A panic may leave the machine half updated, and may not happen on other nodes. Continuing
    /// could make the replicas diverge, so the panic is recorded and then stops the node.
    fn apply_user_command(&mut self, index: Index, command: &[u8]) -> M::Answer {
        let applied = panic::catch_unwind(AssertUnwindSafe(|| self.machine.apply(index, command)));
        applied.unwrap_or_else(|payload| {
            let message = panic_message(&*payload).to_owned();
            let _ = self.outputs.panic.set(StopReason::ApplyPanicked { index, message });
            panic::resume_unwind(payload)
        })
    }
}

impl<M: Machine> Machine for Replica<M> {
    type Answer = ();

    fn apply(&mut self, index: Index, entry: &[u8]) {
        let (id, command) = Command::decode(entry);
        let outcome = match command {
            Command::User(_) if self.skip_commands.contains(&index) => {
                tracing::warn!(index, "skipped a command");
                Err(Error::Unknown)
            }
            Command::User(command) => Ok(Some(self.apply_user_command(index, command))),
            Command::Directory(edit) => {
                let mut result = Ok(());
                self.outputs.directory.send_modify(|directory| result = directory.apply(edit));
                result.map(|()| None)
            }
        };
        self.outputs.waiters.complete(id, outcome);
    }

    fn applied_through(&mut self, last: Position) {
        self.machine.applied_through(last);
        self.history.extend_to(last);
        self.applied.advance_to(last);
        self.outputs.waiters.advance_term(last.term);
        self.outputs.applied.send_replace(last);
    }

    fn snapshot(&self) -> Vec<u8> {
        self.freeze()()
    }

    fn freeze(&self) -> Frozen {
        let directory = self.outputs.directory.borrow().clone();
        let trailer = Trailer { directory, history: self.history.clone() };
        let machine = self.machine.freeze();
        Box::new(move || encode_snapshot(&trailer, Some(machine())))
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.outputs.waiters.skip_entries();
        let (Trailer { directory, history }, machine) = decode_snapshot(snapshot);
        if let Some(machine) = machine {
            self.machine.restore(machine);
        }
        self.history = history;
        self.outputs.directory.send_replace(directory);
    }
}

fn panic_message(payload: &(dyn Any + Send)) -> &str {
    let formatted = payload.downcast_ref::<String>().map(String::as_str);
    formatted.or_else(|| payload.downcast_ref::<&str>().copied()).unwrap_or("no message")
}
