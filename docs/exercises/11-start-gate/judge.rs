//! Judges the exercise `start-gate`: no request may pass while the gate is closed, and all of them
//! must pass once it is open.
//!
//! The runner compiles this file with the reader's `start_gate.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, Tally, role, together};

use super::start_gate::Gate;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("Two requests arrive at the gate, and the server opens it.", || {
        arrive(["request-1", "request-2", "server"]);
    });

    judge.preemptions = 0;
    judge.check("Three requests arrive at the gate, and the server opens it.", || {
        arrive(["request-1", "request-2", "request-3", "server"]);
    });
}

/// Starts a thread for each name. The one called "server" opens the gate, and the others pass it.
fn arrive<const N: usize>(threads: [&str; N]) {
    let gate = Gate::default();
    let openings = Tally::default();
    let act = |name: &str| {
        if name == "server" {
            openings.increment();
            gate.open();
        } else {
            gate.pass();
            assert!(openings.get() > 0, "{name} passes the closed gate");
        }
    };
    together(threads.map(|name| role(name, move || act(name))));
}
