//! Runs the lock under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, locks and channels with the checker's, and
//! the variants are compiled from their source files so that the replacement applies to them.
//! Every variant must pass the same tests, so `guarantees.rs` is compiled once per variant.

#![expect(clippy::duplicate_mod, reason = "the same tests run against every variant")]
#![allow(unreachable_pub, reason = "the variants' public items are private here")]

extern crate interleave as parking_lot;
extern crate interleave as std;

#[path = "."]
mod channel {
    pub mod guarantees;
    #[path = "../../src/channel.rs"]
    pub mod variant;
}

#[path = "."]
mod lock {
    mod guarantees;
    #[path = "../../src/lock.rs"]
    pub mod variant;
}

#[path = "mistakes.rs"]
mod wrong_on_purpose;

/// The lock variant would admit both readers together.
#[test]
fn the_channel_variant_serves_readers_and_writers_in_order_of_arrival() {
    use channel::guarantees::{enqueue, spawn_reader, spawn_writer};

    interleave::holds(1, || {
        let lock = std::sync::Arc::new(channel::variant::RwLock::new(String::new()));
        let guard = lock.write();
        let earlier = enqueue(|| spawn_reader(&lock));
        let writer = enqueue(|| spawn_writer(&lock, 'a'));
        let later = enqueue(|| spawn_reader(&lock));
        drop(guard);

        assert_eq!(earlier.join().unwrap(), "");
        assert_eq!(later.join().unwrap(), "a");
        writer.join().unwrap();
    });
}
