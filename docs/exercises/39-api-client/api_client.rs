//! A client logs in when it first needs an access token, and then reuses the token. That works for
//! one request at a time. With two concurrent requests, the whole program hangs.
//!
//! Fix `token`. Concurrent requests must share one login, whether they run on one thread or on
//! several. A request may be cancelled at any await, and `log_in` may panic. The next request then
//! logs in instead. The future must be `Send`, and must wait without polling in a loop or blocking
//! its thread.

use std::sync::Mutex;

#[derive(Default)]
pub struct Client {
    token: Mutex<Option<String>>,
}

impl Client {
    /// Returns the access token, and calls `log_in` if there is none yet.
    pub async fn token(&self, log_in: impl AsyncFn() -> String) -> String {
        let mut token = self.token.lock().unwrap();
        if token.is_none() {
            *token = Some(log_in().await);
        }
        token.clone().expect("it has just been set")
    }
}
