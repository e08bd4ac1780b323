//! What a running coordinator guarantees. `recovery.rs` covers restarts.
//!
//! `main.rs` compiles this file once per variant, and provides that variant as `super::variant`.
//!
//! Each bank starts with a balance of 100. A transaction is a list of participant IDs, each with
//! the amount to add there, and `transfer(amount)` moves money from participant 1 to participant 2.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::thread;
use std::time::Duration;

use crossbeam_channel::{Receiver, Sender, bounded};
use two_phase_commit::log::{Log, MemoryLog};
use two_phase_commit::{BoxError, Outcome, Participant, Participants, TxId};

use super::variant::Coordinator;
use crate::support::{
    Bank, LossyBank, Stub, TIMEOUT, abort_reason, final_balances, new_bank, participants, transfer,
    wait_until,
};

fn open(participants: Participants) -> Coordinator {
    Coordinator::open(MemoryLog::default(), participants).unwrap()
}

/// Returns a participant that votes only when the sender sends a message or is dropped.
fn slow_participant() -> (Arc<dyn Participant>, Sender<()>) {
    let (allow_vote, allowed) = bounded(1);
    let on_prepare = move || {
        let _ = allowed.recv();
    };
    (Arc::new(Stub { threads: 1, on_prepare, on_decide: || () }), allow_vote)
}

#[test]
fn a_transaction_commits_everywhere_if_all_vote_yes() {
    let one = new_bank();
    let two = new_bank();
    let coordinator = open(participants(&one, &two));

    coordinator.commit(transfer(70), TIMEOUT).unwrap();
    assert_eq!(final_balances([&one, &two]), [30, 170]);
}

/// Lists a transaction as in doubt before its `prepare` fails, as a database does that is waiting
/// for its standby.
struct UnreplicatedBank {
    bank: Bank,
    listed: Sender<()>,
    was_listed: Receiver<()>,
}

impl Participant for UnreplicatedBank {
    fn prepare(&self, tx: TxId, operation: &str) -> Result<(), BoxError> {
        self.bank.prepare(tx, operation)?;
        // Once the transaction is listed a second time, the coordinator has had a whole retry
        // interval in which to mistake the first listing for a vote.
        for _ in 0..2 {
            self.was_listed.recv_timeout(TIMEOUT)?;
        }
        Err("the primary died".into())
    }

    fn decide(&self, tx: TxId, outcome: Outcome) -> Result<(), BoxError> {
        self.bank.decide(tx, outcome)
    }

    fn in_doubt(&self) -> Result<Vec<TxId>, BoxError> {
        let in_doubt = self.bank.in_doubt()?;
        if !in_doubt.is_empty() {
            let _ = self.listed.try_send(());
        }
        Ok(in_doubt)
    }
}

#[test]
fn being_listed_as_in_doubt_is_not_a_yes_vote() {
    let (listed, was_listed) = bounded(2);
    let bank = UnreplicatedBank { bank: new_bank(), listed, was_listed };
    let coordinator = open(vec![(1, Arc::new(bank))]);

    let result = coordinator.commit(vec![(1, "-30".into())], TIMEOUT);
    assert_eq!(abort_reason(result), "participant 1 voted no: the primary died");
}

#[test]
fn a_transaction_aborts_everywhere_if_one_votes_no() {
    let one = new_bank();
    let two = new_bank();
    let coordinator = open(participants(&one, &two));

    let result = coordinator.commit(transfer(101), TIMEOUT);
    assert_eq!(abort_reason(result), "participant 1 voted no: insufficient funds");
    assert_eq!(final_balances([&one, &two]), [100, 100]);
}

#[test]
fn the_log_forgets_transactions_that_have_ended() {
    let log = MemoryLog::default();
    let coordinator =
        Coordinator::open(log.clone(), participants(&new_bank(), &new_bank())).unwrap();

    for _ in 0..5 {
        coordinator.commit(transfer(1), TIMEOUT).unwrap();
    }
    let records = log.records().unwrap();
    assert!(records.len() <= 2, "only the epoch and the last commit may remain: {records:?}");
}

#[test]
fn a_lost_commit_is_sent_again() {
    let one = new_bank();
    let two = new_bank();
    let decisions_to_lose = 1;
    let coordinator = open(vec![(1, LossyBank::new(&one, decisions_to_lose)), (2, two.clone())]);

    coordinator.commit(transfer(70), TIMEOUT).unwrap();
    assert_eq!(final_balances([&one, &two]), [30, 170]);
}

#[test]
fn a_lost_abort_is_sent_again() {
    let two = new_bank();
    let decisions_to_lose = 2;
    let lossy = LossyBank::new(&two, decisions_to_lose);
    let coordinator = open(vec![(1, new_bank()), (2, lossy.clone())]);

    // Participant 2 is asked first, so that it has prepared when the abort reaches it.
    coordinator.commit(vec![(2, "101".into()), (1, "-101".into())], TIMEOUT).unwrap_err();
    wait_until(|| lossy.decisions_to_lose.load(SeqCst) < decisions_to_lose);
    assert_eq!(final_balances([&two]), [100]);
}

#[test]
fn a_slow_participant_delays_only_its_own_transactions() {
    let one = new_bank();
    let two = new_bank();
    let (slow, allow_vote) = slow_participant();
    let coordinator = open(vec![(1, one.clone()), (2, two.clone()), (3, slow)]);

    thread::scope(|scope| {
        let operations = vec![(1, "-10".into()), (3, String::new())];
        let delayed = scope.spawn(|| coordinator.commit(operations, TIMEOUT));
        wait_until(|| !one.in_doubt().unwrap().is_empty());

        coordinator.commit(transfer(70), TIMEOUT).unwrap();
        assert!(!delayed.is_finished());

        allow_vote.send(()).unwrap();
        delayed.join().unwrap().unwrap();
    });
    assert_eq!(final_balances([&one, &two]), [20, 170]);
}

#[test]
fn a_timeout_aborts_the_transaction_and_frees_the_other_participants() {
    let bank = new_bank();
    let (slow, _allow_vote) = slow_participant();
    let coordinator = open(vec![(1, bank.clone()), (3, slow)]);

    let operations = vec![(1, "-10".into()), (3, String::new())];
    let reason = abort_reason(coordinator.commit(operations, Duration::from_millis(20)));
    // On a busy machine, participant 1 may be late too.
    assert!(reason.ends_with("3} did not vote in time"), "{reason}");
    assert_eq!(final_balances([&bank]), [100]);
}

#[test]
fn a_transaction_is_not_started_while_one_of_its_participants_is_overloaded() {
    let bank = new_bank();
    let (slow, allow_vote) = slow_participant();
    let coordinator = open(vec![(1, bank.clone()), (3, slow)]);

    // This transaction times out, but participant 3 is still busy preparing it.
    let reason = abort_reason(coordinator.commit(vec![(3, String::new())], Duration::ZERO));
    assert_eq!(reason, "participants {3} did not vote in time");

    let withdrawal = || vec![(1, "-10".into()), (3, String::new())];
    for _ in 0..1_000 {
        let reason = abort_reason(coordinator.commit(withdrawal(), Duration::ZERO));
        assert_eq!(reason, "participant 3 is overloaded");
    }
    coordinator.commit(vec![(1, "1".into())], TIMEOUT).unwrap();

    // The rejected transactions left no work behind: one vote ends the first, and one this one.
    thread::scope(|scope| {
        let waiting = scope.spawn(|| coordinator.commit(withdrawal(), TIMEOUT));
        allow_vote.send(()).unwrap();
        allow_vote.send(()).unwrap();
        waiting.join().unwrap().unwrap();
    });
    assert_eq!(final_balances([&bank]), [91]);
}

/// A participant that claims an unlimited capacity, but is stuck until the sender is dropped.
struct Bottomless(Receiver<()>);

impl Participant for Bottomless {
    fn prepare(&self, _: TxId, _: &str) -> Result<(), BoxError> {
        Ok(self.0.recv()?)
    }

    fn decide(&self, _: TxId, _: Outcome) -> Result<(), BoxError> {
        Ok(())
    }

    fn in_doubt(&self) -> Result<Vec<TxId>, BoxError> {
        Ok(Vec::new())
    }

    fn threads(&self) -> usize {
        1
    }

    fn capacity(&self) -> usize {
        usize::MAX
    }
}

#[test]
fn a_transaction_aborts_if_the_queue_of_a_participant_is_full() {
    let (_unblock, blocked) = bounded(0);
    let coordinator = open(vec![(1, Arc::new(Bottomless(blocked)))]);

    // Each attempt queues a prepare and an abort. The queue holds 10,000 requests, and the
    // participant's thread takes at most as many before it is stuck.
    for _ in 0..20_000 {
        let reason = abort_reason(coordinator.commit(vec![(1, String::new())], Duration::ZERO));
        if reason == "participant 1 is overloaded" {
            return;
        }
    }
    panic!("no client was told that its request could not be sent");
}

#[test]
fn a_commit_does_not_queue_behind_prepares_that_wait_for_its_lock() {
    // This channel acts as a row lock: preparing takes it, and deciding releases it.
    let (lock, unlock) = bounded(1);
    let database = Stub {
        threads: 8,
        on_prepare: move || lock.send(()).unwrap(),
        on_decide: move || unlock.recv().unwrap(),
    };
    let coordinator = open(vec![(1, Arc::new(database))]);

    thread::scope(|scope| {
        for _ in 0..50 {
            scope.spawn(|| coordinator.commit(vec![(1, String::new())], TIMEOUT).unwrap());
        }
    });
}

#[test]
fn a_participant_that_panics_votes_no() {
    let bank = new_bank();
    let panicking = Stub {
        threads: 8,
        on_prepare: || panic!("on purpose"),
        on_decide: || panic!("on purpose"),
    };
    let coordinator = open(vec![(1, bank.clone()), (2, Arc::new(panicking))]);

    // There are more panics than threads, so the threads must survive them.
    for _ in 0..20 {
        let result = coordinator.commit(transfer(1), TIMEOUT);
        assert_eq!(abort_reason(result), "participant 2 voted no: it panicked");
    }
    coordinator.commit(vec![(1, "1".into())], TIMEOUT).unwrap();
    assert_eq!(final_balances([&bank]), [101]);
}

#[test]
fn a_coordinator_does_not_decide_the_transactions_of_another() {
    let one = new_bank();
    let two = new_bank();

    // The first coordinator commits `tx`, but its decision does not reach bank 1.
    let cut_off = LossyBank::new(&one, usize::MAX);
    let first = open(vec![(1, cut_off.clone()), (2, two.clone())]);
    first.commit(transfer(70), TIMEOUT).unwrap();
    let tx = one.in_doubt().unwrap()[0];

    // The second coordinator learns that `tx` is in doubt, and must not presume that it aborted.
    // If it did, the bank would handle that abort before these two transfers have finished.
    let connected = LossyBank::new(&one, 0);
    let second = open(vec![(1, connected.clone()), (2, two.clone())]);
    wait_until(|| connected.was_asked_for_in_doubt.load(SeqCst));
    for _ in 0..2 {
        second.commit(transfer(5), TIMEOUT).unwrap();
    }
    assert!(one.in_doubt().unwrap().contains(&tx));

    // Once the first coordinator reaches bank 1 again, all three transfers are complete.
    cut_off.decisions_to_lose.store(0, SeqCst);
    assert_eq!(final_balances([&one, &two]), [20, 180]);
}

#[test]
fn invalid_operations_abort_with_an_explanation() {
    let bank = new_bank();
    let coordinator = open(vec![(1, bank.clone())]);
    let reason = |operations| abort_reason(coordinator.commit(operations, TIMEOUT));

    let advice = "list at least one participant, and each one only once";
    assert_eq!(reason(vec![]), advice);
    assert_eq!(reason(vec![(1, "1".into()), (1, "1".into())]), advice);
    assert_eq!(reason(vec![(1, "1".into()), (7, "1".into())]), "there is no participant 7");
    assert_eq!(reason(vec![(1, "x".into())]), "participant 1 voted no: \"x\" is not a number");

    coordinator.commit(vec![(1, "1".into())], TIMEOUT).unwrap();
    assert_eq!(final_balances([&bank]), [101]);
}

#[test]
#[should_panic(expected = "give each participant its own ID")]
fn two_participants_with_the_same_id_are_rejected() {
    open(vec![(1, new_bank()), (1, new_bank())]);
}

#[test]
#[should_panic(expected = "at least one thread")]
fn a_participant_without_threads_is_rejected() {
    open(vec![(1, Arc::new(Stub { threads: 0, on_prepare: || (), on_decide: || () }))]);
}
