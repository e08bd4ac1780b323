//! Tests the page's advice on caches, with a write that happens while a load is in progress.

#![expect(clippy::disallowed_methods, reason = "the tests sleep on a paused clock")]

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use single_flight::SingleFlight;
use tokio::time::{sleep, timeout};

const QUERY_TIME: Duration = Duration::from_millis(100);

#[derive(Default)]
struct Shop {
    database: Mutex<u32>,
    /// `None` marks a price that is being loaded.
    cache: Mutex<HashMap<&'static str, Option<u32>>>,
    loads: SingleFlight<&'static str, u32>,
    /// Turns on the mistake.
    ignores_the_marker: bool,
}

impl Shop {
    async fn price(&self, product: &'static str) -> u32 {
        let cached = self.cache.lock().get(product).copied().flatten();
        match cached {
            Some(price) => price,
            None => self.loads.run(product, || self.load(product)).await,
        }
    }

    async fn load(&self, product: &'static str) -> u32 {
        let cached = *self.cache.lock().entry(product).or_insert(None);
        if let Some(price) = cached {
            return price;
        }

        let price = *self.database.lock();
        sleep(QUERY_TIME).await;

        let mut cache = self.cache.lock();
        if cache.contains_key(product) || self.ignores_the_marker {
            cache.insert(product, Some(price));
        }
        price
    }

    fn set_price(&self, product: &str, price: u32) {
        *self.database.lock() = price;
        self.cache.lock().remove(product);
        self.loads.forget(product);
    }

    /// Changes the price from 3 to 4 halfway through a load, and returns what is read afterwards.
    async fn write_during_a_load(&self) -> u32 {
        self.set_price("tea", 3);
        let write_and_read = async {
            sleep(QUERY_TIME / 2).await;
            self.set_price("tea", 4);
            self.price("tea").await
        };
        let both = async { tokio::join!(self.price("tea"), write_and_read) };
        let (before, after) = timeout(Duration::from_mins(1), both).await.expect("a call hangs");
        assert_eq!(before, 3);
        after
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_during_a_load_is_seen_by_every_later_read() {
    let shop = Shop::default();

    assert_eq!(shop.write_during_a_load().await, 4);
    assert_eq!(shop.cache.lock()["tea"], Some(4));
}

/// A load stores its result although the cache entry was removed in the meantime.
///
/// `forget` starts a new execution, but that finds the old price in the cache, and so does every
/// later call. This test passes by showing the bug.
#[tokio::test(start_paused = true)]
async fn storing_unconditionally_caches_the_old_value_forever() {
    let shop = Shop { ignores_the_marker: true, ..Shop::default() };

    assert_eq!(shop.write_during_a_load().await, 3);
    assert_eq!(shop.cache.lock()["tea"], Some(3));
}
