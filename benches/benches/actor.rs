//! Compares the actor with a hand-written loop, a plain mutex and kameo.

use std::sync::Arc;
use std::time::Duration;

use actor::{Actor, Handle};
use benches::{Contender, Scenario, race_tasks};
use criterion::Criterion;
use tokio::runtime::Builder;
use tokio::sync::{Mutex, mpsc, oneshot};

const CAPACITY: usize = 64;

pub(crate) fn run(criterion: &mut Criterion) {
    call(criterion);
    send(criterion);
}

/// `actor/call` by tasks: tasks on two threads increment a counter and wait for each reply; the
/// plain mutex does not protect a change from cancellation.
fn call(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "actor/call");
    for tasks in [1, 64] {
        let contenders = vec![
            contender::<Handle<Counter>>("actor", tasks, Mode::Call),
            contender::<HandWritten>("hand-written", tasks, Mode::Call),
            contender::<Arc<Mutex<u64>>>("plain mutex", tasks, Mode::Call),
            #[cfg(feature = "competitors")]
            contender::<kameo::actor::ActorRef<Counter>>("kameo", tasks, Mode::Call),
        ];
        scenario.compare(tasks, contenders);
    }
}

/// `actor/send` by tasks: tasks on two threads increment a counter without waiting for replies.
fn send(criterion: &mut Criterion) {
    let tasks = 4;
    let contenders = vec![
        contender::<Handle<Counter>>("actor", tasks, Mode::Send),
        contender::<HandWritten>("hand-written", tasks, Mode::Send),
        #[cfg(feature = "competitors")]
        contender::<kameo::actor::ActorRef<Counter>>("kameo", tasks, Mode::Send),
    ];
    Scenario::new(criterion, "actor/send").compare(tasks, contenders);
}

#[derive(Clone, Copy)]
enum Mode {
    Call,
    Send,
}

fn contender<C: SharedCounter>(name: &'static str, tasks: usize, mode: Mode) -> Contender<'static> {
    let runtime = Builder::new_multi_thread().worker_threads(2).enable_time().build().unwrap();
    Contender::new(name, move |operations| {
        let counter = runtime.block_on(async { C::start() });
        // Long enough for the tasks to contend, however few operations criterion asks for.
        let limit = Duration::from_micros(100 * operations.min(250));
        let race = race_tasks(&runtime, tasks, limit, |mut caller| {
            let counter = counter.clone();
            async move {
                while caller.next_call() {
                    match mode {
                        Mode::Call => _ = counter.add(1).await,
                        Mode::Send => counter.add_without_reply(1).await,
                    }
                }
                caller
            }
        });

        let total = runtime.block_on(counter.add(0));
        assert_eq!(total, race.calls);
        race.time_of(operations)
    })
}

trait SharedCounter: Clone + Send + Sync + 'static {
    fn start() -> Self;
    /// Returns the new total.
    fn add(&self, amount: u64) -> impl Future<Output = u64> + Send;
    fn add_without_reply(&self, amount: u64) -> impl Future<Output = ()> + Send;
}

#[derive(Default)]
struct Counter {
    total: u64,
}

impl Actor for Counter {
    type Message = u64;
    type Reply = u64;

    async fn handle(&mut self, amount: u64) -> u64 {
        self.total += amount;
        self.total
    }
}

impl SharedCounter for Handle<Counter> {
    fn start() -> Self {
        let (handle, _task) = actor::spawn(Counter::default(), CAPACITY);
        handle
    }

    async fn add(&self, amount: u64) -> u64 {
        self.call(amount).await.unwrap()
    }

    async fn add_without_reply(&self, amount: u64) {
        self.send(amount).await.unwrap();
    }
}

#[derive(Clone)]
struct HandWritten {
    sender: mpsc::Sender<Request>,
}

struct Request {
    amount: u64,
    reply_to: Option<oneshot::Sender<u64>>,
}

impl SharedCounter for HandWritten {
    fn start() -> Self {
        let (sender, mut mailbox) = mpsc::channel::<Request>(CAPACITY);
        tokio::spawn(async move {
            let mut total = 0;
            while let Some(request) = mailbox.recv().await {
                total += request.amount;
                if let Some(reply_to) = request.reply_to {
                    let _ = reply_to.send(total);
                }
            }
        });
        Self { sender }
    }

    async fn add(&self, amount: u64) -> u64 {
        let (reply_to, reply) = oneshot::channel();
        self.sender.send(Request { amount, reply_to: Some(reply_to) }).await.unwrap();
        reply.await.unwrap()
    }

    async fn add_without_reply(&self, amount: u64) {
        self.sender.send(Request { amount, reply_to: None }).await.unwrap();
    }
}

impl SharedCounter for Arc<Mutex<u64>> {
    fn start() -> Self {
        Self::default()
    }

    async fn add(&self, amount: u64) -> u64 {
        let mut total = self.lock().await;
        *total += amount;
        *total
    }

    async fn add_without_reply(&self, amount: u64) {
        *self.lock().await += amount;
    }
}

#[cfg(feature = "competitors")]
mod competitors {
    use kameo::error::Infallible;
    use kameo::prelude::{Actor, ActorRef, Context, Message, Spawn, mailbox};

    use super::{CAPACITY, Counter, SharedCounter};

    impl Actor for Counter {
        type Args = Self;
        type Error = Infallible;

        async fn on_start(counter: Self, _: ActorRef<Self>) -> Result<Self, Infallible> {
            Ok(counter)
        }
    }

    impl Message<u64> for Counter {
        type Reply = u64;

        async fn handle(&mut self, amount: u64, _: &mut Context<Self, u64>) -> u64 {
            self.total += amount;
            self.total
        }
    }

    impl SharedCounter for ActorRef<Counter> {
        fn start() -> Self {
            Counter::spawn_with_mailbox(Counter::default(), mailbox::bounded(CAPACITY))
        }

        async fn add(&self, amount: u64) -> u64 {
            self.ask(amount).await.unwrap()
        }

        async fn add_without_reply(&self, amount: u64) {
            self.tell(amount).await.unwrap();
        }
    }
}
