//! Measures calls over an in-memory connection, so that no system call hides the cost of the
//! client. The time includes the JSON encoding and the server, which both variants share.

use std::future::ready;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use benches::{Contender, Scenario};
use criterion::Criterion;
use request_reply::{channel, lock, serve};
use serde_json::json;
use tokio::io::{DuplexStream, duplex};
use tokio::runtime::Runtime;
use tokio::sync::Barrier;
use tokio::task::JoinSet;
use tokio::time::timeout;

const BUFFER_SIZE: usize = 64 * 1024;
const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) fn run(criterion: &mut Criterion) {
    echo(criterion);
}

/// `request-reply/echo` by callers: tasks share one connection to an echo server, and each makes
/// one call after another.
fn echo(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "request-reply/echo");
    for callers in [1, 64] {
        let lock = contender::<lock::Client>("lock", callers);
        let channel = contender::<channel::Client>("channel", callers);
        scenario.compare(callers as usize, vec![lock, channel]);
    }
}

fn contender<C: EchoClient>(name: &'static str, callers: u64) -> Contender<'static> {
    Contender::new(name, move |calls| {
        let calls_each = calls.div_ceil(callers);
        let runtime = Runtime::new().expect("a runtime");
        let elapsed = runtime.block_on(measure::<C>(callers, calls_each));
        elapsed.mul_f64(calls as f64 / (calls_each * callers) as f64)
    })
}

/// Times tasks that share one client and start together.
async fn measure<C: EchoClient>(callers: u64, calls_each: u64) -> Duration {
    let (client_end, server_end) = duplex(BUFFER_SIZE);
    tokio::spawn(serve(server_end, ready));
    let client = C::connect(client_end);

    // This function waits at the barrier too, and then starts the clock.
    let barrier = Arc::new(Barrier::new(callers as usize + 1));
    let mut tasks = JoinSet::new();
    for caller in 0..callers {
        // Every request is unique, so a reply to the wrong call is noticed.
        let numbers = caller * calls_each..(caller + 1) * calls_each;
        tasks.spawn(count_echoes(client.clone(), numbers, Arc::clone(&barrier)));
    }
    barrier.wait().await;

    let start = Instant::now();
    let results = timeout(TIMEOUT, tasks.join_all()).await;
    let elapsed = start.elapsed();

    for correct in results.expect("every call returns") {
        assert_eq!(correct, calls_each);
    }
    elapsed
}

/// Makes one call for each number, and returns how many of the replies were correct.
async fn count_echoes<C: EchoClient>(client: C, numbers: Range<u64>, start: Arc<Barrier>) -> u64 {
    start.wait().await;

    let mut correct = 0;
    for number in numbers {
        let is_correct = client.echo(number).await;
        correct += u64::from(is_correct);
    }
    correct
}

/// What the benchmark needs from a variant.
trait EchoClient: Clone + Send + Sync + 'static {
    fn connect(connection: DuplexStream) -> Self;

    /// Sends the number, and returns whether the same number came back.
    fn echo(&self, number: u64) -> impl Future<Output = bool> + Send;
}

macro_rules! impl_for_variant {
    ($variant:ident) => {
        impl EchoClient for $variant::Client {
            fn connect(connection: DuplexStream) -> Self {
                Self::new(connection)
            }

            async fn echo(&self, number: u64) -> bool {
                let reply = self.call(json!(number)).await;
                reply.is_ok_and(|reply| reply == number)
            }
        }
    };
}

impl_for_variant!(lock);
impl_for_variant!(channel);
