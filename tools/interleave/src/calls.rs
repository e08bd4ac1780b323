//! Checks that the methods of a type are atomic, without assertions written by hand.
//!
//! Two threads call the methods concurrently. Their results must equal those of some sequential
//! order of the same calls, which the checker obtains by running the type itself.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

use shuttle::future::batch_semaphore::{BatchSemaphore, Fairness};

use crate::check::{Extent, bound, check};
use crate::models::calm::calm;
use crate::models::panics::message_of;
use crate::models::turns::{end_run, until_others_wait};
use crate::record::note;

/// The text that is recorded as the result of a call that has not returned.
const BLOCKED: &str = "blocks forever";

/// The number of threads that make calls.
const THREADS: usize = 2;

/// The number of permits that a thread needs in order to end. It exceeds the number of calls, so no
/// thread ends, and drops its results, before the main thread has compared them.
const PERMITS_TO_END: usize = 9;

/// If the `Debug` text of a result is longer than this, the part after its first brace is ignored.
const MAX_RESULT_LENGTH: usize = 40;

/// The calls that [`calls!`](crate::calls!) lists, each with its source text.
pub type Calls<T> = Vec<(&'static str, Call<T>)>;

type Call<T> = Box<dyn for<'a> Fn(&'a T) -> Box<dyn Debug + 'a> + Send + Sync>;

/// Lists the calls for [`in_turn`]: `calls![|hall| hall.sell(), |hall| hall.give_back()]`.
#[macro_export]
macro_rules! calls {
    ($(|$value:ident| $call:expr),+ $(,)?) => {
        |calls| { $(calls.push((
            ::std::stringify!($call),
            ::std::boxed::Box::new(|$value| ::std::boxed::Box::new($call)),
        ));)+ }
    };
}

/// Checks that concurrent calls return what they would return if the threads took turns, and returns
/// the number of schedules that were tried.
///
/// Two threads make every combination of one or two of the calls on a new value. Each combination
/// runs under every schedule with up to two preemptions, or one if it has more than two calls.
///
/// Each closure must make a single call, whose result depends on no timeout and no background
/// thread. A call may block, even forever, if it also does so in a sequential order. Results are kept
/// until all calls have been made, so a returned guard keeps its lock. They are compared by their
/// `Debug` text, but if that exceeds 40 characters, the part after the first brace is ignored.
///
/// # Panics
///
/// Panics with a trace, like [`holds`](crate::holds), if no sequential order gives the same results.
#[track_caller]
pub fn in_turn<T: Send + Sync + 'static>(
    new: impl Fn() -> T + Send + Sync + 'static,
    list_calls: impl FnOnce(&mut Calls<T>),
) -> usize {
    let mut calls = Calls::new();
    list_calls(&mut calls);
    let lists = lists_of_one_or_two(calls.len());
    // These are leaked, because a run that ends with blocked threads never drops its references.
    let new = &*Box::leak(Box::new(new));
    let calls = &*Box::leak(Box::new(calls));

    let mut schedules = 0;
    for (index, second) in lists.iter().enumerate() {
        for first in &lists[..=index] {
            let bound = bound(if first.len() + second.len() > 2 { 1 } else { 2 });
            let lists = [first.clone(), second.clone()];
            let test = &*Box::leak(Box::new(Test { new, calls, lists, allowed: Mutex::default() }));

            // The first search collects the allowed results, and the second compares with them.
            check(0, Extent::WithinBound, Arc::new(|| test.run(Order::Sequential)));
            schedules +=
                check(bound, Extent::WithinBound, Arc::new(|| test.run(Order::Concurrent)));
        }
    }
    schedules
}

/// Returns every list of one or two indices below `count`.
fn lists_of_one_or_two(count: usize) -> Vec<Vec<usize>> {
    let mut lists: Vec<_> = (0..count).map(|call| vec![call]).collect();
    for first in 0..count {
        lists.extend((0..count).map(|second| vec![first, second]));
    }
    lists
}

/// Whether the threads make their calls one at a time, or may be preempted during them.
#[derive(Clone, Copy, PartialEq)]
enum Order {
    Sequential,
    Concurrent,
}

/// One combination of calls. Its mutexes are std's, which add no switch points.
struct Test<T: 'static, N: 'static> {
    new: &'static N,
    calls: &'static Calls<T>,
    /// The indices of the calls that each thread makes.
    lists: [Vec<usize>; THREADS],
    /// The results of all sequential orders.
    allowed: Mutex<BTreeSet<String>>,
}

impl<T: Send + Sync + 'static, N: Fn() -> T + Send + Sync + 'static> Test<T, N> {
    /// The scenario: lets the threads make their calls, and then stores or checks the results.
    fn run(&'static self, order: Order) {
        // In sequential order, each call waits for a permit.
        let permits = Arc::new(BatchSemaphore::new(0, Fairness::Unfair));
        let results = [(); THREADS].map(|()| Arc::new(Mutex::new(Vec::new())));
        calm(|| {
            let value = Arc::new((self.new)());
            for (list, results) in self.lists.iter().zip(results.clone()) {
                let value = Arc::clone(&value);
                let permits = Arc::clone(&permits);
                shuttle::thread::spawn(move || {
                    self.make_calls(list, order, &permits, &value, &results);
                });
            }
        });

        // Allow one call at a time. Each runs until it returns or blocks.
        if order == Order::Sequential {
            for _ in self.lists.iter().flatten() {
                permits.release(1);
                until_others_wait();
            }
        }
        until_others_wait();

        let results = results.map(|results| results.lock().unwrap().join(", then "));
        let results = results.join(", the other ");
        let is_blocked = results.contains(BLOCKED);
        match order {
            Order::Sequential => _ = self.allowed.lock().unwrap().insert(results),
            Order::Concurrent => self.assert_allowed(&results),
        }

        // Let the threads end. If one is blocked in a call, end the run instead, because it would
        // otherwise be reported as a deadlock.
        permits.release(THREADS * PERMITS_TO_END);
        if is_blocked { end_run() } else { calm(until_others_wait) }
    }

    /// The body of one thread. It keeps the values that its calls return until it may end.
    fn make_calls(
        &self,
        list: &[usize],
        order: Order,
        permits: &BatchSemaphore,
        value: &T,
        results: &Mutex<Vec<String>>,
    ) {
        let mut kept = Vec::new();
        for call in list {
            if order == Order::Sequential {
                permits.acquire_blocking(1).expect("it is never closed");
            }
            kept.push(self.call(*call, value, results));
        }
        permits.acquire_blocking(PERMITS_TO_END).expect("it is never closed");
    }

    fn assert_allowed(&self, results: &str) {
        let allowed = self.allowed.lock().unwrap().clone();
        assert!(
            allowed.contains(results),
            "one thread gets {results}. If they take turns, one gets {}",
            Vec::from_iter(allowed).join("; or one ")
        );
    }

    /// Makes a call, appends its result to `results` as text, and returns the result itself.
    fn call<'a>(&self, call: usize, value: &'a T, results: &Mutex<Vec<String>>) -> impl Sized + 'a {
        // This entry is replaced if the call returns.
        results.lock().unwrap().push(BLOCKED.to_owned());
        let (source, call) = &self.calls[call];
        let result = catch_unwind(AssertUnwindSafe(|| call(value)));

        let mut text = match &result {
            Ok(result) => format!("{result:?}"),
            Err(payload) => format!("a panic: {}", message_of(&**payload)),
        };
        // Leave out the fields of a long result, such as a guard. They often show state that other
        // threads change.
        if text.len() > MAX_RESULT_LENGTH
            && let Some((start, _)) = text.split_once('{')
        {
            text = format!("{start}{{..}}");
        }

        note(format_args!("{source} -> {text}"));
        *results.lock().unwrap().last_mut().expect("the call has an entry") = text;
        result
    }
}
