//! A client-side load balancer, which spreads calls over the healthy servers.
//!
//! A [`LoadBalancer`] picks two servers at random and takes the one with fewer calls in flight. A
//! call counts until its [`ServerGuard`] is dropped.
//!
//! ```
//! use load_balancer::LoadBalancer;
//! use std::time::Duration;
//!
//! #[tokio::main]
//! async fn main() {
//!     let servers = ["10.0.0.1:80", "10.0.0.2:80"];
//!     let is_healthy = async |_server| true;
//!     let balancer = LoadBalancer::new(servers, Duration::from_secs(1), is_healthy);
//!
//!     let server = balancer.pick().unwrap();
//!     assert!(servers.contains(&*server));
//! }
//! ```
//!
//! The recipe's page, `patterns/more/load-balancer/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

#[expect(clippy::disallowed_methods, reason = "health checks run on a timer")]
pub mod balancer;

#[doc(inline)]
pub use balancer::{LoadBalancer, NoServer, ServerGuard};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
