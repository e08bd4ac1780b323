#![doc = include_str!("../README.md")]

#[expect(clippy::disallowed_methods, reason = "health checks run on a timer")]
pub mod balancer;

pub use balancer::{LoadBalancer, NoServer, ServerGuard};
