//! Sites on loopback that are monitored when there is no configuration file.

use std::path::Path;
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;

use crate::config::{Config, Site};

/// Starts the sites, and returns a configuration that monitors them.
pub(crate) async fn start(servers: u16, folder: &Path) -> anyhow::Result<Config> {
    let start = Instant::now();
    // This site is down for a quarter of every minute.
    let payments = move || async move {
        let is_down = (15..30).contains(&(start.elapsed().as_secs() % 60));
        if is_down { StatusCode::BAD_GATEWAY } else { respond_slowly().await }
    };
    let metrics = move || async move {
        let wave = (start.elapsed().as_secs_f64() / 10.0).sin();
        format!("node_load1 {:.2}\n", 2.0 + wave + fastrand::f64())
    };
    let routes = Router::new()
        .route("/shop", get(respond_slowly))
        .route("/payments", get(payments))
        .route("/metrics", get(metrics));
    let listener = live_page::listen("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    tokio::spawn(async { axum::serve(listener, routes).await });

    let site = |name: &str, path: &str, metric: Option<&str>| Site {
        name: name.to_owned(),
        url: format!("http://{address}/{path}").parse().expect("the URL is valid"),
        metric: metric.map(str::to_owned),
    };
    let mut sites = vec![site("Shop", "shop", None), site("Payments", "payments", None)];
    for number in 1..=servers {
        sites.push(site(&format!("Server {number}"), "metrics", Some("node_load1")));
    }
    // The interval is short enough for three checks to fail while Payments is down.
    let every = Duration::from_secs(if servers <= 100 { 1 } else { 4 });
    tracing::info!("this is a demo; to monitor your own sites, see --help");
    Ok(Config { folder: folder.to_owned(), every, sites, ..Config::default() })
}

#[expect(clippy::disallowed_methods, reason = "the response time varies on purpose")]
async fn respond_slowly() -> StatusCode {
    tokio::time::sleep(Duration::from_millis(fastrand::u64(60..200))).await;
    StatusCode::OK
}
