//! Reads and lowers the current task's cooperative budget.
//!
//! tokio gives a task a budget of operations for each poll. Once that is used up, every lock,
//! channel, timer and socket of tokio returns `Pending`, even if it is ready. Polling a future with
//! a budget of `n` therefore stops it at the await that follows its first `n` operations.
//!
//! tokio has no API to read or set the budget. It does let a future take one unit, and dropping
//! the guard for that unit resets the budget to what it was before.

use std::task::{Context, Poll, Waker};

use tokio::task::coop::{self, RestoreOnPending};

/// More than tokio's budget of 128. Inside `coop::unconstrained` the units never run out.
const UNLIMITED: usize = 256;

/// Returns the number of operations that the task can still do in this poll.
pub(crate) fn remaining() -> usize {
    // Count the units by spending them. Dropping `_restore` gives them all back.
    let Some(_restore) = take_unit() else { return 0 };
    let mut count = 1;
    while count < UNLIMITED && coop::has_budget_remaining() {
        spend_unit();
        count += 1;
    }
    count
}

/// Calls `work` with a budget of at most `limit`, and then restores the budget.
pub(crate) fn limited<T>(limit: usize, work: impl FnOnce() -> T) -> T {
    let excess = remaining().saturating_sub(limit);
    if excess == 0 {
        return work();
    }

    // Spend the excess. `_restore` holds the first unit, and resets the budget when it is dropped.
    let _restore = take_unit();
    for _ in 1..excess {
        spend_unit();
    }
    work()
}

/// Takes one unit if any is left. Dropping the guard resets the budget to its value before the
/// call.
fn take_unit() -> Option<RestoreOnPending> {
    match coop::poll_proceed(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(unit) => Some(unit),
        Poll::Pending => None,
    }
}

/// Takes one unit without giving it back.
fn spend_unit() {
    if let Some(unit) = take_unit() {
        unit.made_progress();
    }
}
