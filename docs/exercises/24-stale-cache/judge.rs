//! Judges the exercise `stale-cache`: after an invalidation the cache must return the new price and
//! keep it, and `invalidate` must not wait for a slow query.
//!
//! The runner compiles this file with the reader's `stale_cache.rs`. Each scenario runs under many
//! thread schedules, and fails if one of them panics or deadlocks.

use std::sync::atomic::{AtomicU32, Ordering};

use exercises::{Judge, Signal, note, role, together};

use super::stale_cache::Cache;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "A customer asks for the price, while the owner changes it from 10 to 15. Afterwards, \
         `main` asks.",
        || ask_during_change(Owner::OnlyChanges),
    );

    judge.check(
        "As the owner changes the price from 10 to 15 and then asks for it, a customer asks \
         too. Afterwards, `main` asks.",
        || ask_during_change(Owner::ChangesAndAsks),
    );

    judge.check(
        "A customer's query is slow, and ends only after `invalidate` has returned twice.",
        || {
            let cache = Cache::default();
            let started = Signal::default();
            let invalidated = Signal::default();
            let slow_query = || {
                started.set();
                invalidated.wait("for the slow query");
                10
            };
            together([
                role("customer", || _ = cache.get(slow_query)),
                role("owner", || {
                    started.wait("for the query to start");
                    cache.invalidate();
                    cache.invalidate();
                    invalidated.set();
                }),
            ]);
            assert!(cache.get(|| 15) == 15, "the cache keeps the result of the slow query");
        },
    );
}

/// What the owner does with the price.
enum Owner {
    OnlyChanges,
    ChangesAndAsks,
}

/// Lets a customer ask while the price changes. Afterwards, the cache must return the new price,
/// and then return it again without a query.
fn ask_during_change(owner: Owner) {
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
            if matches!(owner, Owner::ChangesAndAsks) {
                let price = cache.get(query);
                assert!(price == 15, "the cache returns {price} after the invalidation");
            }
        }),
    ]);

    let price = cache.get(query);
    assert!(price == 15, "the price is 15, but the cache returns {price}");
    cache.get(|| panic!("the price has not changed, but it is queried again"));
}
