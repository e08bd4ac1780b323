//! A stress test on real threads: clients make random transfers between three banks.
//!
//! After the coordinator restarts, the balances must reflect exactly the transfers that clients
//! were told had committed. `STRESS_SECONDS=180` makes the run longer.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.

use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{env, thread};

use two_phase_commit::Participants;
use two_phase_commit::log::MemoryLog;

use super::variant::Coordinator;
use crate::support::{TIMEOUT, final_balances, new_bank, wait_until};

const CLIENTS: usize = 4;
const TRANSFERS_PER_CLIENT: usize = 50;
/// The balance with which `new_bank` starts.
const INITIAL_BALANCE: i64 = 100;

#[test]
fn random_operations_leave_exactly_the_committed_transfers() {
    let seconds = env::var("STRESS_SECONDS").map_or(0.1, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs_f64(seconds);

    while Instant::now() < end {
        let banks = [new_bank(), new_bank(), new_bank()];
        let participants = || -> Participants {
            vec![(0, banks[0].clone()), (1, banks[1].clone()), (2, banks[2].clone())]
        };
        let log = MemoryLog::default();
        let coordinator = Coordinator::open(log.clone(), participants()).unwrap();
        let expected = run_clients(coordinator);

        // The coordinator was dropped with votes still under way, so recovery has work to do.
        // It starts only when the old coordinator's threads have let go of the banks.
        wait_until(|| banks.iter().all(|bank| Arc::strong_count(bank) == 1));
        let _recovered = Coordinator::open(log, participants()).unwrap();
        assert_eq!(final_balances(banks.each_ref()), expected);
    }
}

/// Runs the clients and then drops the coordinator. Returns the balances that the banks must have,
/// according to what the clients were told.
fn run_clients(coordinator: Coordinator) -> [i64; 3] {
    let coordinator = Arc::new(coordinator);
    let (done, finished) = crossbeam_channel::bounded(CLIENTS);
    for _ in 0..CLIENTS {
        let coordinator = Arc::clone(&coordinator);
        let done = done.clone();
        thread::spawn(move || {
            let changes = run_transfers(&coordinator);
            drop(coordinator);
            done.send(changes).unwrap();
        });
    }
    drop(done);

    let mut balances = [INITIAL_BALANCE; 3];
    for _ in 0..CLIENTS {
        let changes = finished.recv_timeout(TIMEOUT).expect("a client panicked or hangs");
        for (balance, change) in balances.iter_mut().zip(changes) {
            *balance += change;
        }
    }
    balances
}

/// Returns how much the committed transfers changed each balance.
fn run_transfers(coordinator: &Coordinator) -> [i64; 3] {
    let mut changes = [0; 3];
    for _ in 0..TRANSFERS_PER_CLIENT {
        let from = fastrand::usize(0..3);
        let to = (from + fastrand::usize(1..3)) % 3;

        // Large amounts make a bank vote no, and short timeouts race with the last vote.
        let amount = fastrand::i64(1..80);
        let timeout = match fastrand::u8(0..2) {
            0 => Duration::from_micros(fastrand::u64(0..200)),
            _ => Duration::MAX,
        };

        let operations =
            vec![(from as u64, (-amount).to_string()), (to as u64, amount.to_string())];
        let result = coordinator.commit(operations, timeout);
        if result.is_ok() {
            changes[from] -= amount;
            changes[to] += amount;
        }
    }
    changes
}
