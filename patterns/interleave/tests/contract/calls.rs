//! `in_turn`, which checks that methods are atomic.

use interleave::{calls, in_turn};
use shuttle::sync::atomic::{AtomicU32, Ordering::SeqCst};
use shuttle::sync::{Condvar, Mutex, MutexGuard};

use super::panic_message;

/// Selling a seat takes two steps, which is a race condition.
struct Hall(AtomicU32);

impl Hall {
    fn sell(&self) -> Option<u32> {
        let free = self.0.load(SeqCst);
        if free == 0 {
            return None;
        }
        self.0.store(free - 1, SeqCst);
        Some(free)
    }

    fn give_back(&self) {
        self.0.fetch_add(1, SeqCst);
    }
}

#[test]
fn a_method_that_is_not_atomic_is_found() {
    let hall = || Hall(AtomicU32::new(2));
    let message =
        panic_message(|| _ = in_turn(hall, calls![|hall| hall.sell(), |hall| hall.give_back()]));
    assert!(
        message
            .contains("one thread gets Some(2), the other Some(2). If they take turns, one gets"),
        "{message}"
    );
}

#[derive(Default)]
struct Stack(Mutex<Vec<u32>>, Condvar);

impl Stack {
    fn push(&self, number: u32) {
        self.0.lock().unwrap().push(number);
        self.1.notify_one();
    }

    fn try_pop(&self) -> Option<u32> {
        self.0.lock().unwrap().pop()
    }

    /// Blocks while the stack is empty.
    fn pop(&self) -> u32 {
        let stack = self.1.wait_while(self.0.lock().unwrap(), |stack| stack.is_empty());
        stack.unwrap().pop().unwrap()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<u32>> {
        self.0.lock().unwrap()
    }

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
    let message = panic_message(|| {
        _ = in_turn(Stack::default, calls![|stack| stack.push(1), |stack| stack.pop_if_any()]);
    });
    assert!(message.contains("a panic: there is one"), "{message}");
}
