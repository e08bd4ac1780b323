//! Looks for a futurelock in the log of a failed run.
//!
//! A future is *stalled* if it has been woken, and its task has gone on to wait somewhere else without
//! polling it. That explains a hang only if the future holds something that is needed, which the log
//! does not say. So the result is a suspicion, and never decides whether a test fails.
//!
//! A deadlock is examined as it is at the end of the log. A test that guards against hangs with a
//! timeout panics instead, and is examined as it was when the last timer fired.
//!
//! A moment, such as that of a poll, is an index into the log.

use std::collections::BTreeMap;

use crate::record::{Action, Entry, FutureEvent};
use crate::source::{Location, Sources};

/// The stalled futures of one task. Each place is a chain of the user's lines, innermost first.
pub(super) struct Suspicion<'a> {
    /// Where the futures were last polled. The most suspicious one comes first.
    pub(super) stalled: Vec<Vec<Location>>,
    /// Where the task waits instead, and the entry of the log that says so.
    pub(super) waiting: Vec<Location>,
    pub(super) entry: &'a Entry,
}

/// Returns what may have caused the deadlock with which the log ends.
pub(super) fn in_deadlock<'a>(log: &'a [Entry], blocked: &[usize]) -> Vec<Suspicion<'a>> {
    let history = History::of(log);
    let mut sources = Sources::default();
    // A thread that is blocked in the user's code may keep tasks from running that would poll.
    let is_idle = blocked.iter().all(|thread| {
        let last = log.iter().rfind(|entry| entry.thread == *thread);
        last.is_none_or(|entry| sources.site(&entry.stack).is_none())
    });

    let mut suspicions = Vec::new();
    for stall in history.stalls() {
        let has_line = |moment: &usize| {
            history.polls[*moment].task == stall.task && sources.site(&log[*moment].stack).is_some()
        };
        let pending = history.last_pending(&stall);
        let waiting = pending
            .filter(|polled| *polled > stall.first_woken)
            // The task may wait for something that is not logged, such as a socket.
            .or_else(|| (stall.first_woken + 1..log.len()).rfind(has_line))
            // The wakeup may not have reached the task, as after `now_or_never`.
            .or(pending.filter(|_| is_idle));
        if let Some(waiting) = waiting {
            suspicions.extend(history.describe(&stall, waiting, &mut sources));
        }
    }
    suspicions
}

/// Returns what may have made a timeout expire before the panic with which the log ends.
pub(super) fn before_panic(log: &[Entry]) -> Vec<Suspicion<'_>> {
    let history = History::of(log);
    let mut sources = Sources::default();
    let mut suspicions = Vec::new();
    for Hang { stall, waiting } in &history.hangs {
        // Otherwise the pending future may have been left behind together with the stalled ones.
        let is_still_polled = *waiting > stall.first_woken;
        let was_cancelled = history.futures.values().all(|future| future.polled != *waiting);
        if is_still_polled || was_cancelled {
            suspicions.extend(history.describe(stall, *waiting, &mut sources));
        }
    }
    suspicions
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    Spawned(u64),
    /// The future that this thread has passed to `block_on`.
    Main(usize),
}

/// One poll of a task.
#[derive(Clone, Copy)]
struct Poll {
    task: Task,
    start: usize,
}

/// One of tokio's futures.
#[derive(Clone, Copy)]
struct Future {
    size: usize,
    is_timer: bool,
    /// Its last poll.
    polled: usize,
    /// Its first wakeup since then.
    woken: Option<usize>,
    /// Whether it has been given something that others may wait for, such as a lock.
    has_turn: bool,
}

/// The futures of one task that have been woken, and not polled since.
struct Stall {
    task: Task,
    futures: Vec<Future>,
    first_woken: usize,
}

/// A stall whose task was waiting for something other than time when a timer fired.
struct Hang {
    stall: Stall,
    /// The last poll of the future that the task was waiting for.
    waiting: usize,
}

/// What a log says about the futures.
struct History<'a> {
    log: &'a [Entry],
    /// The poll that each entry belongs to.
    polls: Vec<Poll>,
    /// The futures that have not been dropped, by their addresses.
    futures: BTreeMap<usize, Future>,
    /// The hangs at the last timer, unless they have ended by themselves since.
    hangs: Vec<Hang>,
}

impl<'a> History<'a> {
    fn of(log: &'a [Entry]) -> Self {
        let mut history =
            Self { log, polls: Vec::new(), futures: BTreeMap::new(), hangs: Vec::new() };
        let mut running = BTreeMap::new();
        for (now, entry) in log.iter().enumerate() {
            let main = Task::Main(entry.thread);
            let poll = running.entry(entry.thread).or_insert(Poll { task: main, start: now });
            history.polls.push(*poll);
            match entry.action {
                Action::Polls(id) => {
                    *poll = Poll { task: id.map_or(main, Task::Spawned), start: now }
                }
                Action::Future { address, event } => history.add(now, address, event),
                // A gap in the log of a long run begins, in which anything may happen.
                Action::Waits if entry.stack.is_empty() => {
                    history.futures.clear();
                    history.hangs.clear();
                }
                _ => {}
            }
        }
        history
    }

    fn add(&mut self, now: usize, address: usize, event: FutureEvent) {
        let nearest = self.futures.range(..=address).next_back();
        let known = nearest.filter(|(start, future)| address < *start + future.size);
        let known = known.map(|(start, future)| (*start, *future));

        match (event, known) {
            (FutureEvent::Polled { size, is_timer }, _) => {
                if let Some((start, earlier)) = known {
                    self.futures.remove(&start);
                    self.hangs.retain(|hang| !hang.stall.contains(&earlier));
                }
                let future = Future { size, is_timer, polled: now, woken: None, has_turn: false };
                self.futures.insert(address, future);
            }
            (FutureEvent::PolledAgain, Some((start, Future { size, is_timer, .. }))) => {
                self.add(now, start, FutureEvent::Polled { size, is_timer });
            }
            (FutureEvent::Woken { has_turn }, Some((start, future))) if future.woken.is_none() => {
                self.hangs.retain(|hang| hang.waiting != future.polled);
                if future.is_timer {
                    self.hangs = self.current_hangs();
                }
                self.futures.insert(start, Future { woken: Some(now), has_turn, ..future });
            }
            (FutureEvent::Dropped, Some((start, _))) => _ = self.futures.remove(&start),
            _ => {}
        }
    }

    fn stalls(&self) -> Vec<Stall> {
        let mut stalls = BTreeMap::new();
        for future in self.futures.values() {
            let Some(woken) = future.woken else { continue };
            let task = self.polls[future.polled].task;
            let empty = Stall { task, futures: Vec::new(), first_woken: woken };
            let stall = stalls.entry(task).or_insert(empty);
            stall.futures.push(*future);
            stall.first_woken = stall.first_woken.min(woken);
        }
        for stall in stalls.values_mut() {
            stall.futures.sort_by_key(|future| (!future.has_turn, future.woken));
        }
        stalls.into_values().collect()
    }

    fn current_hangs(&self) -> Vec<Hang> {
        let hang = |stall| Some(Hang { waiting: self.last_pending(&stall)?, stall });
        self.stalls().into_iter().filter_map(hang).collect()
    }

    /// Returns the task's last poll of a future that is still pending and is not a timer, unless it
    /// has polled all the stalled ones since.
    fn last_pending(&self, stall: &Stall) -> Option<usize> {
        let pending =
            self.futures.values().filter(|future| future.woken.is_none() && !future.is_timer);
        let moments = pending.map(|future| future.polled);
        let last = moments.filter(|moment| self.polls[*moment].task == stall.task).max()?;
        stall.futures.iter().any(|stalled| stalled.polled < last).then_some(last)
    }

    /// Finds the lines of a stall, and leaves out the futures that cannot hold anything.
    fn describe(
        &self,
        stall: &Stall,
        waiting: usize,
        sources: &mut Sources,
    ) -> Option<Suspicion<'a>> {
        let mut stalled = Vec::new();
        for future in &stall.futures {
            let chain = sources.call_chain(&self.log[future.polled].stack);
            let may_hold = future.has_turn || self.is_nested(future, waiting, sources);
            if may_hold && !chain.is_empty() && !stalled.contains(&chain) {
                stalled.push(chain);
            }
        }
        let entry = &self.log[waiting];
        let waiting = sources.call_chain(&entry.stack);
        (!stalled.is_empty()).then_some(Suspicion { stalled, waiting, entry })
    }

    /// Returns whether a future is inside one of the user's own, which its task has left behind.
    ///
    /// That one may hold a lock. A deadline or a receiver that the task has merely kept holds nothing.
    fn is_nested(&self, future: &Future, waiting: usize, sources: &mut Sources) -> bool {
        let stack = self.stack_in_task(future.polled);
        // The outermost frame that differs is in the function that has stopped polling the future.
        let differing = without_shared_callers(stack, self.stack_in_task(waiting));
        let (inner, outer) = stack.split_at(differing.len().saturating_sub(1));
        let poller = sources.site(&outer.to_vec());
        let is_poller = |line| poller.as_ref().is_some_and(|site| site.location.is_same_line(line));
        !sources.call_chain(&inner.to_vec()).iter().all(is_poller)
    }

    /// Returns a stack without the frames of the runtime, which polls a task from several places.
    fn stack_in_task(&self, moment: usize) -> &'a [usize] {
        let runtime = &self.log[self.polls[moment].start].stack;
        without_shared_callers(&self.log[moment].stack, runtime)
    }
}

impl Stall {
    fn contains(&self, future: &Future) -> bool {
        self.futures.iter().any(|stalled| stalled.polled == future.polled)
    }
}

fn without_shared_callers<'a>(stack: &'a [usize], other: &[usize]) -> &'a [usize] {
    let frames = stack.iter().rev().zip(other.iter().rev());
    let shared = frames.take_while(|(own, other)| own == other).count();
    &stack[..stack.len() - shared]
}
