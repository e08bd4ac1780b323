//! Uses the stateright model checker to try every order of events in a small cluster.
//!
//! It checks that no fencing token is used twice, even across crashes. A message that was sent can
//! arrive at any later time, any number of times, or never. That covers loss, delay, reordering and
//! duplication.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::Duration;

use bully::{Core, Message, NodeId, Outgoing, Token};
use stateright::{Checker, Model, Property};

/// The clusters that are explored exhaustively.
const BOUNDS: [Bounds; 2] =
    [Bounds { nodes: 2, timeouts: 4, crashes: 1 }, Bounds { nodes: 3, timeouts: 4, crashes: 0 }];

/// At this time every deadline has passed, so any tick is a timeout and time adds no states.
const NOW: Duration = Duration::MAX;

/// The size of the cluster, and how many timeouts and crashes one run may have.
struct Bounds {
    nodes: NodeId,
    timeouts: u32,
    crashes: u32,
}

/// The whole cluster at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    machines: BTreeMap<NodeId, Machine>,
    /// Every message ever sent. Delivering one does not remove it, so it can arrive again.
    network: BTreeSet<Envelope>,
    /// The tokens that leaders held when they crashed.
    retired_tokens: BTreeSet<Token>,
    timeouts_left: u32,
    crashes_left: u32,
}

/// One node and its disk.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Machine {
    id: NodeId,
    core: Core,
    saved_epoch: u64,
    /// An epoch that is being written to disk. A crash loses it.
    pending_write: Option<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Envelope {
    from: NodeId,
    to: NodeId,
    message: Message,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Action {
    Deliver(Envelope),
    TimeOut(NodeId),
    FinishWrite(NodeId),
    CrashAndRestart(NodeId),
}

impl Bounds {
    fn start(&self, id: NodeId, saved_epoch: u64) -> Machine {
        let core = Core::new(id, 1..=self.nodes, Duration::from_secs(1), saved_epoch);
        Machine { id, core, saved_epoch, pending_write: None }
    }
}

impl Machine {
    /// Returns the token of this node if it considers itself the leader.
    fn own_token(&self) -> Option<Token> {
        self.core.leader().filter(|token| token.id == self.id)
    }
}

impl Model for Bounds {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        vec![State {
            machines: (1..=self.nodes).map(|id| (id, self.start(id, 0))).collect(),
            network: BTreeSet::new(),
            retired_tokens: BTreeSet::new(),
            timeouts_left: self.timeouts,
            crashes_left: self.crashes,
        }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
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

    fn next_state(&self, previous: &State, action: Action) -> Option<State> {
        let id = match action {
            Action::Deliver(envelope) => envelope.to,
            Action::TimeOut(id) | Action::FinishWrite(id) | Action::CrashAndRestart(id) => id,
        };
        let mut state = previous.clone();
        let machine = state.machines.get_mut(&id)?;

        match action {
            Action::Deliver(envelope) => machine.core.receive(NOW, envelope.from, envelope.message),
            Action::TimeOut(_) => {
                state.timeouts_left -= 1;
                machine.core.tick(NOW);
            }
            Action::FinishWrite(_) => {
                machine.saved_epoch = machine.pending_write.take()?;
                machine.core.epoch_saved(NOW, machine.saved_epoch);
            }
            Action::CrashAndRestart(_) => {
                state.crashes_left -= 1;
                state.retired_tokens.extend(machine.own_token());
                *machine = self.start(id, machine.saved_epoch);
            }
        }

        if let Some(epoch) = machine.core.take_epoch_to_save() {
            machine.pending_write = Some(epoch);
        }
        for Outgoing { to, message } in machine.core.take_messages() {
            state.network.insert(Envelope { from: id, to, message });
        }
        // An action that changes nothing leads to no new state.
        (state != *previous).then_some(state)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always("no token is used twice", |_, state: &State| {
                let mut tokens = state.machines.values().filter_map(Machine::own_token);
                tokens.all(|token| !state.retired_tokens.contains(&token))
            }),
            Property::always("a leader has saved its epoch", |_, state: &State| {
                state.machines.values().all(|machine| {
                    machine.own_token().is_none_or(|token| token.epoch <= machine.saved_epoch)
                })
            }),
            Property::sometimes("all follow the highest node", |bounds: &Self, state: &State| {
                let token = state.machines[&bounds.nodes].own_token();
                token.is_some()
                    && state.machines.values().all(|machine| machine.core.leader() == token)
            }),
        ]
    }
}

#[test]
fn no_token_is_used_twice_in_any_order_of_events() {
    let threads = thread::available_parallelism().map_or(1, usize::from);
    for bounds in BOUNDS {
        let checker = bounds.checker().threads(threads).spawn_bfs();
        checker.join().assert_properties();
    }
}
