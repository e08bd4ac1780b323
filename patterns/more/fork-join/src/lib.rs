//! A bridge from tokio to rayon, for computations that use all cores.
//!
//! A [`CpuPool`] runs each job on rayon's threads, within its [`Limits`]. The caller awaits the
//! result, so other tasks keep running.
//!
//! ```
//! use fork_join::{CpuPool, Limits};
//! use rayon::prelude::*;
//!
//! #[tokio::main]
//! async fn main() {
//!     let pool = CpuPool::new(Limits::default()).unwrap();
//!     let sum = pool.run(|| (1..=1000).into_par_iter().sum::<u32>()).await;
//!     assert_eq!(sum, 500_500);
//! }
//! ```
//!
//! The recipe's page, `patterns/more/fork-join/README.md`, explains how it works and lists its
//! guarantees and the common mistakes.

mod cpu_pool;

pub use cpu_pool::{CpuPool, Limits};

/// Runs the code on the recipe's page as doctests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
