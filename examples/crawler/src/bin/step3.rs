//! Step 3: follows links until there are no new ones.

use std::collections::HashSet;

use anyhow::{Context, Result};
use fan_out::FanOut;
use reqwest::{Client, Url};

#[tokio::main]
async fn main() -> Result<()> {
    let start: Url = std::env::args().nth(1).context("give the URL of a site")?.parse()?;
    let client = Client::new();
    let mut seen = HashSet::from([start.clone()]);
    let mut fetched = 0;

    let pages = FanOut::new([start.clone()], 8, async |url| fetch(&client, &url).await);
    let crawl = pages.for_each(|result, queue| {
        let links = match result {
            Ok(links) => links,
            Err(error) => {
                println!("{error}");
                return;
            }
        };
        fetched += 1;
        for link in links {
            if link.origin() == start.origin() && !seen.contains(&link) {
                seen.insert(link.clone());
                queue.push_back(link);
            }
        }
    });
    crawl.await;

    println!("{fetched} fetched, {} failed", seen.len() - fetched);
    Ok(())
}

/// Downloads a page, and returns the URLs that it links to.
async fn fetch(client: &Client, url: &Url) -> reqwest::Result<Vec<Url>> {
    let response = client.get(url.clone()).send().await?;
    let html = response.error_for_status()?.text().await?;
    let links = html.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next());
    Ok(links.filter_map(|link| url.join(link).ok()).collect())
}
