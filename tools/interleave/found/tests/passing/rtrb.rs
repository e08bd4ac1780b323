//! A producer and a consumer on rtrb, a lock-free ring buffer.
//!
//! `cargo interleave test` runs these tests under many thread schedules, and has found none that
//! fails.

use std::thread;

use rtrb::RingBuffer;

#[test]
fn values_arrive_in_order() {
    let (mut producer, mut consumer) = RingBuffer::new(2);
    let producing = thread::spawn(move || {
        for value in 0..4 {
            while producer.is_full() {
                thread::yield_now();
            }
            producer.push(value).unwrap();
        }
    });

    for value in 0..4 {
        while consumer.is_empty() {
            thread::yield_now();
        }
        assert_eq!(consumer.pop(), Ok(value));
    }
    producing.join().unwrap();
}

#[test]
fn all_values_are_visible_once_the_producer_is_dropped() {
    let (mut producer, mut consumer) = RingBuffer::new(4);
    let producing = thread::spawn(move || {
        producer.push(1).unwrap();
        producer.push(2).unwrap();
    });

    while !consumer.is_abandoned() {
        thread::yield_now();
    }
    assert_eq!(consumer.pop(), Ok(1));
    assert_eq!(consumer.pop(), Ok(2));
    producing.join().unwrap();
}
