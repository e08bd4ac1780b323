//! Two workers compete for a lock in Consul. The first one gets it and then stops renewing its
//! session, as if it had crashed. The second one takes over, with a higher fencing token.
//!
//! Start `consul agent -dev`, and then `cargo run -p backends --example consul_lock`. It takes
//! about twenty seconds. `CONSUL_URL` names an agent at another address.

use std::env;
use std::error::Error;
use std::time::Duration;

use reqwest::Client;
use serde_json::{Value, json};
use tokio::time::interval;

const KEY: &str = "cookbook/report";

/// A lease: when it ends, Consul releases the locks that it holds.
pub(crate) struct Session {
    client: Client,
    consul: String,
    id: String,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let consul = env::var("CONSUL_URL").unwrap_or_else(|_| "http://127.0.0.1:8500".to_owned());
    let first = Session::create(&consul).await;
    let first = first.map_err(|error| format!("is `consul agent -dev` running? {error}"))?;
    let token = first.lock().await?;
    println!("The first worker has the lock, with token {token}.");

    let second = Session::create(&consul).await?;
    println!("It stops renewing its session. The second worker is waiting.");
    let token = second.lock().await?;
    println!("The second worker has the lock, with token {token}.");

    second.put(&format!("kv/{KEY}?release={}", second.id)).await?;
    Ok(())
}

impl Session {
    /// Creates a session that ends between 10 and 20 seconds after its last renewal.
    pub(crate) async fn create(consul: &str) -> Result<Self, Box<dyn Error>> {
        let client = Client::builder().timeout(Duration::from_secs(10)).build()?;
        // After a session has ended, its locks stay unavailable for `LockDelay`.
        let settings = json!({ "TTL": "10s", "LockDelay": "1s" });
        let request = client.put(format!("{consul}/v1/session/create")).json(&settings);
        let created: Value = request.send().await?.error_for_status()?.json().await?;
        let id = created["ID"].as_str().ok_or("the session has no ID")?.to_owned();
        Ok(Self { client, consul: consul.to_owned(), id })
    }

    /// Waits for the lock and returns its fencing token. To keep the lock, keep calling `renew`.
    pub(crate) async fn lock(&self) -> Result<u64, Box<dyn Error>> {
        let mut attempts = interval(Duration::from_secs(1));
        loop {
            attempts.tick().await;
            self.renew().await?;
            if let Some(token) = self.try_lock().await? {
                return Ok(token);
            }
        }
    }

    /// Returns the fencing token, or `None` if another session has the lock.
    pub(crate) async fn try_lock(&self) -> reqwest::Result<Option<u64>> {
        self.put(&format!("kv/{KEY}?acquire={}", self.id)).await?;

        // The lock may have moved on since, so take the holder and the token from a single read.
        // `LockIndex` counts the acquisitions. Deleting the key or a plain `PUT` would reset it.
        let request = self.client.get(format!("{}/v1/kv/{KEY}?consistent", self.consul));
        let entries: Value = request.send().await?.error_for_status()?.json().await?;
        let is_ours = entries[0]["Session"] == self.id;
        Ok(entries[0]["LockIndex"].as_u64().filter(|_| is_ours))
    }

    /// Fails if the session has already ended.
    pub(crate) async fn renew(&self) -> reqwest::Result<()> {
        self.put(&format!("session/renew/{}", self.id)).await
    }

    async fn put(&self, path: &str) -> reqwest::Result<()> {
        self.client.put(format!("{}/v1/{path}", self.consul)).send().await?.error_for_status()?;
        Ok(())
    }
}
