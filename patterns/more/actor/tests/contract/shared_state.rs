//! The cells of the table "Speed is not the only difference" in the chapter "Channel or lock?".
//!
//! Each row puts the same state behind std's `Mutex`, behind tokio's `Mutex` and into an owner
//! task, which is an actor. The cells in which a thread blocks forever are in
//! `schedules/shared_state.rs`, and the one for cancellation under tokio's `Mutex` is in
//! `mistakes.rs`.
//!
//! The clock is paused and jumps ahead whenever all tasks are waiting, so times are exact.

use std::pin::pin;
use std::sync::{self, Arc, mpsc};
use std::thread;
use std::time::Duration;

use actor::{Actor, Handle, Stopped};
use futures_util::future::join_all;
use tokio::runtime;
use tokio::sync::{Mutex, oneshot};
use tokio::task::{AbortHandle, yield_now};
use tokio::time::{Instant, advance, sleep, timeout};

const MOMENT: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);
const CAPACITY: usize = 8;
const TOO_MUCH: u32 = 1_000;

/// The shared state. An update has two steps, and is half done if the two numbers differ.
#[derive(Debug, Default, PartialEq)]
struct Transfers {
    withdrawn: u32,
    deposited: u32,
}

impl Transfers {
    /// Takes one second, and panics halfway if `amount` is `TOO_MUCH`.
    async fn transfer(&mut self, amount: u32) {
        self.withdrawn += amount;
        sleep(SECOND).await;
        self.deposit(amount);
    }

    fn deposit(&mut self, amount: u32) {
        assert_ne!(amount, TOO_MUCH);
        self.deposited += amount;
    }
}

impl Actor for Transfers {
    type Message = u32;
    type Reply = ();

    async fn handle(&mut self, amount: u32) {
        self.transfer(amount).await;
    }
}

// An update panics.

#[test]
fn a_panic_poisons_a_mutex() {
    let transfers = Arc::new(sync::Mutex::new(Transfers::default()));

    let shared = Arc::clone(&transfers);
    let caller = thread::spawn(move || {
        let mut transfers = shared.lock().unwrap();
        transfers.withdrawn += TOO_MUCH;
        transfers.deposit(TOO_MUCH);
    });
    caller.join().unwrap_err();

    assert!(transfers.lock().is_err());
}

#[test]
fn a_panic_under_a_parking_lot_mutex_leaves_half_an_update() {
    let transfers = Arc::new(parking_lot::Mutex::new(Transfers::default()));

    let shared = Arc::clone(&transfers);
    let caller = thread::spawn(move || {
        let mut transfers = shared.lock();
        transfers.withdrawn += TOO_MUCH;
        transfers.deposit(TOO_MUCH);
    });
    caller.join().unwrap_err();

    assert_eq!(*transfers.lock(), Transfers { withdrawn: TOO_MUCH, deposited: 0 });
}

#[tokio::test(start_paused = true)]
async fn a_panic_under_a_tokio_mutex_leaves_half_an_update() {
    let transfers = Arc::new(Mutex::new(Transfers::default()));

    let shared = Arc::clone(&transfers);
    let caller = tokio::spawn(async move { shared.lock().await.transfer(TOO_MUCH).await });
    caller.await.unwrap_err();

    assert_eq!(*transfers.try_lock().unwrap(), Transfers { withdrawn: TOO_MUCH, deposited: 0 });
}

#[tokio::test(start_paused = true)]
async fn a_panic_stops_an_owner() {
    let (transfers, finished) = actor::spawn(Transfers::default(), CAPACITY);

    assert_eq!(timeout(HOUR, transfers.call(TOO_MUCH)).await, Ok(Err(Stopped)));

    assert_eq!(timeout(HOUR, transfers.call(1)).await, Ok(Err(Stopped)));
    assert!(finished.await.unwrap_err().is_panic(), "the state is gone");
}

// A caller is cancelled halfway.

/// A task can only be cancelled at an `.await`, and a spawned task that awaits while it holds this
/// guard does not compile.
#[tokio::test]
async fn a_cancelled_caller_of_a_mutex_finishes_its_update() {
    let transfers = Arc::new(sync::Mutex::new(Transfers::default()));
    let (send_handle, own_handle) = oneshot::channel::<AbortHandle>();

    let shared = Arc::clone(&transfers);
    let caller = tokio::spawn(async move {
        let own_handle = own_handle.await.unwrap();
        {
            let mut transfers = shared.lock().unwrap();
            transfers.withdrawn += 1;
            // The task cancels itself, so that this happens exactly between the two steps.
            own_handle.abort();
            transfers.deposit(1);
        }
        yield_now().await;
    });
    send_handle.send(caller.abort_handle()).unwrap();
    assert!(caller.await.unwrap_err().is_cancelled());

    assert_eq!(*transfers.lock().unwrap(), Transfers { withdrawn: 1, deposited: 1 });
}

#[tokio::test(start_paused = true)]
async fn an_owner_finishes_the_update_of_a_cancelled_caller() {
    let (transfers, finished) = actor::spawn(Transfers::default(), CAPACITY);

    timeout(SECOND / 2, transfers.call(1)).await.unwrap_err();

    drop(transfers);
    let state = timeout(HOUR, finished).await.unwrap().unwrap();
    assert_eq!(state, Transfers { withdrawn: 1, deposited: 1 });
}

// One caller is slow. It starts a call, and then does something else instead of polling it, as
// happens in the body of a `select!` branch or of a loop over a buffered stream.

/// The mutex is fair, so it is reserved for the first waiter even if that is not being polled.
#[tokio::test(start_paused = true)]
async fn a_slow_caller_of_a_tokio_mutex_holds_up_the_others() {
    let transfers = Mutex::new(Transfers::default());
    let transfer = async || transfers.lock().await.transfer(1).await;

    let earlier_caller = transfers.lock().await;
    let mut slow_call = pin!(transfer());
    timeout(MOMENT, &mut slow_call).await.expect_err("it waits for the lock");
    drop(earlier_caller);

    assert!(timeout(HOUR, transfer()).await.is_err(), "the next caller is still waiting");
}

#[tokio::test(start_paused = true)]
async fn a_slow_caller_of_an_owner_does_not_hold_up_the_others() {
    let (transfers, _) = actor::spawn(Transfers::default(), CAPACITY);

    let mut slow_call = pin!(transfers.call(1));
    timeout(MOMENT, &mut slow_call).await.expect_err("it waits for the reply");

    // Each of the two updates takes a second.
    assert_eq!(timeout(2 * SECOND, transfers.call(1)).await, Ok(Ok(())));
}

// A call re-enters, or two objects call each other.

/// An object behind tokio's mutex.
#[derive(Default)]
struct Locked(Mutex<()>);

impl Locked {
    async fn ping(&self) {
        let _state = self.0.lock().await;
    }

    /// Works for a second and then calls `other`, all with this object locked.
    async fn ask(&self, other: &Self) {
        let _state = self.0.lock().await;
        sleep(SECOND).await;
        other.ping().await;
    }
}

/// The same object as an owner task.
struct Owner;

enum Request {
    Ping,
    Ask(Handle<Owner>),
}

impl Actor for Owner {
    type Message = Request;
    type Reply = ();

    async fn handle(&mut self, request: Request) {
        if let Request::Ask(other) = request {
            sleep(SECOND).await;
            other.call(Request::Ping).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn reentering_a_tokio_mutex_deadlocks_until_the_caller_times_out() {
    let orders = Locked::default();

    timeout(HOUR, orders.ask(&orders)).await.expect_err("it deadlocks");

    assert!(timeout(HOUR, orders.ping()).await.is_ok(), "the timeout has released the lock");
}

#[tokio::test(start_paused = true)]
async fn reentering_an_owner_deadlocks_for_good() {
    let (orders, _) = actor::spawn(Owner, CAPACITY);

    timeout(HOUR, orders.call(Request::Ask(orders.clone()))).await.expect_err("it deadlocks");

    assert!(timeout(HOUR, orders.call(Request::Ping)).await.is_err(), "the owner is still stuck");
}

#[tokio::test(start_paused = true)]
async fn two_tokio_mutexes_that_call_each_other_deadlock_until_a_caller_times_out() {
    let orders = Locked::default();
    let stock = Locked::default();

    let impatient = timeout(HOUR, orders.ask(&stock));
    let patient = timeout(2 * HOUR, stock.ask(&orders));
    let (impatient, patient) = tokio::join!(impatient, patient);

    assert!(impatient.is_err(), "they deadlock");
    assert!(patient.is_ok(), "the first timeout has released a lock");
}

#[tokio::test(start_paused = true)]
async fn two_owners_that_call_each_other_deadlock_for_good() {
    let (orders, _) = actor::spawn(Owner, CAPACITY);
    let (stock, _) = actor::spawn(Owner, CAPACITY);

    let impatient = timeout(HOUR, orders.call(Request::Ask(stock.clone())));
    let patient = timeout(2 * HOUR, stock.call(Request::Ask(orders.clone())));
    let (impatient, patient) = tokio::join!(impatient, patient);

    assert!(impatient.is_err(), "they deadlock");
    assert!(patient.is_err(), "the owners are still stuck after the first timeout");
}

// Overload: there is far more work than can be done before the callers time out.

/// Another thread stands for the callers that are ahead, and keeps the lock for an hour.
#[tokio::test(start_paused = true)]
async fn a_caller_of_an_overloaded_mutex_cannot_time_out() {
    let transfers = Arc::new(sync::Mutex::new(Transfers::default()));
    let (is_locked, wait_until_locked) = mpsc::sync_channel(1);
    let (has_arrived, wait_for_arrival) = mpsc::sync_channel(1);

    let shared = Arc::clone(&transfers);
    let runtime = runtime::Handle::current();
    let backlog = thread::spawn(move || {
        let _transfers = shared.lock().unwrap();
        is_locked.send(()).unwrap();
        wait_for_arrival.recv().unwrap();
        runtime.block_on(advance(HOUR));
    });
    wait_until_locked.recv().unwrap();

    let start = Instant::now();
    let call = timeout(SECOND, async {
        has_arrived.send(()).unwrap();
        transfers.lock().unwrap().deposit(1);
    });

    assert!(call.await.is_ok(), "the timeout has no effect");
    assert_eq!(start.elapsed(), HOUR);
    backlog.join().unwrap();
}

#[tokio::test(start_paused = true)]
async fn callers_of_an_overloaded_tokio_mutex_queue_until_they_time_out() {
    let transfers = Mutex::new(Transfers::default());
    let transfer = async || transfers.lock().await.transfer(1).await;

    let results = join_all((0..20).map(|_| timeout(3 * SECOND + MOMENT, transfer()))).await;

    assert_eq!(results.iter().filter(|result| result.is_ok()).count(), 3);
    let state = transfers.try_lock().expect("the callers that timed out have left the queue");
    assert_eq!(state.deposited, 3);
}

#[tokio::test(start_paused = true)]
async fn an_overloaded_owner_works_for_callers_that_have_timed_out() {
    let (transfers, finished) = actor::spawn(Transfers::default(), CAPACITY);

    let results = join_all((0..20).map(|_| timeout(3 * SECOND + MOMENT, transfers.call(1)))).await;

    assert_eq!(results.iter().filter(|result| result.is_ok()).count(), 3);
    drop(transfers);
    let state = timeout(HOUR, finished).await.unwrap().unwrap();
    // It also finishes the update that it had started, and all those in the full mailbox.
    assert_eq!(state.deposited as usize, 3 + 1 + CAPACITY);
}
