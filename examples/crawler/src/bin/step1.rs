//! Step 1: fetches a page, and then the pages that it links to, one at a time.

use std::time::Instant;

use anyhow::{Context, Result};
use reqwest::{Client, Url};

#[tokio::main]
async fn main() -> Result<()> {
    let start: Url = std::env::args().nth(1).context("give the URL of a site")?.parse()?;
    let client = Client::new();
    let links = fetch(&client, &start).await?;

    let began = Instant::now();
    for link in &links {
        let found = fetch(&client, link).await?;
        println!("{link} has {} links", found.len());
    }
    println!("{} pages in {:.2?}", links.len(), began.elapsed());
    Ok(())
}

/// Downloads a page, and returns the URLs that it links to.
async fn fetch(client: &Client, url: &Url) -> reqwest::Result<Vec<Url>> {
    let response = client.get(url.clone()).send().await?;
    let html = response.error_for_status()?.text().await?;
    let links = html.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next());
    Ok(links.filter_map(|link| url.join(link).ok()).collect())
}
