use std::sync::atomic::{AtomicU32, Ordering};

use exercises::{Judge, Signal, note, role, together};

use super::stale_cache::Cache;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "A customer asks for the price, while the owner changes it from 10 to 15. Afterwards, \
         `main` asks.",
        || ask_during_change(false),
    );
    judge.check(
        "As the owner changes the price from 10 to 15 and then asks for it, a customer asks \
         too. Afterwards, `main` asks.",
        || ask_during_change(true),
    );
    judge.check(
        "A customer's query is slow, and ends only after `invalidate` has returned.",
        || {
            let cache = Cache::default();
            let invalidated = Signal::default();
            let slow_query = || {
                invalidated.wait("for the slow query");
                10
            };
            together([
                role("customer", || _ = cache.get(slow_query)),
                role("owner", || {
                    cache.invalidate();
                    invalidated.set();
                }),
            ]);
        },
    );
}

fn ask_during_change(owner_asks: bool) {
    let cache = Cache::default();
    let database = AtomicU32::new(10);
    let query = || {
        let price = database.load(Ordering::SeqCst);
        note!("the query returns {price}");
        price
    };
    together([
        role("customer", || _ = cache.get(query)),
        role("owner", || {
            database.store(15, Ordering::SeqCst);
            note!("sets the price in the database to 15");
            cache.invalidate();
            if owner_asks {
                cache.get(query);
            }
        }),
    ]);
    let price = cache.get(query);
    assert!(price == 15, "the price is 15, but the cache returns {price}");
    cache.get(|| panic!("the price has not changed, but it is queried again"));
}
