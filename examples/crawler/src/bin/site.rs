//! Serves the sample site that the tutorial's steps crawl.

use anyhow::Context as _;
use clap::Parser;
use sample_site::{LATENCY, Site};

/// Serves the sample site that the tutorial's steps crawl, until Ctrl-C.
#[derive(Debug, Parser)]
struct Arguments {
    /// The port on 127.0.0.1.
    #[arg(long, default_value_t = 8071)]
    port: u16,
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let port = Arguments::parse().port;
    let site = Site::start(port, LATENCY).await;
    let site =
        site.with_context(|| format!("cannot listen on port {port}; try another `--port`"))?;
    println!("The sample site is at {}", site.url);
    shutdown::signal().await;
    Ok(())
}
