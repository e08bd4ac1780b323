//! Sends 300 concurrent requests for three products to an empty cache, first without single-flight
//! and then with it, and counts the queries that reach the database.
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
    cache: Mutex<HashMap<String, u32>>,
    loads: SingleFlight<Price>,
    queries: AtomicUsize,
}

impl Shop {
    async fn price(&self, product: &str) -> Price {
        if let Some(price) = self.cached(product) {
            return Ok(price);
        }
        // The work looks in the cache again, because a load may have finished since the miss above.
        self.loads.run(product, || self.cached_or_load(product)).await
    }

    async fn cached_or_load(&self, product: &str) -> Price {
        if let Some(price) = self.cached(product) {
            return Ok(price);
        }
        let price = self.query_database(product).await.map_err(Arc::new)?;
        self.cache.lock().unwrap().insert(product.to_owned(), price);
        Ok(price)
    }

    fn cached(&self, product: &str) -> Option<u32> {
        self.cache.lock().unwrap().get(product).copied()
    }

    async fn query_database(&self, product: &str) -> io::Result<u32> {
        self.queries.fetch_add(1, Relaxed);
        #[expect(clippy::disallowed_methods, reason = "simulates a slow query")]
        tokio::time::sleep(Duration::from_millis(100)).await;
        match product {
            "tea" => Ok(3),
            "coffee" => Ok(4),
            "cake" => Ok(5),
            _ => Err(io::ErrorKind::NotFound.into()),
        }
    }
}

#[tokio::main]
async fn main() {
    let queries =
        count_queries(|shop, product| async move { shop.cached_or_load(product).await }).await;
    println!("cache alone:        {queries:3} queries");

    let queries = count_queries(|shop, product| async move { shop.price(product).await }).await;
    println!("with single-flight: {queries:3} queries");
    assert_eq!(queries, 3);
}

/// Sends all requests at once to a new shop, and returns the number of database queries.
async fn count_queries<F>(handle_request: impl Fn(Arc<Shop>, &'static str) -> F) -> usize
where
    F: Future<Output = Price> + Send + 'static,
{
    let shop = Arc::new(Shop::default());
    let mut requests = JoinSet::new();
    for product in ["tea", "coffee", "cake"].repeat(100) {
        requests.spawn(handle_request(Arc::clone(&shop), product));
    }
    for price in requests.join_all().await {
        price.expect("all three products exist");
    }
    shop.queries.load(Relaxed)
}
