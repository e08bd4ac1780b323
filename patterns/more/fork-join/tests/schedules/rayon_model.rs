//! A model of the part of rayon that `CpuPool` uses. `main.rs` substitutes it for the real crate,
//! whose threads the schedule checker cannot control.
//!
//! The builder ignores its settings, and every job gets a thread of its own. The checker therefore
//! tries jobs in any order, and only the pool's semaphore limits how many run at once.

#![expect(clippy::unused_self, clippy::unnecessary_wraps, reason = "the signatures are rayon's")]

use std::any::Any;
use std::thread;

pub type ThreadPoolBuildError = std::convert::Infallible;

pub struct ThreadPoolBuilder;

impl ThreadPoolBuilder {
    pub fn new() -> Self {
        Self
    }

    pub fn num_threads(self, _: usize) -> Self {
        self
    }

    pub fn thread_name(self, _: fn(usize) -> String) -> Self {
        self
    }

    pub fn panic_handler(self, _: fn(Box<dyn Any + Send>)) -> Self {
        self
    }

    pub fn build(self) -> Result<ThreadPool, ThreadPoolBuildError> {
        Ok(ThreadPool)
    }
}

#[derive(Debug)]
pub struct ThreadPool;

impl ThreadPool {
    pub fn spawn(&self, job: impl FnOnce() + Send + 'static) {
        thread::spawn(job);
    }
}
