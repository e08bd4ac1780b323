//! Sends 300 concurrent requests for three products to an empty cache, and counts the queries that
//! reach the database. Then it changes a price while that price is being loaded.
//!
//! `cargo run -p single-flight --example stampede`

use std::collections::HashMap;
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use single_flight::SingleFlight;
use tokio::task::JoinSet;

/// `io::Error` is not `Clone`, so the callers share it through an `Arc`.
type Price = Result<u32, Arc<io::Error>>;

#[derive(Default)]
struct Shop {
    database: Mutex<HashMap<String, u32>>,
    queries: AtomicUsize,
    /// `None` marks a price that is being loaded.
    cache: Mutex<HashMap<String, Option<u32>>>,
    loads: SingleFlight<String, Price>,
}

impl Shop {
    async fn price(&self, product: &str) -> Price {
        let cached = self.cache.lock().unwrap().get(product).copied().flatten();
        match cached {
            Some(price) => Ok(price),
            None => self.loads.run(product.to_owned(), || self.load(product)).await,
        }
    }

    async fn load(&self, product: &str) -> Price {
        // Look again, because another load may have finished since the miss. If not, leave a marker.
        let cached = *self.cache.lock().unwrap().entry(product.to_owned()).or_insert(None);
        if let Some(price) = cached {
            return Ok(price);
        }

        let result = self.query_database(product).await;

        // If `set_price` has removed the marker, the result may be out of date.
        let mut cache = self.cache.lock().unwrap();
        let marker = cache.remove(product);
        let price = result.map_err(Arc::new)?;
        if marker.is_some() {
            cache.insert(product.to_owned(), Some(price));
        }
        Ok(price)
    }

    fn set_price(&self, product: &str, price: u32) {
        self.database.lock().unwrap().insert(product.to_owned(), price);
        self.cache.lock().unwrap().remove(product);
        self.loads.forget(product);
    }

    async fn query_database(&self, product: &str) -> io::Result<u32> {
        self.queries.fetch_add(1, Relaxed);
        let price = self.database.lock().unwrap().get(product).copied();
        tokio::time::sleep(Duration::from_millis(100)).await;
        price.ok_or(io::ErrorKind::NotFound.into())
    }
}

#[tokio::main]
async fn main() -> Result<(), Arc<io::Error>> {
    let shop = Arc::new(Shop::default());
    for product in ["tea", "coffee", "cake", "soup"] {
        shop.set_price(product, 3);
    }

    let mut requests = JoinSet::new();
    for product in ["tea", "coffee", "cake"].repeat(100) {
        let shop = Arc::clone(&shop);
        requests.spawn(async move { shop.price(product).await });
    }
    for price in requests.join_all().await {
        price?;
    }
    let queries = shop.queries.load(Relaxed);
    println!("300 requests caused {queries} queries");
    assert_eq!(queries, 3);

    // `join!` starts the load first, so the write happens while the response is on its way.
    let (before, ()) = tokio::join!(shop.price("soup"), async { shop.set_price("soup", 4) });
    let after = shop.price("soup").await?;
    println!("soup cost {} before the write, and {after} after it", before?);
    assert_eq!(after, 4);
    Ok(())
}
