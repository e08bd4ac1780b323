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
