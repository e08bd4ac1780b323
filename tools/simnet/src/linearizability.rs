//! Checks whether a history of concurrent operations is linearizable.
//!
//! A history is *linearizable* if every operation can be assigned one instant between its call and
//! its answer, such that running the operations one at a time in that order gives the same answers.
//! The check is Wing and Gong's backtracking search, with Lowe's cache of the states already tried.

mod timeline;

use std::collections::{BTreeMap, HashSet};
use std::hash::Hash;
use std::time::Duration;
use std::{fmt, mem};

use timeline::{Event, Interval, OperationSet, Timeline};

/// The sequential specification of an object: how it behaves with a single client.
pub trait Model {
    /// The contents of the object.
    type State: Clone + Eq + Hash;
    /// An operation on the object.
    type Op;
    /// The result of an operation.
    type Answer;

    /// Returns the state before the first operation.
    fn initial_state(&self) -> Self::State;

    /// Returns the state after `op`, or `None` if `op` could not have given this answer.
    ///
    /// `answer` is `None` if the operation takes effect although its caller got no answer.
    fn step(
        &self,
        state: &Self::State,
        op: &Self::Op,
        answer: Option<&Self::Answer>,
    ) -> Option<Self::State>;
}

/// One call that a client made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation<O, A> {
    /// What the client asked for.
    pub op: O,
    /// The time of the call.
    pub called: Duration,
    /// The time of the answer, and the answer. It is `None` if the client gave up, crashed or is
    /// still waiting. Such an operation may take effect at any time after its call, or never.
    pub answered: Option<(Duration, A)>,
}

/// The operations of all clients, in the order of their calls.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct History<O, A> {
    operations: Vec<Operation<O, A>>,
}

/// The result of [`History::check`]. Operations are identified by their index in the history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// This order explains all answers. It omits the unanswered operations that it does not need.
    Linearizable(Vec<usize>),
    /// No order explains all answers.
    Violation {
        /// The longest valid order that was found.
        longest: Vec<usize>,
        /// The operation that had to come next, but could not.
        stuck: usize,
    },
    /// The search ran out of steps. Use fewer clients, or check each key separately.
    GaveUp,
}

impl Verdict {
    /// Returns whether the history was shown to be linearizable.
    pub fn is_linearizable(&self) -> bool {
        matches!(self, Self::Linearizable(_))
    }
}

impl<O, A> History<O, A> {
    /// Creates an empty history.
    pub fn new() -> Self {
        Self { operations: Vec::new() }
    }

    /// Records a call, and returns the index to pass to [`answer`](Self::answer).
    pub fn call(&mut self, now: Duration, op: O) -> usize {
        self.operations.push(Operation { op, called: now, answered: None });
        self.operations.len() - 1
    }

    /// Records the answer to a call. A call that is never answered has an unknown outcome.
    ///
    /// # Panics
    ///
    /// If the call does not exist, has already been answered, or was made after `now`.
    pub fn answer(&mut self, now: Duration, call: usize, answer: A) {
        let operation = self.operations.get_mut(call).expect("there was no such call");
        assert!(operation.answered.is_none(), "call {call} has already been answered");
        assert!(operation.called <= now, "call {call} was answered before it was made");
        operation.answered = Some((now, answer));
    }

    /// Returns the operations, in the order in which they were recorded.
    pub fn operations(&self) -> &[Operation<O, A>] {
        &self.operations
    }

    /// Splits the history into one history per key, which are much faster to check.
    ///
    /// If the keys are independent objects, the whole is linearizable exactly when every part is.
    pub fn by_key<K: Ord>(self, key: impl Fn(&O) -> K) -> BTreeMap<K, Self> {
        let mut parts = BTreeMap::<K, Self>::new();
        for operation in self.operations {
            parts.entry(key(&operation.op)).or_default().operations.push(operation);
        }
        parts
    }

    /// Checks whether the history is linearizable, and gives up after `max_steps` steps.
    pub fn check<M: Model<Op = O, Answer = A>>(&self, model: &M, max_steps: u64) -> Verdict {
        Search::new(model, &self.operations).run(max_steps)
    }
}

impl<O, A> Default for History<O, A> {
    fn default() -> Self {
        Self::new()
    }
}

impl<O, A> From<Vec<Operation<O, A>>> for History<O, A> {
    fn from(operations: Vec<Operation<O, A>>) -> Self {
        Self { operations }
    }
}

/// Prints one line per operation, with the times of its call and its answer in microseconds.
impl<O: fmt::Display, A: fmt::Display> fmt::Display for History<O, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, operation) in self.operations.iter().enumerate() {
            write!(f, "{index:>4}  {:>9} ..", operation.called.as_micros())?;
            match &operation.answered {
                Some((time, answer)) => {
                    writeln!(f, " {:>9}  {} -> {answer}", time.as_micros(), operation.op)?;
                }
                None => writeln!(f, " {:>9}  {} -> unknown", "?", operation.op)?,
            }
        }
        Ok(())
    }
}

/// A depth-first search for a valid order.
struct Search<'a, M: Model> {
    model: &'a M,
    operations: &'a [Operation<M::Op, M::Answer>],
    /// The calls and answers of the operations that are not in `order`.
    timeline: Timeline,
    /// The order so far.
    order: Vec<Step<M::State>>,
    /// The state after the operations in `order`.
    state: M::State,
    /// The number of answered operations that are not in `order`. The search succeeds at 0.
    remaining: usize,
    /// Each set of operations that has been tried, with the state that it led to. Reaching the same
    /// pair in a different order would fail in the same way.
    visited: HashSet<(OperationSet, M::State)>,
    /// The longest order that has led to a dead end.
    longest: Vec<usize>,
    /// The operation that had to follow `longest`. It is set at the first dead end.
    stuck: usize,
}

/// An operation in the order, with what is needed to undo it.
struct Step<S> {
    index: usize,
    previous_state: S,
}

impl<'a, M: Model> Search<'a, M> {
    fn new(model: &'a M, operations: &'a [Operation<M::Op, M::Answer>]) -> Self {
        let intervals: Vec<Interval> = operations
            .iter()
            .map(|operation| Interval {
                called: operation.called,
                answered: operation.answered.as_ref().map(|(time, _)| *time),
            })
            .collect();
        Self {
            model,
            operations,
            timeline: Timeline::new(&intervals),
            order: Vec::new(),
            state: model.initial_state(),
            remaining: intervals.iter().filter(|interval| interval.answered.is_some()).count(),
            visited: HashSet::new(),
            longest: Vec::new(),
            stuck: 0,
        }
    }

    /// Walks along the timeline and tries each call as the next operation. After a call has been
    /// added to the order, the walk starts again at the earliest remaining event.
    fn run(mut self, max_steps: u64) -> Verdict {
        let mut steps = 0;
        let mut event = self.timeline.first();
        while self.remaining > 0 {
            match event {
                Event::Call(index) => {
                    steps += 1;
                    if steps > max_steps {
                        return Verdict::GaveUp;
                    }
                    let was_pushed = self.try_push(index);
                    event =
                        if was_pushed { self.timeline.first() } else { self.timeline.after(event) };
                }
                // This operation must come before all later calls, but it did not fit. Backtrack.
                Event::Answer(index) => {
                    self.record_dead_end(index);
                    let Some(undone) = self.pop() else {
                        return Verdict::Violation { longest: self.longest, stuck: self.stuck };
                    };
                    event = self.timeline.after(Event::Call(undone));
                }
            }
        }
        Verdict::Linearizable(self.current_order())
    }

    /// Appends an operation to the order, unless the model rejects it or it has been tried before.
    fn try_push(&mut self, index: usize) -> bool {
        let operation = &self.operations[index];
        let answer = operation.answered.as_ref().map(|(_, answer)| answer);
        let Some(state) = self.model.step(&self.state, &operation.op, answer) else { return false };
        // An unanswered operation that changes nothing can just as well be left out.
        if answer.is_none() && state == self.state {
            return false;
        }

        self.timeline.remove(index);
        let is_new = self.visited.insert((self.timeline.removed(), state.clone()));
        if !is_new {
            self.timeline.restore(index);
            return false;
        }

        if answer.is_some() {
            self.remaining -= 1;
        }
        let previous_state = mem::replace(&mut self.state, state);
        self.order.push(Step { index, previous_state });
        true
    }

    /// Removes the last operation from the order, and returns it.
    fn pop(&mut self) -> Option<usize> {
        let Step { index, previous_state } = self.order.pop()?;
        self.state = previous_state;
        if self.operations[index].answered.is_some() {
            self.remaining += 1;
        }
        self.timeline.restore(index);
        Some(index)
    }

    fn record_dead_end(&mut self, stuck: usize) {
        if self.longest.is_empty() || self.order.len() > self.longest.len() {
            self.longest = self.current_order();
            self.stuck = stuck;
        }
    }

    fn current_order(&self) -> Vec<usize> {
        self.order.iter().map(|step| step.index).collect()
    }
}
