//! Records orders as events and computes three views from them. Two views follow the log while it
//! is being written. The third is added afterwards, and catches up from the first event.
//!
//! Run it with `cargo run -p event-log --example orders`.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::thread;
use std::time::Duration;

use event_log::{Event, EventLog};

const ORDERS: usize = 200;
const STEPS: [&str; 3] = ["placed", "paid", "shipped"];

fn main() -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let log = EventLog::open(folder.path().join("orders.db"))?;

    thread::scope(|scope| {
        scope.spawn(|| println!("revenue by customer: {:?}", revenue_by_customer(&log)));
        scope.spawn(|| println!("orders left to ship: {}", unshipped_orders(&log).len()));
        write_orders(&log)
    })?;

    println!("orders by product: {:?}", orders_by_product(&log));
    Ok(())
}

/// Writes one stream per order, with one event per step. The details of each order are made up.
fn write_orders(log: &EventLog) -> Result<(), Box<dyn Error>> {
    for order in 0..ORDERS {
        let stream = format!("order {order}");
        let customer = ["Anna", "Bert", "Cleo"][order % 3];
        let product = if order % 5 == 0 { "pears" } else { "apples" };
        let price = 1 + order % 9;

        // An append names the number of events that it expects the stream to have.
        for (version, step) in (0..).zip(STEPS) {
            let body = format!("{step} {customer} {product} {price}");
            log.append(&stream, version, &[&body])?;
        }
    }
    Ok(())
}

fn revenue_by_customer(log: &EventLog) -> BTreeMap<String, u32> {
    let mut revenue = BTreeMap::new();
    follow(log, |event| {
        if let ["paid", customer, _, price] = words(event)[..] {
            let price: u32 = price.parse().expect("a price is a number");
            *revenue.entry(customer.to_owned()).or_default() += price;
        }
    });
    revenue
}

fn unshipped_orders(log: &EventLog) -> BTreeSet<String> {
    let mut orders = BTreeSet::new();
    follow(log, |event| {
        let step = words(event)[0];
        if step == "paid" {
            orders.insert(event.stream.clone());
        } else if step == "shipped" {
            orders.remove(&event.stream);
        }
    });
    orders
}

fn orders_by_product(log: &EventLog) -> BTreeMap<String, u32> {
    let mut counts = BTreeMap::new();
    follow(log, |event| {
        if let ["placed", _, product, _] = words(event)[..] {
            *counts.entry(product.to_owned()).or_default() += 1;
        }
    });
    counts
}

/// Passes every event to `apply`, in order. A real view would keep following the log forever.
fn follow(log: &EventLog, mut apply: impl FnMut(&Event)) {
    let mut position = 0;
    let mut applied = 0;
    while applied < ORDERS * STEPS.len() {
        let events = log.read_after(position, Duration::from_mins(1)).expect("the log is readable");
        assert!(!events.is_empty(), "the writer has stopped early");

        for event in events {
            apply(&event);
            position = event.position;
            applied += 1;
        }
    }
}

/// Splits an event such as `placed Anna apples 3` into step, customer, product and price.
fn words(event: &Event) -> Vec<&str> {
    event.body.split(' ').collect()
}
