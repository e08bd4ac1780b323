//! Sites on loopback that are monitored when there is no configuration file.

use std::time::{Duration, Instant};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use tokio::net::TcpListener;

use crate::config::Config;

/// Starts the sites, and returns a configuration that monitors them.
pub(crate) async fn start() -> anyhow::Result<Config> {
    let start = Instant::now();
    // This site is down for a quarter of every minute.
    let payments = move || async move {
        let is_down = (15..30).contains(&(start.elapsed().as_secs() % 60));
        if is_down { StatusCode::BAD_GATEWAY } else { StatusCode::OK }
    };
    let metrics = move || async move {
        let wave = (start.elapsed().as_secs_f64() / 10.0).sin();
        format!("node_load1 {:.2}\n", 2.0 + wave + fastrand::f64())
    };
    let routes = Router::new()
        .route("/shop", get(shop))
        .route("/payments", get(payments))
        .route("/metrics", get(metrics));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async { axum::serve(listener, routes).await });

    let secret = live_page::token_or_generate(None)?;
    let config: Config = toml::from_str(&format!(
        "store = ':memory:'
         site = [
             {{ name = 'Shop', url = 'http://{address}/shop', word = 'Welcome', every = 1 }},
             {{ name = 'Payments', url = 'http://{address}/payments', every = 1 }},
             {{ name = 'Server', url = 'http://{address}/metrics', value = 'node_load1', every = 1 }},
             {{ name = 'Mail', url = 'tcp://{address}', every = 3 }},
             {{ name = 'Backup', heartbeat = '{secret}', silence = 120, every = 2 }},
         ]"
    ))?;
    println!("This is a demo. To monitor your own sites, see --help.");
    println!("Backup goes down after two minutes without a heartbeat. Send one with");
    println!("curl -X POST http://{}/heartbeat/{secret}", config.listen);
    Ok(config)
}

#[expect(clippy::disallowed_methods, reason = "the response time varies on purpose")]
async fn shop() -> &'static str {
    tokio::time::sleep(Duration::from_millis(fastrand::u64(20..200))).await;
    "Welcome"
}
