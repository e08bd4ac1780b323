//! Judges the exercise `api-client`: concurrent requests on one thread must share one login, and a
//! cancelled request must not hold up the next.
//!
//! The runner compiles this file with the reader's `api_client.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::future::pending;
use std::time::Duration;

use exercises::{Judge, Tally, block_on, note, take_time};
use tokio::time::{sleep, timeout};

use super::api_client::Client;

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

    judge.check("The first request times out during its login, while a second one waits.", || {
        let client = Client::default();
        let first = timeout(2 * SECOND, client.token(async || pending().await));
        let second = async {
            sleep(SECOND).await;
            client.token(async || "token".to_owned()).await
        };
        let (_, token) = block_on(async { tokio::join!(first, second) });
        assert!(token == "token", "the second request gets {token:?}");
    });
}
