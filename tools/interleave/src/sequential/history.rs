//! Searches for an order of the model's steps that explains what happened in a run.
//!
//! A call may make its steps at any time between its start and its return (linearizability). The
//! search is depth-first: it accepts the next event, or else lets the model make a step.

use std::collections::HashSet;
use std::task::Poll;

use super::{Model, THREADS};

pub(super) enum Event<M: Model> {
    Calls {
        thread: usize,
        call: M::Call,
    },
    Returns {
        thread: usize,
        output: M::Output,
    },
    Tick,
    /// No thread can run, so the calls that have not returned are blocked.
    RoundEnds,
}

#[derive(Clone, PartialEq, Eq, Hash)]
struct State<M: Model> {
    /// The number of events that have been explained.
    position: usize,
    model: M,
    threads: [Status<M::Call, M::Output>; THREADS.len()],
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Status<C, O> {
    Idle,
    Pending(C),
    /// The `next` call has started, but has yet to drop the future of the `cancelled` one.
    Cancelling {
        cancelled: C,
        next: C,
    },
    Ready(O),
}

/// Describes the first event that no order explains, and the rule that it breaks.
pub(super) fn unexplained<M: Model>(model: &M, events: &[Event<M>]) -> Option<String> {
    let start = State { position: 0, model: model.clone(), threads: THREADS.map(|_| Status::Idle) };
    let dead_ends = vec![HashSet::new(); events.len()];
    let mut search = Search { events, dead_ends, furthest: start.clone() };
    if search.explains(start) {
        return None;
    }

    let State { position, threads, .. } = search.furthest;
    let round = 1 + events[..position].iter().filter(|event| event.ends_round()).count();
    let rule = |culprit, output| {
        let calls = || events[..position].iter().filter_map(Event::call);
        let (_, call) =
            calls().rfind(|(thread, _)| *thread == culprit).expect("it has made a call");
        M::rule(call, output, &calls().map(|(_, call)| call).collect::<Vec<_>>())
    };
    if let Event::Returns { thread, output } = events[position] {
        let rule = rule(thread, Some(output));
        return Some(format!("{} gets {output:?} in round {round}, but {rule}", THREADS[thread]));
    }

    // Other threads may be blocked rightly, so this prefers one whose call returns in the model.
    let ready = threads.iter().position(|status| matches!(status, Status::Ready(_)));
    let blocked = threads.iter().position(|status| *status != Status::Idle);
    let thread = ready.or(blocked).expect("a round without blocked threads can always end");
    Some(format!("round {round} leaves {} blocked, but {}", THREADS[thread], rule(thread, None)))
}

struct Search<'a, M: Model> {
    events: &'a [Event<M>],
    /// The states that do not explain the remaining events, by their position.
    dead_ends: Vec<HashSet<State<M>>>,
    furthest: State<M>,
}

impl<M: Model> Search<'_, M> {
    fn explains(&mut self, state: State<M>) -> bool {
        if state.position == self.events.len() {
            return true;
        }
        if self.dead_ends[state.position].contains(&state) {
            return false;
        }
        if state.after_event(self.events).is_some_and(|next| self.explains(next)) {
            return true;
        }
        // The thread of the next event is the most likely to need a step, so it is tried first.
        let first = match self.events[state.position] {
            Event::Calls { thread, .. } | Event::Returns { thread, .. } => thread,
            Event::Tick | Event::RoundEnds => 0,
        };
        for thread in (first..THREADS.len()).chain(0..first) {
            for next in state.steps(thread) {
                if self.explains(next) {
                    return true;
                }
            }
        }
        if state.position > self.furthest.position {
            self.furthest = state.clone();
        }
        self.dead_ends[state.position].insert(state);
        false
    }
}

impl<M: Model> State<M> {
    /// Returns the state after each step that is possible for a thread.
    fn steps(&self, thread: usize) -> Vec<Self> {
        let mut states = Vec::new();
        match self.threads[thread] {
            Status::Idle | Status::Ready(_) => {}
            Status::Pending(call) => {
                states.extend(self.after_poll(thread, call));
                for model in self.model.background_steps(thread, call) {
                    states.push(Self { model, ..*self });
                }
            }
            Status::Cancelling { cancelled, next } => {
                let mut dropped = self.clone();
                dropped.threads[thread] = Status::Pending(next);
                states.push(dropped);

                // A call that is cancelled must not complete, or its result would be lost.
                let polled = self.after_poll(thread, cancelled);
                states.extend(polled.filter(|state| state.threads == self.threads));
            }
        }
        states
    }

    /// Returns the state after one step of a call, unless it is blocked.
    fn after_poll(&self, thread: usize, call: M::Call) -> Option<Self> {
        let mut state = self.clone();
        match state.model.poll(thread, call) {
            Poll::Pending if state.model == self.model => return None,
            Poll::Pending => {}
            Poll::Ready(output) => state.threads[thread] = Status::Ready(output),
        }
        Some(state)
    }

    /// Returns the state after the next event, if that event is possible now.
    fn after_event(&self, events: &[Event<M>]) -> Option<Self> {
        let mut state = Self { position: self.position + 1, ..self.clone() };
        match events[self.position] {
            Event::Calls { thread, call } => {
                state.threads[thread] = match self.threads[thread] {
                    Status::Idle => Status::Pending(call),
                    Status::Pending(cancelled) => Status::Cancelling { cancelled, next: call },
                    Status::Cancelling { .. } | Status::Ready(_) => return None,
                };
                Some(state)
            }
            Event::Returns { thread, output } => {
                state.threads[thread] = Status::Idle;
                let is_possible = match self.threads[thread] {
                    Status::Ready(expected) => output == expected,
                    Status::Pending(call) if is_race(events, self.position) => {
                        state.model.accept_race(thread, call, output)
                    }
                    _ => false,
                };
                is_possible.then_some(state)
            }
            Event::Tick => {
                state.model.tick();
                Some(state)
            }
            Event::RoundEnds => {
                state.model.finish_background_work();
                let can_return =
                    self.threads.iter().any(|status| matches!(status, Status::Ready(_)));
                let is_blocked = |thread| state.steps(thread).is_empty();
                (!can_return && (0..THREADS.len()).all(is_blocked)).then_some(state)
            }
        }
    }
}

impl<M: Model> Event<M> {
    /// Returns the thread and its call, if this is the start of one.
    fn call(&self) -> Option<(usize, M::Call)> {
        let Self::Calls { thread, call } = *self else { return None };
        Some((thread, call))
    }

    fn ends_round(&self) -> bool {
        matches!(self, Self::RoundEnds)
    }
}

/// Returns whether several calls start in the round of the event at `position`.
fn is_race<M: Model>(events: &[Event<M>], position: usize) -> bool {
    let start = events[..position].iter().rposition(Event::ends_round).map_or(0, |end| end + 1);
    let round = events[start..].iter().take_while(|event| !event.ends_round());
    round.filter(|event| matches!(event, Event::Calls { .. })).count() > 1
}
