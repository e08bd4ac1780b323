//! Judges the exercise `api-client`: concurrent requests must share one login, and one that is
//! cancelled or panics must not hold up the next.
//!
//! The runner compiles this file with the reader's `api_client.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::time::Duration;

use exercises::{
    Judge, Signal, Tally, block_on, catch_handler_panic, handler_panics, note, role, take_time,
    together, until_tasks_wait,
};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::api_client::Client;
use crate::require_send;

const SECOND: Duration = Duration::from_secs(1);

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("Two requests run on one thread. A login takes a second.", || {
        let client = Client::default();
        let logins = Tally::default();
        let log_in = async || {
            take_time();
            note!("starts a login, and lets the other request run meanwhile");
            let token = format!("token-{}", logins.increment());
            sleep(SECOND).await;
            token
        };
        let tokens = block_on(async { tokio::join!(client.token(&log_in), client.token(&log_in)) });
        assert!(logins.get() == 1, "the client logs in {} times", logins.get());
        assert!(tokens.0 == "token-1" && tokens.1 == "token-1", "the requests get {tokens:?}");
    });

    judge.check("Three requests arrive during one login.", || three_requests(None));
    judge.check("The first of three requests is cancelled during its login.", || {
        three_requests(Some(1));
    });
    judge.check("The second of three requests is cancelled while it waits.", || {
        three_requests(Some(2));
    });

    judge.check("Two requests run on two threads.", two_threads);

    judge.preemptions = 0;
    for (verb, login) in [
        ("succeeds", Login::Succeeds),
        ("panics", Login::Panics),
        ("is cancelled", Login::IsCancelled),
    ] {
        let description = format!("Two tasks wait for the slow login of a third, which {verb}.");
        judge.check(&description, move || slow_login(login));
    }
}

/// How a slow login ends.
#[derive(Clone, Copy, PartialEq)]
enum Login {
    Succeeds,
    Panics,
    IsCancelled,
}

fn slow_login(login: Login) {
    let client = Client::default();
    let started = Signal::default();
    let end = Notify::new();
    let cancel = Notify::new();
    let log_in = async || {
        started.set();
        end.notified().await;
        if login == Login::Panics {
            handler_panics("the login");
        }
        "first".to_owned()
    };
    let first = async || {
        tokio::select! {
            _ = client.token(log_in) => {}
            () = cancel.notified() => note!("is cancelled"),
        }
    };
    let later = || {
        started.wait("for the first login to start");
        let token = block_on(require_send(client.token(async || "second".to_owned())));
        let expected = if login == Login::Succeeds { "first" } else { "second" };
        assert!(token == expected, "a request gets {token:?}, not the {expected} login's token");
    };
    let outside = || {
        until_tasks_wait();
        let event = if login == Login::IsCancelled { &cancel } else { &end };
        event.notify_one();
    };
    together([
        role("request-1", || _ = catch_handler_panic(|| block_on(first()))),
        role("request-2", later),
        role("request-3", later),
        role("outside", outside),
    ]);
}

fn two_threads() {
    let client = Client::default();
    let logins = Tally::default();
    let ended = Tally::default();
    let log_in = async || {
        take_time();
        note!("logs in");
        let count = logins.increment();
        assert!(count == 1, "the client logs in {count} times");
        "token".to_owned()
    };
    let request = || {
        let token = block_on(client.token(&log_in));
        assert!(token == "token", "a request gets {token:?}");
        ended.increment();
    };
    let observer = || {
        until_tasks_wait();
        assert!(ended.get() == 2, "a request misses the end of the login, and waits forever");
    };
    together([role("request-1", request), role("request-2", request), role("judge", observer)]);
}

/// Starts a request every second while a login takes ten, and one more when those have ended.
fn three_requests(cancelled: Option<u32>) {
    let client = Client::default();
    let logins = Tally::default();
    let request = async |number| {
        sleep(number * SECOND).await;
        note!("request {number} starts");
        let log_in = async || {
            note!("request {number} starts a login");
            sleep(10 * SECOND).await;
            let count = logins.increment();
            assert!(count == 1, "the client logs in {count} times");
            "token".to_owned()
        };
        if cancelled == Some(number) {
            _ = timeout(5 * SECOND, client.token(log_in)).await;
            note!("request {number} is cancelled");
        } else {
            let token = client.token(log_in).await;
            note!("request {number} ends");
            assert!(token == "token", "request {number} gets {token:?}");
        }
    };
    block_on(async { tokio::join!(request(1), request(2), request(3)) });
    block_on(request(4));
}
