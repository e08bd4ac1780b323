//! Turns the log of a run into steps in the user's own lines of code.
//!
//! The scheduler is called on the stack of a thread that is about to perform an operation, so the
//! backtrace in the log contains that operation's line. The line becomes a step when the thread is
//! chosen to continue. One line can consist of many operations, which are merged into one step
//! unless another thread runs between them.

use std::collections::HashMap;
use std::mem;

use super::async_locks::AsyncLocks;
use super::step::{Event, Step, Wait};
use crate::record::{Action, Entry, Preemption, Stack, State};
use crate::source::{Location, Site, Sources};

/// Receives the entries of a log in order, and builds the steps of the trace.
pub(crate) struct Builder {
    /// The names of the threads, by their numbers.
    names: Vec<String>,
    sources: Sources,
    steps: Vec<Step>,
    threads: Vec<Thread>,
    /// The threads that hold each lock, by the lock's address.
    holders: HashMap<usize, Vec<usize>>,
    async_locks: AsyncLocks,
    /// Whether a second thread has been started.
    has_spawned: bool,
    /// The number of entries that have been added.
    entries: usize,
}

/// What the entries so far say about one thread.
#[derive(Clone, Default)]
struct Thread {
    /// Where the thread was last seen.
    stack: Stack,
    /// The number of its last entry in the log.
    last_entry: usize,
    /// The address of the lock that it is trying to acquire.
    wanted_lock: Option<usize>,
    /// Whether its last step says that it is blocked.
    is_waiting: bool,
    /// The operations that it has performed in its current line.
    operations: Vec<Stack>,
}

impl Builder {
    pub(crate) fn new(names: &[String], sources: Sources) -> Self {
        let threads = vec![Thread::default(); names.len()];
        Self {
            names: names.to_vec(),
            sources,
            steps: Vec::new(),
            threads,
            holders: HashMap::new(),
            async_locks: AsyncLocks::new(names.len()),
            has_spawned: false,
            entries: 0,
        }
    }

    pub(crate) fn add(&mut self, entry: &Entry) {
        let thread = entry.thread;
        self.entries += 1;
        self.threads[thread].last_entry = self.entries;
        match &entry.action {
            Action::Stops { next, state } => {
                self.threads[thread].stack.clone_from(&entry.stack);
                if *next != thread && *state != State::Runnable {
                    self.block(thread, *state);
                }
                self.resume(*next);
            }
            Action::Waits => self.threads[thread].stack.clone_from(&entry.stack),
            Action::WaitsForLock(lock) => {
                self.threads[thread].stack.clone_from(&entry.stack);
                self.threads[thread].wanted_lock = Some(*lock);
            }
            Action::Locks(lock) => {
                self.threads[thread].wanted_lock = None;
                self.holders.entry(*lock).or_default().push(thread);
            }
            Action::Unlocks(lock) => {
                let holders = self.holders.entry(*lock).or_default();
                if let Some(position) = holders.iter().position(|holder| *holder == thread) {
                    holders.remove(position);
                }
            }
            Action::Preemption(preemption) => self.preempt(thread, *preemption, &entry.stack),
            Action::Deviation(text) => {
                // The choice was a switch point in the same line, which has yet to do its work.
                let location = self.sources.site(&entry.stack).map(|site| site.location);
                self.replace_or_push(thread, location, Event::Deviation(text.clone()));
            }
            Action::Note(text) => self.push(thread, None, Event::Note(text.clone())),
            Action::Panics(message) => {
                let location = self.sources.site(&entry.stack).map(|site| site.location);
                self.replace_or_push(thread, location, Event::Panics(message.clone()));
            }
        }
    }

    /// Returns the steps. They end with the places where the `blocked` threads wait forever, in the
    /// order in which they blocked.
    pub(crate) fn finish(mut self, blocked: &[usize]) -> Vec<Step> {
        let mut blocked = blocked.to_vec();
        blocked.sort_by_key(|thread| self.threads[*thread].last_entry);
        let mut last_steps = Vec::new();
        for thread in blocked {
            last_steps.push(self.deadlocked_step(thread));
        }

        // Avoid showing the same line twice in a row.
        let is_repeated = |step: &Step| {
            matches!(step.event, Event::Runs | Event::Continues(_) | Event::Waits(_))
                && last_steps.iter().any(|last| is_at(step, last.thread, last.location.as_ref()))
        };
        while self.steps.last().is_some_and(is_repeated) {
            self.steps.pop();
        }

        self.steps.extend(last_steps);
        self.steps
    }

    fn step(&self, thread: usize, location: Option<Location>, event: Event) -> Step {
        Step { thread, name: self.names[thread].clone(), location, event }
    }

    fn push(&mut self, thread: usize, location: Option<Location>, event: Event) {
        self.steps.push(self.step(thread, location, event));
    }

    /// Adds a step. It replaces the previous one if that only says that the same line runs.
    fn replace_or_push(&mut self, thread: usize, location: Option<Location>, event: Event) {
        self.steps.pop_if(|last| {
            matches!(last.event, Event::Runs | Event::Continues(_))
                && is_at(last, thread, location.as_ref())
        });
        self.push(thread, location, event);
    }

    /// Returns the line at which a thread has stopped, unless the trace leaves that line out.
    fn visible_site(&mut self, thread: usize) -> Option<Site> {
        let site = self.sources.site(&self.threads[thread].stack)?;
        let is_omitted = site.is_end_of_block || matches!(site.call(), "join" | "scope");
        if is_omitted { None } else { Some(site) }
    }

    fn preempt(&mut self, thread: usize, preemption: Preemption, stack: &Stack) {
        let event = match preemption {
            Preemption::Preempted => Event::Preempted,
            Preemption::PreemptedAfterAtomic => Event::PreemptedAfterAtomic,
            Preemption::TimeoutExpires => Event::TimeoutExpires,
            Preemption::SpuriousWakeup => Event::SpuriousWakeup,
            Preemption::OutOfTurn => Event::OutOfTurn,
        };
        // In the other cases the stack belongs to a different thread.
        let site = if event.stops_the_thread() { self.sources.site(stack) } else { None };
        self.push(thread, site.map(|site| site.location), event);
    }

    /// Adds the step that says what a thread waits for.
    fn block(&mut self, thread: usize, state: State) {
        let Some(site) = self.visible_site(thread) else { return };
        self.threads[thread].is_waiting = true;

        // A thread with a timeout is often resumed only to check whether it still has to wait.
        let has_only_checked = state == State::WaitsWithTimeout
            && self.steps.last().is_some_and(|last| {
                last.event == Event::WakesUp && is_at(last, thread, Some(&site.location))
            });
        if has_only_checked {
            self.steps.pop();
        } else {
            let wait = self.wait(thread, &site);
            self.replace_or_push(thread, Some(site.location), Event::Waits(wait));
        }
    }

    /// Adds the step for the operation at which a thread had stopped, now that it continues.
    fn resume(&mut self, thread: usize) {
        let stack = &self.threads[thread].stack;
        if let Some(site) = self.sources.site(stack) {
            self.async_locks.observe(thread, &site, stack);
        }

        let Some(site) = self.visible_site(thread) else { return };
        if !self.has_spawned && site.calls.iter().any(|call| call == "spawn") {
            // No other thread existed that could have interfered with the lines so far.
            self.has_spawned = true;
            self.steps.retain(|step| step.location.is_none() || step.event.is_preemption());
        }

        let was_waiting = mem::take(&mut self.threads[thread].is_waiting);
        let event = if !was_waiting {
            self.next_operation(thread, &site)
        } else if self.has_relocked(thread, &site) {
            Some(Event::Continues(None))
        } else {
            Some(Event::WakesUp)
        };

        // The list of operations starts again with each new line, and with each repetition of a line.
        let state = &mut self.threads[thread];
        if event == Some(Event::Runs) || state.operations.contains(&state.stack) {
            state.operations.clear();
        }
        state.operations.push(state.stack.clone());

        if let Some(event) = event {
            self.push(thread, Some(site.location), event);
        }
    }

    /// Returns whether a `Condvar` has already woken the thread, which then waited for its mutex.
    fn has_relocked(&self, thread: usize, site: &Site) -> bool {
        let own_steps = self.steps.iter().rev().filter(|step| step.thread == thread);
        let mut events = own_steps.map(|step| &step.event).filter(|event| !event.is_preemption());
        let last = events.next();
        let second_last = events.next();

        site.call().starts_with("wait")
            && matches!(last, Some(Event::Waits(Wait::Lock(_))))
            && second_last == Some(&Event::WakesUp)
    }

    /// Returns the event for a thread's next operation, or `None` if its last step covers it.
    fn next_operation(&mut self, thread: usize, site: &Site) -> Option<Event> {
        let is_own_line = |step: &Step| {
            step.thread == thread && step.location.is_some() && !step.event.is_preemption()
        };
        let Some(previous) = self.steps.iter().rposition(is_own_line) else {
            return Some(Event::Runs);
        };
        if !is_at(&self.steps[previous], thread, Some(&site.location)) {
            return Some(Event::Runs);
        }
        let is_uninterrupted = previous + 1 == self.steps.len();
        if is_uninterrupted || site.call() == "drop" {
            return None;
        }
        let Some(last) = self.earlier_operation_in_line(thread, site) else {
            return Some(Event::Runs);
        };

        // The line was interrupted. If its two parts call different functions, the trace names them.
        let has_two_calls =
            last.call() != site.call() && !last.call().is_empty() && !site.call().is_empty();
        let name = |site: &Site| has_two_calls.then(|| site.call().to_owned());
        if self.steps[previous].event == Event::Runs {
            self.steps[previous].event = Event::Starts(name(&last));
        }
        Some(Event::Continues(name(site)))
    }

    /// Returns the thread's last operation in the line of `site`, or `None` if the line is starting
    /// again. It is if it repeats an operation, or has a different caller.
    fn earlier_operation_in_line(&mut self, thread: usize, site: &Site) -> Option<Site> {
        let Thread { stack, operations, .. } = &self.threads[thread];
        let callers = &stack[site.depth + 1..];
        let last = operations.last()?;
        if operations.contains(stack) || !last.ends_with(callers) {
            return None;
        }
        self.sources.site(last)
    }

    /// Works out what a thread that is blocked at `site` waits for.
    fn wait(&self, thread: usize, site: &Site) -> Wait {
        if let Some(lock) = self.threads[thread].wanted_lock {
            return self.wait_for_lock(thread, self.holders.get(&lock).map_or(&[], Vec::as_slice));
        }
        if site.is_async_lock {
            return self.wait_for_lock(thread, self.async_locks.holder(thread).as_slice());
        }

        // Other waits are not in the log, so they are recognized by the functions on the stack.
        let wait = site.calls.iter().find_map(|call| match call.as_str() {
            "lock" => Some(Wait::Lock(Vec::new())),
            "join" | "scope" => Some(Wait::Thread),
            "recv" | "recv_timeout" | "blocking_recv" => Some(Wait::Message),
            "send" | "blocking_send" => Some(Wait::Capacity),
            _ => None,
        });
        wait.unwrap_or(if site.call() == "sleep" { Wait::Time } else { Wait::Wakeup })
    }

    fn wait_for_lock(&self, thread: usize, holders: &[usize]) -> Wait {
        if holders.contains(&thread) {
            return Wait::OwnLock;
        }
        Wait::Lock(holders.iter().map(|holder| self.names[*holder].clone()).collect())
    }

    /// Returns the step that says where a deadlocked thread waits, and what for.
    fn deadlocked_step(&mut self, thread: usize) -> Step {
        let mut stack = self.threads[thread].stack.clone();
        while let Some(site) = self.sources.site(&stack) {
            if !site.is_end_of_block {
                let wait = self.wait(thread, &site);
                return self.step(thread, Some(site.location), Event::WaitsForever(wait));
            }
            // The thread was last seen dropping a guard, so all that is known is the caller's line.
            stack.drain(..=site.depth);
        }

        // A suspended task has no stack. The best guess is its last line, if that awaits something.
        let mut own_steps = self.steps.iter().rev().filter(|step| step.thread == thread);
        let last = own_steps.find_map(|step| step.location.clone());
        let last = last.filter(|location| location.code.contains(".await"));
        let wait = match self.async_locks.holder(thread) {
            Some(holder) => self.wait_for_lock(thread, &[holder]),
            None if last.is_some() => Wait::Future,
            None => Wait::Wakeup,
        };
        self.step(thread, last, Event::WaitsForever(wait))
    }
}

/// Returns whether the step belongs to this thread and this line. An unknown line never matches.
fn is_at(step: &Step, thread: usize, location: Option<&Location>) -> bool {
    let locations = step.location.as_ref().zip(location);
    step.thread == thread && locations.is_some_and(|(own, other)| own.is_same_line(other))
}
