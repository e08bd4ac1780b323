//! Uses the stateright model checker to try every order of events in a small cluster.
//!
//! It checks that no fencing token is used twice, even across crashes. A message that was sent can
//! arrive at any later time, any number of times, or never. That covers loss, delay, reordering and
//! duplication.

use std::collections::{BTreeMap, BTreeSet};
use std::marker::PhantomData;
use std::time::Duration;
use std::{env, thread};

use simnet::NodeId;
use stateright::{Checker, Model, Property};

use crate::Election;

/// At this time every deadline has passed, so any tick is a timeout and time adds no states.
const NOW: Duration = Duration::MAX;

/// The size of the cluster, and how many timeouts and crashes one run may have.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    pub nodes: NodeId,
    pub timeouts: u32,
    pub crashes: u32,
}

/// Returns `timeouts` if the variable `CI` is set, and otherwise one less, which has far fewer states.
pub fn fewer_outside_ci(timeouts: u32) -> u32 {
    if env::var_os("CI").is_some() { timeouts } else { timeouts - 1 }
}

/// Explores every state within `bounds`, and panics with the steps that break a property.
pub fn check<E: Election>(bounds: Bounds) {
    let threads = thread::available_parallelism().map_or(1, usize::from);
    let model = Cluster::<E> { bounds, election: PhantomData };
    let checker = model.checker().threads(threads).spawn_bfs();
    checker.join().assert_properties();
}

/// The model that stateright explores.
struct Cluster<E> {
    bounds: Bounds,
    election: PhantomData<E>,
}

/// The whole cluster at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State<E: Election> {
    machines: BTreeMap<NodeId, Machine<E>>,
    /// Every message ever sent. Delivering one does not remove it, so it can arrive again.
    network: BTreeSet<Envelope<E::Message>>,
    /// The tokens that leaders held when they crashed.
    retired_tokens: BTreeSet<E::Token>,
    timeouts_left: u32,
    crashes_left: u32,
}

/// One node and its disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Machine<E> {
    id: NodeId,
    state: E,
    saved_epoch: u64,
    /// An epoch that is being written to disk. A crash loses it.
    pending_write: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Envelope<M> {
    to: NodeId,
    message: M,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Action<M> {
    Deliver(Envelope<M>),
    TimeOut(NodeId),
    FinishWrite(NodeId),
    CrashAndRestart(NodeId),
}

impl<E: Election> Cluster<E> {
    fn start(&self, id: NodeId, saved_epoch: u64) -> Machine<E> {
        let ids: Vec<_> = (1..=self.bounds.nodes).collect();
        let state = E::new(id, &ids, Duration::from_secs(1), saved_epoch);
        Machine { id, state, saved_epoch, pending_write: None }
    }
}

impl<E: Election> Machine<E> {
    /// Returns the token of this node if it considers itself the leader.
    fn own_token(&self) -> Option<E::Token> {
        self.state.leader().filter(|&token| E::id_of(token) == self.id)
    }
}

impl<E: Election> Model for Cluster<E> {
    type State = State<E>;
    type Action = Action<E::Message>;

    fn init_states(&self) -> Vec<State<E>> {
        vec![State {
            machines: (1..=self.bounds.nodes).map(|id| (id, self.start(id, 0))).collect(),
            network: BTreeSet::new(),
            retired_tokens: BTreeSet::new(),
            timeouts_left: self.bounds.timeouts,
            crashes_left: self.bounds.crashes,
        }]
    }

    fn actions(&self, state: &State<E>, actions: &mut Vec<Self::Action>) {
        for (&id, machine) in &state.machines {
            if state.timeouts_left > 0 {
                actions.push(Action::TimeOut(id));
            }
            if machine.pending_write.is_some() {
                actions.push(Action::FinishWrite(id));
            }
            if state.crashes_left > 0 {
                actions.push(Action::CrashAndRestart(id));
            }
        }
        actions.extend(state.network.iter().copied().map(Action::Deliver));
    }

    fn next_state(&self, previous: &State<E>, action: Self::Action) -> Option<State<E>> {
        let id = match action {
            Action::Deliver(envelope) => envelope.to,
            Action::TimeOut(id) | Action::FinishWrite(id) | Action::CrashAndRestart(id) => id,
        };
        let mut state = previous.clone();
        let machine = state.machines.get_mut(&id)?;

        match action {
            Action::Deliver(envelope) => machine.state.receive(NOW, envelope.message),
            Action::TimeOut(_) => {
                state.timeouts_left -= 1;
                machine.state.tick(NOW);
            }
            Action::FinishWrite(_) => {
                machine.saved_epoch = machine.pending_write.take()?;
                machine.state.epoch_saved(NOW, machine.saved_epoch);
            }
            Action::CrashAndRestart(_) => {
                state.crashes_left -= 1;
                state.retired_tokens.extend(machine.own_token());
                *machine = self.start(id, machine.saved_epoch);
            }
        }

        if let Some(epoch) = machine.state.take_epoch_to_save() {
            machine.pending_write = Some(epoch);
        }
        for (to, message) in machine.state.take_messages() {
            state.network.insert(Envelope { to, message });
        }
        // An action that changes nothing leads to no new state.
        (state != *previous).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no token is used twice", |_, state: &State<E>| {
                let mut tokens = state.machines.values().filter_map(Machine::own_token);
                tokens.all(|token| !state.retired_tokens.contains(&token))
            }),
            Property::always("a leader has saved its epoch", |_, state: &State<E>| {
                state.machines.values().all(|machine| {
                    let epoch = machine.own_token().map(E::epoch_of);
                    epoch.is_none_or(|epoch| epoch <= machine.saved_epoch)
                })
            }),
            Property::sometimes("all follow the highest node", |model: &Self, state: &State<E>| {
                let token = state.machines[&model.bounds.nodes].own_token();
                token.is_some()
                    && state.machines.values().all(|machine| machine.state.leader() == token)
            }),
        ]
    }
}
