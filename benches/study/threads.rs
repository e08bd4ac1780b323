//! The contenders whose callers are threads. An owner is one more thread.

use std::hint::black_box;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, RwLock, mpsc};
use std::thread;

use benches::{Contender, race};

use crate::state::{Request, State, Workload, compute};
use crate::{CAPACITY, round_length};

/// The `own_steps` of a caller that computes nothing between its calls.
const NO_OWN_WORK: u64 = 0;

/// Callers that do nothing but make one call after another.
pub(crate) fn contenders(workload: Workload) -> Vec<Contender<'static>> {
    vec![
        mutex(workload, NO_OWN_WORK),
        rw_lock(workload),
        owner::<Std>(workload, NO_OWN_WORK),
        owner::<Crossbeam>(workload, NO_OWN_WORK),
        owner::<Flume>(workload, NO_OWN_WORK),
        owner::<Tokio>(workload, NO_OWN_WORK),
    ]
}

/// Callers that compute before each call, for as long as the critical section takes.
pub(crate) fn with_own_work(workload: Workload) -> Vec<Contender<'static>> {
    let own_steps = workload.steps();
    vec![
        mutex(workload, own_steps),
        owner::<Std>(workload, own_steps),
        owner::<Crossbeam>(workload, own_steps),
        owner::<Flume>(workload, own_steps),
        owner::<Tokio>(workload, own_steps),
    ]
}

/// A counter can also be an atomic.
pub(crate) fn counters(workload: Workload) -> Vec<Contender<'static>> {
    let atomic = Contender::new("AtomicU64", move |calls| {
        let counter = AtomicU64::new(0);
        let result = race(workload.callers, round_length(), |caller| {
            while caller.next_call() {
                counter.fetch_add(1, Relaxed);
            }
        });
        assert_eq!(counter.into_inner(), result.calls);
        result.time_of(calls)
    });
    vec![
        mutex(workload, NO_OWN_WORK),
        atomic,
        owner::<Std>(workload, NO_OWN_WORK),
        owner::<Crossbeam>(workload, NO_OWN_WORK),
        owner::<Flume>(workload, NO_OWN_WORK),
        owner::<Tokio>(workload, NO_OWN_WORK),
    ]
}

fn mutex(workload: Workload, own_steps: u64) -> Contender<'static> {
    let request_for = workload.requests();
    Contender::new("Mutex", move |calls| {
        let state = Mutex::new(State::default());
        let result = race(workload.callers, round_length(), |caller| {
            while caller.next_call() {
                do_own_work(own_steps);
                let request = request_for(caller.calls());
                state.lock().unwrap().handle(request);
            }
        });
        workload.check(result.calls, state.into_inner().unwrap().writes);
        result.time_of(calls)
    })
}

fn rw_lock(workload: Workload) -> Contender<'static> {
    let request_for = workload.requests();
    Contender::new("RwLock", move |calls| {
        let state = RwLock::new(State::default());
        let result = race(workload.callers, round_length(), |caller| {
            while caller.next_call() {
                let request = request_for(caller.calls());
                if request.is_read {
                    state.read().unwrap().read(request);
                } else {
                    state.write().unwrap().handle(request);
                }
            }
        });
        workload.check(result.calls, state.into_inner().unwrap().writes);
        result.time_of(calls)
    })
}

fn do_own_work(steps: u64) {
    if steps > 0 {
        black_box(compute(black_box(1), steps));
    }
}

struct Message<C: Channel> {
    request: Request,
    /// `None` if the caller does not wait for a reply.
    reply: Option<C::Sender<u64>>,
}

fn owner<C: Channel>(workload: Workload, own_steps: u64) -> Contender<'static> {
    let request_for = workload.requests();
    Contender::new(C::NAME, move |calls| {
        let (mailbox, messages) = C::bounded::<Message<C>>(CAPACITY);
        let owner = thread::spawn(move || run_owner::<C>(messages));

        let result = race(workload.callers, round_length(), |caller| {
            // As is usual, each call creates its own channel for the reply.
            let ask = |request| {
                let (reply, mut replies) = C::bounded(1);
                C::send(&mailbox, Message { request, reply: Some(reply) });
                C::recv(&mut replies).expect("the owner replies");
            };
            while caller.next_call() {
                do_own_work(own_steps);
                let request = request_for(caller.calls());
                if workload.waits_for_reply {
                    ask(request);
                } else {
                    C::send(&mailbox, Message { request, reply: None });
                }
            }
            ask(Request::FLUSH);
        });

        drop(mailbox);
        let state = owner.join().expect("the owner does not panic");
        workload.check(result.calls, state.writes);
        result.time_of(calls)
    })
}

/// Handles messages until the channel is closed, and returns the final state.
fn run_owner<C: Channel>(mut messages: C::Receiver<Message<C>>) -> State {
    let mut state = State::default();
    while let Some(message) = C::recv(&mut messages) {
        let value = state.handle(message.request);
        if let Some(reply) = message.reply {
            C::send(&reply, value);
        }
    }
    state
}

/// A bounded channel with blocking calls.
trait Channel: 'static {
    const NAME: &'static str;
    type Sender<T: Send>: Send + Sync;
    type Receiver<T: Send>: Send;

    fn bounded<T: Send>(capacity: usize) -> (Self::Sender<T>, Self::Receiver<T>);
    fn send<T: Send>(sender: &Self::Sender<T>, value: T);
    fn recv<T: Send>(receiver: &mut Self::Receiver<T>) -> Option<T>;
}

/// Implements [`Channel`] for a crate that has the same methods as the standard library.
macro_rules! channel_like_std {
    ($type:ident { name: $name:literal, module: $module:ident, sender: $sender:ident, new: $bounded:ident }) => {
        struct $type;

        impl Channel for $type {
            const NAME: &'static str = $name;
            type Sender<T: Send> = $module::$sender<T>;
            type Receiver<T: Send> = $module::Receiver<T>;

            fn bounded<T: Send>(capacity: usize) -> (Self::Sender<T>, Self::Receiver<T>) {
                $module::$bounded(capacity)
            }

            fn send<T: Send>(sender: &Self::Sender<T>, value: T) {
                sender.send(value).expect("the receiver exists");
            }

            fn recv<T: Send>(receiver: &mut Self::Receiver<T>) -> Option<T> {
                receiver.recv().ok()
            }
        }
    };
}

channel_like_std!(Std { name: "std channel", module: mpsc, sender: SyncSender, new: sync_channel });
channel_like_std!(Crossbeam {
    name: "crossbeam",
    module: crossbeam_channel,
    sender: Sender,
    new: bounded
});
channel_like_std!(Flume { name: "flume", module: flume, sender: Sender, new: bounded });

struct Tokio;

impl Channel for Tokio {
    const NAME: &'static str = "tokio channel";
    type Sender<T: Send> = tokio::sync::mpsc::Sender<T>;
    type Receiver<T: Send> = tokio::sync::mpsc::Receiver<T>;

    fn bounded<T: Send>(capacity: usize) -> (Self::Sender<T>, Self::Receiver<T>) {
        tokio::sync::mpsc::channel(capacity)
    }

    fn send<T: Send>(sender: &Self::Sender<T>, value: T) {
        sender.blocking_send(value).expect("the receiver exists");
    }

    fn recv<T: Send>(receiver: &mut Self::Receiver<T>) -> Option<T> {
        receiver.blocking_recv()
    }
}
