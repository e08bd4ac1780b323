#![doc = include_str!("../README.md")]
// On docs.rs, this labels every item with the features that it needs.
#![cfg_attr(docsrs, feature(doc_cfg))]

#[cfg(feature = "actor")]
#[doc(inline)]
pub use actor;

#[cfg(feature = "batcher")]
#[doc(inline)]
pub use batcher;

#[cfg(feature = "broadcast-hub")]
#[doc(inline)]
pub use broadcast_hub;

#[cfg(feature = "bully")]
#[doc(inline)]
pub use bully;

#[cfg(feature = "byte-queue")]
#[doc(inline)]
pub use byte_queue;

#[cfg(feature = "circuit-breaker")]
#[doc(inline)]
pub use circuit_breaker;

#[cfg(feature = "deadline")]
#[doc(inline)]
pub use deadline;

#[cfg(feature = "event-log")]
#[doc(inline)]
pub use event_log;

#[cfg(feature = "failure-detector")]
#[doc(inline)]
pub use failure_detector;

#[cfg(feature = "fan-out")]
#[doc(inline)]
pub use fan_out;

#[cfg(feature = "fork-join")]
#[doc(inline)]
pub use fork_join;

#[cfg(feature = "job-queue")]
#[doc(inline)]
pub use job_queue;

#[cfg(feature = "keyed-queue")]
#[doc(inline)]
pub use keyed_queue;

#[cfg(feature = "lease")]
#[doc(inline)]
pub use lease;

#[cfg(feature = "load-balancer")]
#[doc(inline)]
pub use load_balancer;

#[cfg(feature = "metrics")]
#[doc(inline)]
pub use metrics;

#[cfg(feature = "pipeline")]
#[doc(inline)]
pub use pipeline;

#[cfg(feature = "pool")]
#[doc(inline)]
pub use pool;

#[cfg(feature = "pub-sub")]
#[doc(inline)]
pub use pub_sub;

#[cfg(feature = "raft")]
#[doc(inline)]
pub use raft;

#[cfg(feature = "rate-limiter")]
#[doc(inline)]
pub use rate_limiter;

#[cfg(feature = "replication")]
#[doc(inline)]
pub use replication;

#[cfg(feature = "request-reply")]
#[doc(inline)]
pub use request_reply;

#[cfg(feature = "retry")]
#[doc(inline)]
pub use retry;

#[cfg(feature = "ring")]
#[doc(inline)]
pub use ring;

#[cfg(feature = "rw-lock")]
#[doc(inline)]
pub use rw_lock;

#[cfg(feature = "scheduler")]
#[doc(inline)]
pub use scheduler;

#[cfg(feature = "semaphore")]
#[doc(inline)]
pub use semaphore;

#[cfg(feature = "shutdown")]
#[doc(inline)]
pub use shutdown;

#[cfg(feature = "single-flight")]
#[doc(inline)]
pub use single_flight;

#[cfg(feature = "supervisor")]
#[doc(inline)]
pub use supervisor;

#[cfg(feature = "two-phase-commit")]
#[doc(inline)]
pub use two_phase_commit;

#[cfg(feature = "wal")]
#[doc(inline)]
pub use wal;

#[cfg(feature = "worker-pool")]
#[doc(inline)]
pub use worker_pool;
