//! A registry of metrics that many threads update, in the text format of Prometheus.
//!
//! [`Metrics`] returns a [`Counter`], a [`Gauge`] or a [`Histogram`] for a name and its labels.
//!
//! ```
//! let metrics = metrics::Metrics::default();
//! let requests = metrics.counter("requests_total", &[("status", "200")]);
//! std::thread::scope(|scope| {
//!     scope.spawn(|| requests.add(1));
//!     scope.spawn(|| requests.add(1));
//! });
//! assert!(metrics.text().contains(r#"requests_total{status="200"} 2"#));
//! ```
//!
//! There are two variants. [`lock`] is the default. [`fast`] splits each counter into shards, for
//! counters that many cores update constantly.
//!
//! The recipe's page, `patterns/more/metrics/README.md`, explains how they work and lists their
//! guarantees and the common mistakes.

pub mod fast;
pub mod lock;
mod series;

#[doc(inline)]
pub use lock::{Counter, Gauge, Histogram, Metrics};
pub use series::SECONDS;

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
