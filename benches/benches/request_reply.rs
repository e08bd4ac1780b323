//! Measures calls over an in-memory connection, so that no system call hides the cost of the
//! client. The time includes the JSON encoding and the server, which both variants share.

use std::future::ready;
use std::sync::Arc;
use std::time::{Duration, Instant};

use benches::{Contender, Scenario};
use criterion::Criterion;
use request_reply::serve;
use serde_json::json;
use tokio::io::duplex;
use tokio::runtime::Runtime;
use tokio::sync::Barrier;
use tokio::task::JoinSet;
use tokio::time::timeout;

const BUFFER_SIZE: usize = 64 * 1024;
const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) fn run(criterion: &mut Criterion) {
    echo(criterion);
}

/// Divides the calls among tasks that share one client. This is a macro because the variants share
/// no trait.
macro_rules! calls {
    ($variant:ident, $callers:expr) => {
        |calls: u64| {
            let calls_each = calls.div_ceil($callers);

            let elapsed = Runtime::new().expect("a runtime").block_on(async {
                let (client_end, server_end) = duplex(BUFFER_SIZE);
                tokio::spawn(serve(server_end, ready));
                let client = request_reply::$variant::Client::new(client_end);

                let barrier = Arc::new(Barrier::new($callers as usize + 1));
                let mut tasks = JoinSet::new();
                for caller in 0..$callers {
                    let client = client.clone();
                    let barrier = Arc::clone(&barrier);
                    tasks.spawn(async move {
                        barrier.wait().await;
                        let mut correct = 0;
                        // Every request is unique, so a reply to the wrong call is noticed.
                        for number in caller * calls_each..(caller + 1) * calls_each {
                            let reply = client.call(json!(number)).await;
                            correct += u64::from(reply.is_ok_and(|reply| reply == number));
                        }
                        correct
                    });
                }
                barrier.wait().await;

                let start = Instant::now();
                let results = timeout(TIMEOUT, tasks.join_all()).await;
                let elapsed = start.elapsed();

                for correct in results.expect("every call returns") {
                    assert_eq!(correct, calls_each);
                }
                elapsed
            });
            elapsed.mul_f64(calls as f64 / (calls_each * $callers) as f64)
        }
    };
}

/// `request-reply/echo` by callers: tasks share one connection to an echo server, and each makes
/// one call after another.
fn echo(criterion: &mut Criterion) {
    let mut scenario = Scenario::new(criterion, "request-reply/echo");
    for callers in [1, 64] {
        let lock = Contender::new("lock", calls!(lock, callers));
        let channel = Contender::new("channel", calls!(channel, callers));
        scenario.compare(callers as usize, vec![lock, channel]);
    }
}
