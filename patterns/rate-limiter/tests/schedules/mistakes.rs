//! A well-known wrong version. `fails` finds a schedule that breaks it, and `matches` compares its
//! trace with the stored one that the book shows.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;

use interleave::{fails, note};

/// A caller checks that there is a token, and takes it in a second step.
///
/// Two callers can see the same token, and both pass. Check and take in one step, under a lock.
#[test]
fn checking_then_taking_spends_one_token_twice() {
    fn try_acquire(tokens: &AtomicUsize) -> bool {
        if tokens.load(SeqCst) == 0 {
            return false;
        }
        note!("sees a token");
        tokens.fetch_sub(1, SeqCst);
        true
    }

    let schedule = fails(|| {
        let tokens = Arc::new(AtomicUsize::new(1));
        let shared = Arc::clone(&tokens);
        let other = thread::spawn(move || try_acquire(&shared));

        let first_passed = try_acquire(&tokens);
        let second_passed = other.join().unwrap();
        assert!(!(first_passed && second_passed), "two callers passed with one token");
    });
    schedule.matches("tests/schedules/checking_then_taking_spends_one_token_twice.txt");
}
