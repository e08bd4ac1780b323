//! Searches for a short run that breaks a protocol, and shows it as a [`Diagram`].
//!
//! A [`World`](crate::World) lets time decide what happens next, so leaving out one event changes
//! all later ones. Here there is no clock. A run is a list of steps, each of which delivers a
//! message or makes a node do something, and every part of that list is again a possible run. A
//! message that no step delivers is lost, and one that two steps deliver is duplicated.

use std::collections::VecDeque;
use std::fmt::{self, Write as _};

use crate::diagram::{Diagram, Row, State, name};
use crate::rng::Rng;
use crate::seeds::{SEED, SEEDS, is_deep, number_from_env};
use crate::shrink::{catch_quietly, shrink};

/// Shrinking can get stuck, so the search shrinks this number of failures and keeps the shortest.
const FAILURES_TO_COMPARE: usize = 8;

/// The error says in full sentences which guarantee is broken, and how.
pub type Verdict = Result<(), String>;

/// A whole cluster, whose nodes are numbered from 0, with the checks of its guarantees.
pub trait Protocol: Sized {
    /// What a node can do without receiving a message, such as to time out or to restart.
    type Action: Clone;
    /// What nodes send to each other.
    type Message: Clone;
    /// Explains the notation of states and messages below a diagram.
    const LEGEND: &str;

    /// Handles one step on one node. After shrinking, any event can come in any state.
    ///
    /// # Errors
    ///
    /// If a guarantee is broken after this step. A panic counts as a failure too.
    fn handle(&mut self, node: usize, event: Event<Self>, out: &mut Effects<Self>) -> Verdict;

    /// Returns what a diagram shows of each node.
    fn states(&self) -> Vec<State>;

    /// Takes random steps. This is the part of a run that is shrunk.
    ///
    /// # Errors
    ///
    /// Only if a step fails, because a replay repeats the steps without calling this function.
    fn disturb(run: &mut Run<Self>, rng: &mut Rng) -> Verdict;

    /// Takes steps without faults or randomness. This is called at the end of every replay too.
    ///
    /// # Errors
    ///
    /// If a step fails, or if the cluster makes no progress.
    fn recover(run: &mut Run<Self>) -> Verdict;
}

/// What happens to a node in one step.
#[derive(Debug)]
pub enum Event<P: Protocol> {
    Action(P::Action),
    Message(P::Message),
}

/// Collects the messages and the description of one step.
#[derive(Debug)]
pub struct Effects<P: Protocol> {
    sends: Vec<(usize, P::Message)>,
    /// `None` if the step is not shown.
    text: Option<String>,
}

impl<P: Protocol> Effects<P> {
    /// Sends a message, which later steps can deliver any number of times.
    pub fn send(&mut self, to: usize, message: P::Message) {
        self.sends.push((to, message));
    }

    /// Continues the sentence about this step, which begins with the name of the node.
    pub fn describe(&mut self, words: fmt::Arguments<'_>) {
        if let Some(text) = &mut self.text {
            text.write_fmt(words).expect("writing to a string cannot fail");
        }
    }

    /// Leaves this step out of the diagram, because it has done nothing of interest.
    pub fn hide(&mut self) {
        self.text = None;
    }
}

/// A step keeps its number when others are removed, so a delivery can still find its message.
#[derive(Clone, Debug)]
struct Step<A> {
    number: usize,
    node: usize,
    kind: Kind<A>,
}

#[derive(Clone, Debug)]
enum Kind<A> {
    Act(A),
    /// If the step that sent this message was removed, the one before on its link is delivered.
    Deliver {
        from: usize,
        id: MessageId,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct MessageId {
    step: usize,
    /// The number of messages that this step has sent to the same node before.
    position: usize,
}

#[derive(Debug)]
struct Sent<M> {
    id: MessageId,
    from: usize,
    to: usize,
    /// The row of the diagram that shows the sending step.
    row: Option<usize>,
    was_delivered: bool,
    message: M,
}

/// A cluster, the steps that it has taken, and every message that it has sent.
#[derive(Debug)]
pub struct Run<P: Protocol> {
    cluster: P,
    steps: Vec<Step<P::Action>>,
    sent: Vec<Sent<P::Message>>,
    /// The messages that are next in line, as indexes into `sent`.
    queue: VecDeque<usize>,
    /// `None` unless the run is being drawn.
    diagram: Option<Diagram>,
}

#[expect(clippy::missing_errors_doc, reason = "they all pass on the error of `Protocol::handle`")]
impl<P: Protocol> Run<P> {
    /// Returns the cluster, in order to choose the next step.
    pub fn cluster(&self) -> &P {
        &self.cluster
    }

    /// Makes a node do something.
    pub fn act(&mut self, node: usize, action: P::Action) -> Verdict {
        self.take(&self.new_step(node, Kind::Act(action)))
    }

    /// Delivers the oldest queued message within `group`, and returns whether there was one.
    ///
    /// Older messages from or to other nodes are [delayed](Self::delay_all).
    pub fn deliver_next(&mut self, group: &[usize]) -> Result<bool, String> {
        while let Some(index) = self.queue.pop_front() {
            let Sent { from, to, .. } = &self.sent[index];
            if group.contains(from) && group.contains(to) {
                self.deliver(index)?;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Delivers one of the last `count` messages, even if it was delayed or delivered before.
    pub fn deliver_any(&mut self, count: usize, rng: &mut Rng) -> Verdict {
        let age = rng.below(count.min(self.sent.len()) as u64) as usize;
        self.sent.len().checked_sub(age + 1).map_or(Ok(()), |index| self.deliver(index))
    }

    /// Empties the queue. Only [`deliver_any`](Self::deliver_any) can still deliver its messages.
    pub fn delay_all(&mut self) {
        self.queue.clear();
    }

    fn new(cluster: P, diagram: Option<Diagram>) -> Self {
        Self { cluster, steps: Vec::new(), sent: Vec::new(), queue: VecDeque::new(), diagram }
    }

    fn new_step(&self, node: usize, kind: Kind<P::Action>) -> Step<P::Action> {
        let number = self.steps.last().map_or(0, |step| step.number + 1);
        Step { number, node, kind }
    }

    fn deliver(&mut self, index: usize) -> Verdict {
        let Sent { id, from, to, .. } = self.sent[index];
        self.take(&self.new_step(to, Kind::Deliver { from, id }))
    }

    fn take(&mut self, step: &Step<P::Action>) -> Verdict {
        self.steps.push(step.clone());
        let node = step.node;
        let text = self.diagram.is_some().then(|| format!("{} ", name(node)));
        let mut out = Effects { sends: Vec::new(), text };
        let (event, sent_in) = match step.kind {
            Kind::Act(ref action) => (Event::Action(action.clone()), None),
            Kind::Deliver { from, id } => {
                let mut on_link = self.sent.iter_mut().filter(|m| m.from == from && m.to == node);
                let Some(sent) = on_link.rfind(|sent| sent.id <= id) else { return Ok(()) };
                if sent.was_delivered {
                    out.describe(format_args!("again "));
                }
                sent.was_delivered = true;
                (Event::Message(sent.message.clone()), sent.row)
            }
        };

        let verdict = catch_quietly(|| self.cluster.handle(node, event, &mut out));
        let verdict = verdict.unwrap_or_else(|panic| {
            Err(format!("{} panics at {}: {}", name(node), panic.location, panic.message))
        });

        let mut row = None;
        if let (Some(diagram), Some(text)) = (&mut self.diagram, out.text) {
            // After a panic, even looking at the node may panic.
            if let Ok(states) = catch_quietly(|| self.cluster.states()) {
                diagram.final_states = states;
            }
            row = Some(diagram.rows.len());
            let state = diagram.final_states[node].clone();
            diagram.rows.push(Row { node, text, sent_in, state, has_failed: verdict.is_err() });
        }

        let first = self.sent.len();
        for (to, message) in out.sends {
            let position = self.sent[first..].iter().filter(|sent| sent.to == to).count();
            let id = MessageId { step: step.number, position };
            self.queue.push_back(self.sent.len());
            self.sent.push(Sent { id, from: node, to, row, was_delivered: false, message });
        }
        verdict
    }

    fn replay(&mut self, steps: &[Step<P::Action>]) -> Verdict {
        for step in steps {
            self.take(step)?;
        }
        P::recover(self)
    }
}

/// Tries `runs` random runs, each on the cluster that `start` creates from the run's seed.
///
/// The result is the same every time. `SIMNET_SEED=7` selects a different set of runs,
/// `SIMNET_SEEDS` replaces `runs`, and `COOKBOOK_DEEP=1` multiplies it by 100.
///
/// # Errors
///
/// Returns the shortest failing run that was found.
///
/// # Panics
///
/// If a failure does not happen again when its steps are repeated.
pub fn search<P: Protocol>(runs: u64, start: impl Fn(u64) -> P) -> Result<(), Diagram> {
    let runs = number_from_env(SEEDS).unwrap_or(if is_deep() { runs * 100 } else { runs });
    let first = number_from_env(SEED).unwrap_or(0) * runs;
    let failures = (first..first + runs).filter_map(|seed| try_seed(seed, || start(seed)));
    let size = |diagram: &Diagram| diagram.rows.len() + diagram.final_states.len();
    failures.take(FAILURES_TO_COMPARE).min_by_key(size).map_or(Ok(()), Err)
}

/// Makes one random run. If it fails, it is shrunk and drawn.
fn try_seed<P: Protocol>(seed: u64, start: impl Fn() -> P) -> Option<Diagram> {
    let mut run = Run::new(start(), None);
    let verdict = P::disturb(&mut run, &mut Rng::new(seed));
    let steps = run.steps.clone();
    let problem = verdict.and_then(|()| P::recover(&mut run)).err()?;

    // A shorter run may break a different guarantee, which is just as much a bug.
    let steps = shrink(steps, |steps| Run::new(start(), None).replay(steps).is_err());

    let cluster = start();
    let diagram = Diagram::new(cluster.states(), P::LEGEND);
    let mut run = Run::new(cluster, Some(diagram));
    let Err(conclusion) = run.replay(&steps) else {
        panic!(
            "{problem}\nThat run cannot be shown, because the same steps now have another result. \
             Use only the random numbers that a node is given, and `BTreeMap` instead of `HashMap`."
        );
    };
    run.diagram.map(|diagram| diagram.conclude(conclusion))
}
