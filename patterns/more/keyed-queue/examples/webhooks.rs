//! Delivers events to 20 customers, in order for each customer. One customer's endpoint is slow and
//! gets a flood of events, and the others do not have to wait for it.
//!
//! `cargo run -p keyed-queue --example webhooks`

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use keyed_queue::{KeyedQueue, Limits, PushError};
use tokio::task::JoinSet;

const WORKERS: usize = 4;
const CUSTOMERS: u32 = 20;
const SLOW_CUSTOMER: u32 = 0;

struct Delivery {
    customer: u32,
    event: u32,
    time: Instant,
}

#[tokio::main]
async fn main() {
    let start = Instant::now();
    let queue = KeyedQueue::new(Limits { total: 200, per_key: 10 });
    let mut workers = JoinSet::new();
    for _ in 0..WORKERS {
        workers.spawn(deliver_events(queue.clone()));
    }

    let rejected = push_events(&queue).await;
    queue.close();

    let deliveries = workers.join_all().await.into_iter().flatten().collect();
    print_by_customer(deliveries, start);
    println!("{rejected} events were rejected");
}

/// Pushes the events of all customers, and returns how many were rejected.
async fn push_events(queue: &KeyedQueue<u32, u32>) -> usize {
    let mut rejected = 0;
    // The flood comes first, so a plain queue would deliver all of it before anything else.
    for customer in 0..CUSTOMERS {
        let events = if customer == SLOW_CUSTOMER { 1000 } else { 5 };
        for event in 0..events {
            match queue.push(customer, event).await {
                Ok(()) => {}
                // A real service would answer "429 Too Many Requests".
                Err(PushError::KeyFull(_)) => rejected += 1,
                Err(PushError::Closed(_)) => unreachable!("the queue is closed only afterwards"),
            }
        }
    }
    rejected
}

/// Prints when each customer had all its events, and checks that they arrived in order.
fn print_by_customer(mut deliveries: Vec<Delivery>, start: Instant) {
    deliveries.sort_by_key(|delivery| delivery.time);
    let mut by_customer: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for delivery in &deliveries {
        by_customer.entry(delivery.customer).or_default().push(delivery);
    }

    for (customer, deliveries) in by_customer {
        let events: Vec<_> = deliveries.iter().map(|delivery| delivery.event).collect();
        let done = deliveries[deliveries.len() - 1].time - start;
        println!("customer {customer:2}: done after {:4} ms, events {events:?}", done.as_millis());
        assert!(events.is_sorted());
    }
}

/// Runs one worker. Dropping `job` at the end of each iteration releases the customer's next event.
async fn deliver_events(queue: KeyedQueue<u32, u32>) -> Vec<Delivery> {
    let mut deliveries = Vec::new();
    while let Some(job) = queue.next().await {
        let customer = *job.key();
        post(customer).await;
        deliveries.push(Delivery { customer, event: *job, time: Instant::now() });
    }
    deliveries
}

async fn post(customer: u32) {
    let milliseconds = if customer == SLOW_CUSTOMER { 100 } else { 2 };
    tokio::time::sleep(Duration::from_millis(milliseconds)).await;
}
