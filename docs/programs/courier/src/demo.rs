//! Two receivers on loopback and two messages for them, so that the page has something to show.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use parking_lot::Mutex;
use tokio::net::TcpListener;

use crate::config::Config;
use crate::courier::Courier;
use crate::intake;
use crate::message::{Message, random_key};

/// Starts the receivers, and returns a configuration for them with a store in `folder`.
pub(crate) async fn start_receivers(folder: &Path) -> anyhow::Result<Config> {
    // The shop fails the first attempt of every message, so that the page shows a retry.
    let seen = Arc::new(Mutex::new(HashSet::new()));
    let shop = async move |headers: HeaderMap| {
        let is_first_attempt = seen.lock().insert(headers.get("webhook-id").cloned());
        if is_first_attempt {
            (StatusCode::BAD_GATEWAY, "the shop is restarting")
        } else {
            (StatusCode::OK, "thank you")
        }
    };
    let app = Router::new().route("/shop", post(shop)).route("/archive", post(async || "stored"));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async { axum::serve(listener, app).await });

    let config = toml::from_str(&format!(
        "receiver = [
            {{ name = 'shop', url = 'http://{address}/shop', topics = ['order.*'] }},
            {{ name = 'archive', url = 'http://{address}/archive' }},
        ]"
    ))?;
    Ok(Config { store: folder.join("courier.db").display().to_string(), ..config })
}

pub(crate) async fn send_messages(courier: &Courier) -> anyhow::Result<()> {
    for (topic, body) in [
        ("order.paid", r#"{"order": 1, "total": "12.50 EUR"}"#),
        ("customer.new", r#"{"customer": "Anna"}"#),
    ] {
        let message = Message {
            topic: topic.to_owned(),
            idempotency_key: random_key(),
            ordering_key: None,
            body: body.to_owned(),
        };
        intake::accept(courier, message).await?;
    }
    Ok(())
}
