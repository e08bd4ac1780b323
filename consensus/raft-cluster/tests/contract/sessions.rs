//! A repeated request is applied only once (dissertation, 6.3).

use proptest::prelude::*;
use raft_cluster::session::{Reused, Sessions};

/// Adds `amount` to the sum unless the key is known, and returns the first answer for that key.
fn add(sessions: &mut Sessions<u32, u64, u64>, sum: &mut u64, key: u32, amount: u64) -> u64 {
    let answer = sessions.once(&key, amount, |amount| {
        *sum += amount;
        *sum
    });
    *answer.unwrap()
}

#[test]
fn a_repeated_request_gets_its_first_answer_and_is_not_applied() {
    let mut sessions = Sessions::new(10);
    let mut sum = 0;
    assert_eq!(add(&mut sessions, &mut sum, 1, 5), 5);
    assert_eq!(add(&mut sessions, &mut sum, 2, 7), 12);
    assert_eq!(add(&mut sessions, &mut sum, 1, 5), 5, "the first answer, not the current sum");
    assert_eq!(sum, 12);
}

#[test]
fn reusing_a_key_for_another_request_is_rejected() {
    let mut sessions = Sessions::new(10);
    let mut sum = 0;
    add(&mut sessions, &mut sum, 1, 5);
    assert_eq!(sessions.once(&1, 6, |_| unreachable!("it must not be applied")), Err(Reused));
    assert_eq!(add(&mut sessions, &mut sum, 1, 5), 5, "the first request is still known");
}

#[test]
fn the_oldest_key_is_evicted_and_then_counts_as_new() {
    let mut sessions = Sessions::new(2);
    let mut sum = 0;
    for key in [1, 2, 1, 3] {
        add(&mut sessions, &mut sum, key, 1);
    }
    // Repeating a request does not protect its key from eviction.
    assert_eq!(sessions.answers().map(|(key, ..)| *key).collect::<Vec<_>>(), [2, 3]);
    assert_eq!(add(&mut sessions, &mut sum, 1, 1), 4, "it is applied again");
}

#[test]
#[should_panic(expected = "at least 1")]
fn a_capacity_of_zero_panics() {
    let _ = Sessions::<u32, u32, u32>::new(0);
}

proptest! {
    #[test]
    fn a_restored_snapshot_deduplicates_like_the_original(
        keys_before in prop::collection::vec(0_u32..8, 0..30),
        keys_after in prop::collection::vec(0_u32..8, 0..30),
        capacity in 1_usize..6,
    ) {
        let mut original = Sessions::new(capacity);
        let mut sum = 0;
        for key in keys_before {
            add(&mut original, &mut sum, key, u64::from(key));
        }

        let mut restored = Sessions::new(capacity);
        let mut restored_sum = sum;
        for (key, request, answer) in original.answers() {
            restored.remember(*key, *request, *answer);
        }

        for key in keys_after {
            let expected = add(&mut original, &mut sum, key, u64::from(key));
            let answer = add(&mut restored, &mut restored_sum, key, u64::from(key));
            prop_assert_eq!(answer, expected);
        }
    }
}
