//! The service: a table of counters behind HTTP, shared in one of several ways.
//!
//! `GET /7` reads counter 7, and `POST /7` increments it. Both answer with the key and the count.

use std::collections::HashMap;
use std::hint::black_box;
use std::net::SocketAddr;
use std::sync::{Arc, LazyLock, Mutex, RwLock};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::{Path, State};
use axum::http::Method;
use axum::routing::any;
use axum::serve::ListenerExt as _;
use tokio::net::TcpListener;
use tokio::runtime::Runtime;
use tokio::sync::{mpsc, oneshot};

const SHARDS: usize = 16;

/// The capacity of the channel to the owner.
const CAPACITY: usize = 256;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Contender {
    /// Does the same work as the others, but shares nothing. None of them can be faster.
    NoState,
    Mutex,
    RwLock,
    Sharded,
    Owner,
}

impl Contender {
    pub(crate) const ALL: [Self; 5] =
        [Self::NoState, Self::Mutex, Self::RwLock, Self::Sharded, Self::Owner];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::NoState => "no state",
            Self::Mutex => "Mutex",
            Self::RwLock => "RwLock",
            Self::Sharded => "sharded",
            Self::Owner => "owner",
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    pub(crate) key: usize,
    pub(crate) is_write: bool,
}

/// A running server, with one worker thread per core. Dropping it stops it.
pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    store: Arc<Store>,
    runtime: Runtime,
}

impl Server {
    /// Starts a server in which each request computes for `section` while it has the state.
    pub(crate) fn start(contender: Contender, section: Duration) -> Self {
        let runtime = Runtime::new().expect("a runtime");
        let store = Arc::new(Store::new(contender, Work::lasting(section), &runtime));
        let router = Router::new().route("/{key}", any(handle)).with_state(Arc::clone(&store));

        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).expect("a free port");
        let address = listener.local_addr().expect("the listener is bound");
        let listener = listener.tap_io(|stream| stream.set_nodelay(true).expect("it is TCP"));
        runtime.spawn(axum::serve(listener, router).into_future());
        Self { address, store, runtime }
    }

    /// Reads a counter without going through HTTP.
    pub(crate) fn count(&self, key: usize) -> u64 {
        self.runtime.block_on(self.store.call(Request { key, is_write: false }))
    }
}

async fn handle(State(store): State<Arc<Store>>, method: Method, Path(key): Path<usize>) -> String {
    let count = store.call(Request { key, is_write: method == Method::POST }).await;
    format!("{key} {count};")
}

enum Store {
    NoState(Work),
    Mutex(Mutex<Counters>),
    RwLock(RwLock<Counters>),
    Sharded(Vec<Shard>),
    Owner(mpsc::Sender<Message>),
}

#[repr(align(128))] // Two shards must not share a cache line.
struct Shard(Mutex<Counters>);

struct Message {
    request: Request,
    reply: oneshot::Sender<u64>,
}

impl Store {
    fn new(contender: Contender, work: Work, runtime: &Runtime) -> Self {
        let counters = || Counters { counts: HashMap::new(), work };
        match contender {
            Contender::NoState => Self::NoState(work),
            Contender::Mutex => Self::Mutex(Mutex::new(counters())),
            Contender::RwLock => Self::RwLock(RwLock::new(counters())),
            Contender::Sharded => {
                Self::Sharded((0..SHARDS).map(|_| Shard(Mutex::new(counters()))).collect())
            }
            Contender::Owner => {
                let (sender, receiver) = mpsc::channel(CAPACITY);
                runtime.spawn(own(counters(), receiver));
                Self::Owner(sender)
            }
        }
    }

    async fn call(&self, request: Request) -> u64 {
        match self {
            Self::NoState(work) => {
                work.run();
                0
            }
            Self::Mutex(counters) => counters.lock().unwrap().apply(request),
            Self::RwLock(counters) if request.is_write => counters.write().unwrap().apply(request),
            Self::RwLock(counters) => counters.read().unwrap().get(request.key),
            Self::Sharded(shards) => shards[request.key % SHARDS].0.lock().unwrap().apply(request),
            Self::Owner(owner) => {
                let (reply, answer) = oneshot::channel();
                owner.send(Message { request, reply }).await.expect("the owner is running");
                answer.await.expect("the owner replies")
            }
        }
    }
}

async fn own(mut counters: Counters, mut messages: mpsc::Receiver<Message>) {
    while let Some(Message { request, reply }) = messages.recv().await {
        // The handler is gone if its client has disconnected.
        let _ = reply.send(counters.apply(request));
    }
}

struct Counters {
    counts: HashMap<usize, u64>,
    work: Work,
}

impl Counters {
    fn get(&self, key: usize) -> u64 {
        self.work.run();
        self.counts.get(&key).copied().unwrap_or(0)
    }

    fn apply(&mut self, request: Request) -> u64 {
        if request.is_write {
            *self.counts.entry(request.key).or_default() += 1;
        }
        self.get(request.key)
    }
}

/// A fixed amount of computation. Watching the clock instead would count the time for which a
/// thread was preempted as work done.
#[derive(Clone, Copy)]
struct Work {
    steps: u64,
}

impl Work {
    fn lasting(duration: Duration) -> Self {
        static STEPS_PER_SECOND: LazyLock<f64> = LazyLock::new(|| {
            let sample = Work { steps: 100_000 };
            let time = |_| {
                let start = Instant::now();
                sample.run();
                start.elapsed()
            };
            let fastest = (0..50).map(time).min().expect("there are samples");
            sample.steps as f64 / fastest.as_secs_f64()
        });
        Self { steps: (duration.as_secs_f64() * *STEPS_PER_SECOND) as u64 }
    }

    #[inline(never)] // All contenders run the same machine code.
    fn run(self) {
        let mut value = black_box(1_u64);
        for _ in 0..self.steps {
            value = value.wrapping_mul(value).rotate_left(7) ^ 0x9e37_79b9;
        }
        black_box(value);
    }
}
