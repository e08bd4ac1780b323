//! Runs the pool under every thread schedule with up to two preemptions.
//!
//! The `extern crate` lines replace the real threads, channels and rayon with models, and the pool
//! is compiled from its source file so that the replacement applies to it.

#![allow(dead_code, unreachable_pub, reason = "the pool's public items are private here")]

extern crate interleave as std;
extern crate interleave_tokio as tokio;
extern crate self as rayon;

#[path = "../../src/cpu_pool.rs"]
mod cpu_pool;
mod guarantees;
mod rayon_model;

use rayon_model::{ThreadPool, ThreadPoolBuildError, ThreadPoolBuilder};
