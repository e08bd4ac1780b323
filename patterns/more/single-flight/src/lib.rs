//! Single-flight, which lets concurrent callers that ask for the same key share one execution.
//!
//! The first caller of [`SingleFlight::run`] does the work, and the others get clones of its
//! result.
//!
//! ```
//! #[tokio::main]
//! async fn main() {
//!     let loads = single_flight::SingleFlight::new();
//!     let first = loads.run("user 7", || async {
//!         tokio::task::yield_now().await;
//!         "Anna"
//!     });
//!     let second = loads.run("user 7", || async { "never loaded" });
//!     assert_eq!(tokio::join!(first, second), ("Anna", "Anna"));
//! }
//! ```
//!
//! The recipe's page, `patterns/more/single-flight/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

mod single_flight;

pub use single_flight::SingleFlight;

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
