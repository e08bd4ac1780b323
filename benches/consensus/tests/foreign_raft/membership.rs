//! Runs the cases about membership changes, and prints the results in the other crate's format.
//!
//! A case is one of the directives `simple`, `enter-joint` and `leave-joint`, with changes such as
//! `v1 l2 r3`: make node 1 a voter, make node 2 a learner, and remove node 3. Each case starts from
//! the membership that the previous one has left.

use std::collections::BTreeMap;

use datadriven::TestCase;
use raft_cluster::membership::{Change, ChangeError, Membership, Nodes};
use raft_cluster::{Index, NodeId};

/// The state that the cases of one file build up.
#[derive(Default)]
pub(crate) struct State {
    membership: Membership,
    /// Whether the current joint change ends automatically. In raft-cluster it always does.
    auto_leave: bool,
    /// The case in which each node was added, which the expected output shows as its next index.
    added_in_case: BTreeMap<NodeId, Index>,
    /// The number of cases that have run so far.
    cases: Index,
}

/// Runs one case, and returns the new membership or the error as text.
pub(crate) fn outcome(state: &mut State, mut case: TestCase) -> String {
    let changes: Vec<_> = case.input.split_whitespace().map(parse_change).collect();
    let old = &state.membership;
    let new = match case.directive.as_str() {
        "simple" => old.simple(&changes),
        "enter-joint" => {
            let auto_leave = case.try_take_arg("autoleave").expect("true or false");
            let new = old.enter_joint(&changes);
            if new.is_ok() {
                state.auto_leave = auto_leave.unwrap_or(false);
            }
            new
        }
        "leave-joint" => old.leave_joint(),
        other => panic!("unknown directive {other}"),
    };
    let text = match new {
        Ok(new) => state.switch_to(new),
        Err(error) => format!("{}\n", foreign_message(error, &case.directive)),
    };
    state.cases += 1;
    text
}

impl State {
    /// Makes `new` the current membership, and describes it with one more line for each node.
    fn switch_to(&mut self, new: Membership) -> String {
        let nodes = new.nodes();
        self.added_in_case.retain(|id, _| nodes.contains(id));
        for id in nodes {
            self.added_in_case.entry(id).or_insert(self.cases);
        }

        let mut text = describe(&new);
        if new.is_joint() && self.auto_leave {
            text.push_str(" autoleave");
        }
        text.push('\n');
        for (id, next) in &self.added_in_case {
            let learner = if new.learners.contains(id) { " learner" } else { "" };
            text += &format!("{id}: StateProbe match=0 next={next}{learner}\n");
        }
        self.membership = new;
        text
    }
}

/// Formats a membership like `voters=(1 2 3)&&(1) learners=(4) learners_next=(5)`
fn describe(members: &Membership) -> String {
    let list = |nodes: &Nodes| {
        let ids: Vec<_> = nodes.iter().map(NodeId::to_string).collect();
        format!("({})", ids.join(" "))
    };
    let Membership { voters, learners, outgoing, staged } = members;
    let mut text = format!("voters={}", list(voters));
    let groups = [("&&", outgoing), (" learners=", learners), (" learners_next=", staged)];
    for (name, group) in groups.into_iter().filter(|(_, group)| !group.is_empty()) {
        text += &format!("{name}{}", list(group));
    }
    text
}

/// Parses a change such as `v1`.
fn parse_change(word: &str) -> Change {
    let (kind, id) = word.split_at(1);
    let id = id.parse().expect("a number");
    match kind {
        "v" => Change::Voter(id),
        "l" => Change::Learner(id),
        "r" => Change::Remove(id),
        other => panic!("unknown change {other}"),
    }
}

/// Returns the other crate's message for an error.
fn foreign_message(error: ChangeError, directive: &str) -> &'static str {
    match error {
        ChangeError::Joint if directive == "simple" => {
            "can't apply simple config change in joint config"
        }
        ChangeError::Joint => "config is already joint",
        ChangeError::NotJoint => "can't leave a non-joint config",
        ChangeError::NoVoter => "removed all voters",
        ChangeError::NoVoterYet => "can't make a zero-voter config joint",
        ChangeError::TooMany => "more than one voter changed without entering joint config",
    }
}
