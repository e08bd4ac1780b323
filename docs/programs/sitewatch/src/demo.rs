//! Sites of our own on loopback, so that there is something to see.

use std::time::{Duration, Instant};

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use tokio::net::TcpListener;

use crate::config::Config;

/// Starts them, and says how to watch them.
pub(crate) async fn sites() -> anyhow::Result<Config> {
    let start = Instant::now();
    let payments = move || async move {
        // Down for 15 seconds of each minute.
        if (15..30).contains(&(start.elapsed().as_secs() % 60)) {
            (StatusCode::BAD_GATEWAY, "out of order")
        } else {
            (StatusCode::OK, "Pay here")
        }
    };
    let search = || async {
        let found = fastrand::u64(20..200);
        #[expect(clippy::disallowed_methods, reason = "it is slow on purpose")]
        tokio::time::sleep(Duration::from_millis(found)).await;
        format!("found in {found} ms")
    };
    let app = Router::new()
        .route("/shop", get(|| async { "Welcome" }))
        .route("/search", get(search))
        .route("/payments", get(payments));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let here = listener.local_addr()?;
    tokio::spawn(async { axum::serve(listener, app).await });
    println!("It watches sites of its own. To watch yours: sitewatch sites.toml, see --help.");
    Ok(toml::from_str(&format!(
        "store = ':memory:'
         [[site]]\nname = 'Shop'\nurl = 'http://{here}/shop'\nword = 'Welcome'\nevery = 2
         [[site]]\nname = 'Search'\nurl = 'http://{here}/search'\nevery = 1
         [[site]]\nname = 'Payments'\nurl = 'http://{here}/payments'\nword = 'Pay'\nevery = 1
         [[site]]\nname = 'Mail'\nurl = 'tcp://{here}'\nevery = 3"
    ))?)
}
