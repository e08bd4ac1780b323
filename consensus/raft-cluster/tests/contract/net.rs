//! The TCP network of a service: against untrusted clients, and with TLS.

mod authority;
mod messages;
mod peer;
mod raw;
mod tls;
mod untrusted;

use std::time::{Duration, Instant};
use std::{env, thread};

/// How long a test waits for something that must happen.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Polls until `find` returns a value, and panics after [`TIMEOUT`].
#[track_caller]
fn wait_for<T>(description: &str, mut find: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(found) = find() {
            return found;
        }
        assert!(start.elapsed() < TIMEOUT, "timed out while waiting for: {description}");
        pause(Duration::from_millis(1));
    }
}

#[track_caller]
fn wait_until(description: &str, mut condition: impl FnMut() -> bool) {
    wait_for(description, || condition().then_some(()));
}

#[expect(clippy::disallowed_methods, reason = "real sockets and their timeouts need real time")]
fn pause(duration: Duration) {
    thread::sleep(duration);
}

/// Returns whether the tests should use larger budgets.
fn is_deep() -> bool {
    env::var_os("COOKBOOK_DEEP").is_some()
}
