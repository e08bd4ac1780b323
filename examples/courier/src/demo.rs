//! Three receivers on loopback and some messages for them, so that the page has something to show.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::post;
use tokio::net::TcpListener;

use crate::config::Config;
use crate::message::Message;
use crate::receiver::Receiver;

/// How long the warehouse is down after the start.
const OUTAGE: Duration = Duration::from_secs(20);
const MESSAGES_PER_RECEIVER: usize = 30;
const CUSTOMERS: usize = 5;

/// Starts the receivers, and returns a configuration for them with its queues in `folder`.
///
/// The shop fails one request in four, the archive has a rate limit, and the warehouse is down.
pub(crate) async fn start_receivers(folder: &Path) -> anyhow::Result<Config> {
    let start = Instant::now();
    let shop = async || {
        if fastrand::u8(..4) == 0 { StatusCode::INTERNAL_SERVER_ERROR } else { StatusCode::OK }
    };
    let warehouse = async move || {
        if start.elapsed() < OUTAGE { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK }
    };
    let app = Router::new()
        .route("/shop", post(shop))
        .route("/archive", post(async || StatusCode::OK))
        .route("/warehouse", post(warehouse));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    tokio::spawn(async { axum::serve(listener, app).await });

    let queues = toml::Value::from(folder.join("queues").display().to_string());
    let config = format!(
        "queues = {queues}
        receiver = [
            {{ name = 'shop', url = '{url}/shop', retry_delay = 1 }},
            {{ name = 'archive', url = '{url}/archive', limit = 1 }},
            {{ name = 'warehouse', url = '{url}/warehouse', workers = 4, retry_delay = 0.2, cooldown = 5 }},
        ]"
    );
    Ok(toml::from_str(&config)?)
}

/// Sends every receiver some orders, which must arrive in order for each customer.
pub(crate) async fn send_messages(receivers: &[Arc<Receiver>]) -> anyhow::Result<()> {
    for order in 0..MESSAGES_PER_RECEIVER {
        for receiver in receivers {
            let customer = format!("customer {}", order % CUSTOMERS + 1);
            let message = Message::new(None, Some(&customer), format!("{{\"order\": {order}}}"));
            receiver.push(message, Some(customer)).await?;
        }
    }
    Ok(())
}
