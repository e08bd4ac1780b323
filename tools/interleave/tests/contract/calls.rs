//! Tests of `in_turn`, which checks that the methods of a type are atomic.
//!
//! `in_turn` makes the listed calls from two threads under many schedules. It panics if they return
//! results that no sequential order of the same calls gives.

use interleave::{calls, in_turn};
use shuttle::sync::atomic::{AtomicU32, Ordering::SeqCst};
use shuttle::sync::{Condvar, Mutex, MutexGuard};

use super::panic_message;

/// Selling a seat takes two steps, which is a race condition.
struct Hall {
    free_seats: AtomicU32,
}

impl Hall {
    fn sell(&self) -> Option<u32> {
        let free = self.free_seats.load(SeqCst);
        if free == 0 {
            return None;
        }
        self.free_seats.store(free - 1, SeqCst);
        Some(free)
    }

    fn give_back(&self) {
        self.free_seats.fetch_add(1, SeqCst);
    }
}

#[test]
fn a_method_that_is_not_atomic_is_found() {
    let new_hall = || Hall { free_seats: AtomicU32::new(2) };

    let message = panic_message(|| {
        in_turn(new_hall, calls![|hall| hall.sell(), |hall| hall.give_back()]);
    });

    let sold_twice = "one thread gets Some(2), the other Some(2). If they take turns, one gets";
    assert!(message.contains(sold_twice), "{message}");
}

#[derive(Default)]
struct Stack {
    numbers: Mutex<Vec<u32>>,
    pushed: Condvar,
}

impl Stack {
    fn push(&self, number: u32) {
        self.numbers.lock().unwrap().push(number);
        self.pushed.notify_one();
    }

    fn try_pop(&self) -> Option<u32> {
        self.numbers.lock().unwrap().pop()
    }

    /// Blocks while the stack is empty.
    fn pop(&self) -> u32 {
        let numbers = self.numbers.lock().unwrap();
        let mut numbers = self.pushed.wait_while(numbers, |numbers| numbers.is_empty()).unwrap();
        numbers.pop().unwrap()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<u32>> {
        self.numbers.lock().unwrap()
    }

    /// Has a race condition: another thread can empty the stack between the check and the pop.
    fn pop_if_any(&self) -> Option<u32> {
        if self.lock().is_empty() { None } else { Some(self.try_pop().expect("there is one")) }
    }
}

#[test]
fn calls_may_block_and_return_guards() {
    let schedules = in_turn(
        Stack::default,
        calls![|stack| stack.push(1), |stack| stack.pop(), |stack| stack.lock()],
    );

    assert!(schedules > 100, "{schedules}");
}

#[test]
fn a_call_that_panics_only_when_it_is_preempted_is_found() {
    let message = panic_message(|| {
        in_turn(Stack::default, calls![|stack| stack.push(1), |stack| stack.pop_if_any()]);
    });

    assert!(message.contains("a panic: there is one"), "{message}");
}
