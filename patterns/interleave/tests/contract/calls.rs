//! Calls that write their own test.

use interleave::{calls, in_turn};
use shuttle::sync::atomic::{AtomicU32, Ordering::SeqCst};
use shuttle::sync::{Condvar, Mutex, MutexGuard};

use super::complaint;

/// Looks, then takes.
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
fn a_careless_hall_is_found() {
    let hall = || Hall(AtomicU32::new(2));
    let said = complaint(|| _ = in_turn(hall, calls![|hall| hall.sell(), |hall| hall.give_back()]));
    assert!(
        said.contains("one thread gets Some(2), the other Some(2). If they take turns, one gets"),
        "{said}"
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

    /// Waits for something.
    fn pop(&self) -> u32 {
        let stack = self.1.wait_while(self.0.lock().unwrap(), |stack| stack.is_empty());
        stack.unwrap().pop().unwrap()
    }

    fn look(&self) -> MutexGuard<'_, Vec<u32>> {
        self.0.lock().unwrap()
    }

    fn pop_if_any(&self) -> Option<u32> {
        if self.look().is_empty() { None } else { Some(self.try_pop().expect("there is one")) }
    }
}

#[test]
fn calls_may_wait_and_return_guards() {
    let schedules = in_turn(Stack::default, calls![|it| it.push(1), |it| it.pop(), |it| it.look()]);
    assert!(schedules > 100, "{schedules}");
    let said =
        complaint(|| _ = in_turn(Stack::default, calls![|it| it.push(1), |it| it.pop_if_any()]));
    assert!(said.contains("a panic: there is one"), "{said}");
}
