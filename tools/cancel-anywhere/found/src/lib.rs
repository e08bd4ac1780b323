//! Scenarios with which the tests of this package check the cancel safety of published crates.
//!
//! A scenario must run inside a `cancel_anywhere::Checker`, which repeats it once for every point at
//! which a call can be dropped. Every caller is a task of its own. Within one task, a wakeup for one
//! caller would also poll the others, which hides lost wakeups.

use std::env;
use std::rc::Rc;
use std::time::Duration;

use cancel_anywhere::cancel_anywhere;
use tokio::task::LocalSet;
use tokio::time::sleep;

pub const MS: Duration = Duration::from_millis(1);

/// Stands for work that takes a moment, such as opening a connection.
pub async fn work() {
    sleep(3 * MS).await;
}

/// Holds a lock or a connection for a moment.
pub async fn hold<T>(_guard: T) {
    work().await;
}

/// Runs `call` in three competing tasks, any of which may be cancelled, and returns `shared`.
///
/// The other tasks must finish, and so must a caller that comes afterwards.
pub async fn compete<T: 'static>(shared: T, call: impl AsyncFn(&T) + Copy + 'static) -> T {
    let shared = Rc::new(shared);
    let callers = LocalSet::new();
    for _ in 0..3 {
        let shared = Rc::clone(&shared);
        callers.spawn_local(async move { cancel_anywhere(call(&shared)).await });
    }
    callers.await;

    call(&shared).await;
    work().await; // Some pools take a connection back in a background task.
    Rc::into_inner(shared).unwrap()
}

/// Sends three messages through a channel, each from a task of its own.
///
/// The senders may be cancelled, and so may the receiver, which then tries again. Every message
/// whose `send` finished must arrive, and none may arrive twice.
pub async fn exchange<S: Clone + 'static, R>(
    (sender, mut receiver): (S, R),
    send: impl AsyncFn(&mut S, u8) + Copy + 'static,
    receive: impl AsyncFn(&mut R) -> Option<u8>,
) {
    let tasks = LocalSet::new();
    let senders = [0, 1, 2].map(|message| {
        let mut sender = sender.clone();
        tasks.spawn_local(async move {
            work().await; // The receiver has to wait too.
            let finished = cancel_anywhere(send(&mut sender, message)).await;
            finished.map(|()| message)
        })
    });
    drop(sender);

    let mut received = Vec::new();
    let receive_all = async {
        loop {
            let Some(result) = cancel_anywhere(receive(&mut receiver)).await else { continue };
            let Some(message) = result else { break };
            assert!(!received.contains(&message), "message {message} arrived twice");
            received.push(message);
            work().await;
        }
    };
    tasks.run_until(receive_all).await;

    for sender in senders {
        if let Some(message) = sender.await.unwrap() {
            assert!(received.contains(&message), "message {message} is lost");
        }
    }
}

/// Returns the URL of a database server from an environment variable, and panics if it is not set.
pub fn server_url(variable: &str) -> String {
    env::var(variable).unwrap_or_else(|_| panic!("set {variable}, or use .ci/databases"))
}
