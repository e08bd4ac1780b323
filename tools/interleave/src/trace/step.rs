//! The data of a trace, which explains a failing schedule as a list of [`Step`]s.
//!
//! Each step names a thread, a line of the user's code, and the [`Event`] that happens there.

use std::fmt;

use crate::source::Location;

/// One line of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The number of the thread. The scenario itself is number 0.
    pub thread: usize,
    /// The name of the thread, which is unique in the trace.
    pub name: String,
    /// Where in the user's code it happens, if that is known.
    pub location: Option<Location>,
    /// What happens.
    pub event: Event,
}

/// What a thread does in a [`Step`]. It displays as the remark in the text of a trace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// It runs the line.
    Runs,
    /// It runs only a part of the line before other threads run. If the line makes several calls,
    /// this has the name of the last one so far.
    Starts(Option<String>),
    /// It runs more of a line that it has started, beginning with this call.
    Continues(Option<String>),
    /// It blocks in the line.
    Waits(Wait),
    /// It continues in the line in which it was blocked.
    WakesUp,
    /// It is blocked in the line when the run ends in a deadlock.
    WaitsForever(Wait),
    /// It writes this text with [`note!`](crate::note!).
    Note(String),
    /// It panics with this message. Unless this is the last step, the panic was caught.
    Panics(String),
    /// It is stopped although it could continue.
    Preempted,
    /// It is stopped just after the atomic operation in the line, before any code that follows.
    PreemptedAfterAtomic,
    /// Its timeout expires although other threads could still run.
    TimeoutExpires,
    /// It wakes up although no thread has woken it.
    SpuriousWakeup,
    /// It has yielded, and runs again before all other threads have had a turn.
    OutOfTurn,
    /// A `Condvar` does the unusual thing in this text, such as waking another waiter.
    Deviation(String),
}

impl Event {
    /// Returns whether the event counts towards [`Schedule::preemptions`](crate::Schedule::preemptions).
    pub fn is_preemption(&self) -> bool {
        self.stops_the_thread()
            || matches!(
                self,
                Self::TimeoutExpires | Self::SpuriousWakeup | Self::OutOfTurn | Self::Deviation(_)
            )
    }

    /// Returns whether the thread of this step is the one that is preempted.
    pub(super) fn stops_the_thread(&self) -> bool {
        matches!(self, Self::Preempted | Self::PreemptedAfterAtomic)
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Runs => Ok(()),
            Self::Starts(None) => f.write_str("starts"),
            Self::Starts(Some(call)) => write!(f, "starts: {call}"),
            Self::Continues(None) => f.write_str("continues"),
            Self::Continues(Some(call)) => write!(f, "continues: {call}"),
            Self::Waits(wait) => write!(f, "waits {wait}"),
            Self::WakesUp => f.write_str("wakes up"),
            Self::WaitsForever(wait) => write!(f, "waits forever {wait}"),
            Self::Note(text) | Self::Deviation(text) => f.write_str(text),
            Self::Panics(message) => write!(f, "panics: {message}"),
            Self::Preempted | Self::PreemptedAfterAtomic => f.write_str("preempted"),
            Self::TimeoutExpires => f.write_str("timeout expires"),
            Self::SpuriousWakeup => f.write_str("spurious wakeup"),
            Self::OutOfTurn => f.write_str("runs out of turn"),
        }
    }
}

/// What a blocked thread waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wait {
    /// A lock that the threads with these names hold. The list is empty if they are not known.
    Lock(Vec<String>),
    /// A lock that the waiting thread holds itself.
    OwnLock,
    /// The end of another thread.
    Thread,
    /// A message from a channel.
    Message,
    /// Free space in a channel.
    Capacity,
    /// The end of a sleep.
    Time,
    /// A notification, an `unpark` or a waker.
    Wakeup,
    /// A future. A suspended task has no stack, so the location is only the last `await` at which
    /// the task was seen.
    Future,
}

impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Lock(holders) => match &holders[..] {
                [] => f.write_str("for the lock"),
                [holder] => write!(f, "for the lock that {holder} holds"),
                _ => write!(f, "for the lock that {} hold", holders.join(" and ")),
            },
            Self::OwnLock => f.write_str("for a lock that it already holds"),
            Self::Thread => f.write_str("for a thread to end"),
            Self::Message => f.write_str("for a message"),
            Self::Capacity => f.write_str("for free space"),
            Self::Time => f.write_str("for time to pass"),
            Self::Wakeup => f.write_str("to be woken"),
            Self::Future => f.write_str("here or at a later await"),
        }
    }
}
