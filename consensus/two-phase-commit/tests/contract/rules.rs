//! Rules of the state machines in `protocol.rs` that a whole transaction rarely depends on.

use two_phase_commit::protocol::{CoordinatorState, ParticipantState};
use two_phase_commit::{Outcome, Record, TxId};

use crate::account::Account;

const TX: TxId = TxId { coordinator: 1, epoch: 1, number: 0 };

fn recover_bank(log: &[Record]) -> ParticipantState<Account> {
    ParticipantState::recover(log, Account::new(100)).unwrap()
}

#[test]
fn a_coordinator_with_an_old_backup_presumes_nothing_about_later_epochs() {
    let coordinator = CoordinatorState::recover(vec![Record::Opened(TX)], 1).unwrap();
    assert_eq!(coordinator.first_tx().epoch, 2);
    assert_eq!(coordinator.on_inquiry(TX, 1), Some(Outcome::Aborted));
    assert_eq!(coordinator.on_inquiry(TxId { epoch: 3, ..TX }, 1), None);
}

#[test]
fn a_commit_is_sent_until_it_is_acknowledged_and_then_forgotten() {
    let mut log = vec![Record::Opened(TX), Record::Committed(TX, [1, 2].into())];
    let mut coordinator = CoordinatorState::recover(log.clone(), 1).unwrap();

    assert_eq!(coordinator.on_ack(TX, 1), None);
    assert_eq!(coordinator.on_inquiry(TX, 1), None);
    assert_eq!(coordinator.on_inquiry(TX, 2), Some(Outcome::Committed));

    log.extend(coordinator.on_ack(TX, 2));
    assert!(coordinator.unacknowledged().is_empty());
    let restarted = CoordinatorState::recover(log, 1).unwrap();
    assert!(restarted.unacknowledged().is_empty());
}

#[test]
fn a_repeated_request_changes_nothing_and_is_not_logged() {
    let mut bank = recover_bank(&[Record::Prepared(TX, "-10".into())]);
    bank.prepare(TX, "-10").unwrap_err();
    assert_eq!(bank.resource().reserved, 10);

    bank.decide(TX, Outcome::Committed).unwrap();
    assert_eq!(bank.decide(TX, Outcome::Committed).unwrap(), None);
}

#[test]
fn a_checkpoint_keeps_a_forced_outcome() {
    let mut bank = recover_bank(&[Record::Prepared(TX, "-10".into())]);
    bank.force_outcome(TX, Outcome::Aborted).unwrap();

    let mut restarted = recover_bank(&bank.checkpoint());
    restarted.decide(TX, Outcome::Committed).expect_err("the operator has aborted it");
}
