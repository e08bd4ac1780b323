//! The contenders whose callers are tokio tasks. An owner is one more task, and replies through
//! tokio's `oneshot` channel. The channels of std and crossbeam are missing because they would
//! block the runtime.

use std::sync::{Arc, Mutex, RwLock};

use benches::{Contender, race_tasks};
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, oneshot};
use tokio::task::yield_now;

use crate::state::{Request, State, Workload};
use crate::{CAPACITY, round_length};

pub(crate) fn contenders(runtime: &Runtime, workload: Workload) -> Vec<Contender<'_>> {
    vec![
        contender::<Mutex<State>>("Mutex", runtime, workload),
        contender::<RwLock<State>>("RwLock", runtime, workload),
        contender::<tokio::sync::Mutex<State>>("tokio Mutex", runtime, workload),
        contender::<flume::Sender<Message>>("flume", runtime, workload),
        contender::<mpsc::Sender<Message>>("tokio channel", runtime, workload),
    ]
}

fn contender<'a, S: Shared>(
    name: &'static str,
    runtime: &'a Runtime,
    workload: Workload,
) -> Contender<'a> {
    let request_for = workload.requests();
    Contender::new(name, move |calls| {
        let _context = runtime.enter();
        let shared = Arc::new(S::start());

        let result = race_tasks(runtime, workload.callers, round_length(), |mut caller| {
            let shared = Arc::clone(&shared);
            async move {
                while caller.next_call() {
                    shared.call(request_for(caller.calls()), workload.waits_for_reply).await;
                    // A real task awaits something between two calls. Without this, a task that
                    // takes a std lock would keep its worker thread to itself.
                    yield_now().await;
                }
                flush(&*shared).await;
                caller
            }
        });

        let writes = runtime.block_on(flush(&*shared));
        workload.check(result.calls, writes);
        result.time_of(calls)
    })
}

/// Waits until all earlier requests have been handled, and returns the number of writes.
async fn flush<S: Shared>(shared: &S) -> u64 {
    let waits_for_reply = true;
    shared.call(Request::FLUSH, waits_for_reply).await.expect("a reply was requested")
}

/// One way for tasks to share the state.
trait Shared: Send + Sync + 'static {
    fn start() -> Self;

    /// Returns the reply, or `None` if the request went to an owner without waiting for one.
    fn call(
        &self,
        request: Request,
        waits_for_reply: bool,
    ) -> impl Future<Output = Option<u64>> + Send;
}

impl Shared for Mutex<State> {
    fn start() -> Self {
        Self::default()
    }

    async fn call(&self, request: Request, _: bool) -> Option<u64> {
        Some(self.lock().unwrap().handle(request))
    }
}

impl Shared for RwLock<State> {
    fn start() -> Self {
        Self::default()
    }

    async fn call(&self, request: Request, _: bool) -> Option<u64> {
        if request.is_read {
            Some(self.read().unwrap().read(request))
        } else {
            Some(self.write().unwrap().handle(request))
        }
    }
}

impl Shared for tokio::sync::Mutex<State> {
    fn start() -> Self {
        Self::default()
    }

    async fn call(&self, request: Request, _: bool) -> Option<u64> {
        Some(self.lock().await.handle(request))
    }
}

struct Message {
    request: Request,
    reply: Option<oneshot::Sender<u64>>,
}

impl Message {
    /// Returns the message, and the receiver for its reply if the caller waits for one.
    fn new(request: Request, waits_for_reply: bool) -> (Self, Option<oneshot::Receiver<u64>>) {
        let (reply, receiver) = waits_for_reply.then(oneshot::channel).unzip();
        (Self { request, reply }, receiver)
    }

    fn handle(self, state: &mut State) {
        let value = state.handle(self.request);
        if let Some(reply) = self.reply {
            reply.send(value).expect("the caller is waiting");
        }
    }
}

impl Shared for mpsc::Sender<Message> {
    fn start() -> Self {
        let (mailbox, mut messages) = mpsc::channel::<Message>(CAPACITY);
        tokio::spawn(async move {
            let mut state = State::default();
            while let Some(message) = messages.recv().await {
                message.handle(&mut state);
            }
        });
        mailbox
    }

    async fn call(&self, request: Request, waits_for_reply: bool) -> Option<u64> {
        let (message, reply) = Message::new(request, waits_for_reply);
        self.send(message).await.expect("the owner is running");
        Some(reply?.await.expect("the owner replies"))
    }
}

impl Shared for flume::Sender<Message> {
    fn start() -> Self {
        let (mailbox, messages) = flume::bounded::<Message>(CAPACITY);
        tokio::spawn(async move {
            let mut state = State::default();
            while let Ok(message) = messages.recv_async().await {
                message.handle(&mut state);
            }
        });
        mailbox
    }

    async fn call(&self, request: Request, waits_for_reply: bool) -> Option<u64> {
        let (message, reply) = Message::new(request, waits_for_reply);
        self.send_async(message).await.expect("the owner is running");
        Some(reply?.await.expect("the owner replies"))
    }
}
