#![doc = include_str!("../README.md")]
// On docs.rs, this labels every item with the features that it needs.
#![cfg_attr(docsrs, feature(doc_cfg))]
#![allow(clippy::duplicate_mod, reason = "some recipes share a source file")]
#![allow(
    clippy::module_inception,
    reason = "a recipe with one variant names that file after itself"
)]

// The folders next to `src` contain symbolic links to the recipes, which `cargo package` replaces
// with copies. They mirror the workspace, so that one recipe can reach the files of another.
//
// rustdoc joins each summary below with the recipe's own module documentation. The empty `///` line
// keeps the summary a paragraph of its own.

/// State that handles one message at a time, behind cloneable handles. Feature: `actor`.
///
#[cfg(feature = "actor")]
#[path = "../patterns/actor/src/lib.rs"]
pub mod actor;

/// Groups items into batches by count, size or age. Feature: `batcher`.
///
#[cfg(feature = "batcher")]
#[path = "../patterns/batcher/src/lib.rs"]
pub mod batcher;

/// Sends every message to every subscriber, without waiting for slow ones. Feature: `broadcast-hub`.
///
#[cfg(feature = "broadcast-hub")]
#[path = "../patterns/broadcast-hub/src/lib.rs"]
pub mod broadcast_hub;

/// Leader election with the Bully algorithm: the highest running node leads. Feature: `bully`.
///
#[cfg(feature = "bully")]
#[path = "../election/bully/src/lib.rs"]
pub mod bully;

/// A zero-copy queue that passes frames of bytes from one thread to another. Feature: `byte-queue`.
///
#[cfg(feature = "byte-queue")]
#[path = "../patterns/byte-queue/src/lib.rs"]
pub mod byte_queue;

/// Stops calling a failing service and probes it until it has recovered. Feature: `circuit-breaker`.
///
#[cfg(feature = "circuit-breaker")]
#[path = "../patterns/circuit-breaker/src/lib.rs"]
pub mod circuit_breaker;

/// Propagates one deadline through a chain of calls, also between services. Feature: `deadline`.
///
#[cfg(feature = "deadline")]
#[path = "../patterns/deadline/src/lib.rs"]
pub mod deadline;

/// An append-only log for event sourcing, in SQLite or PostgreSQL. Feature: `event-log`.
///
#[cfg(feature = "event-log")]
#[path = "../patterns/event-log/src/lib.rs"]
pub mod event_log;

/// Heartbeat failure detectors: a fixed timeout, and phi accrual. Feature: `failure-detector`.
///
#[cfg(feature = "failure-detector")]
#[path = "../election/failure-detector/src/lib.rs"]
pub mod failure_detector;

/// Runs an async function on many items, at most N at a time, and collects the results. Feature: `fan-out`.
///
#[cfg(feature = "fan-out")]
#[path = "../patterns/fan-out/src/lib.rs"]
pub mod fan_out;

/// Runs CPU-bound work on all cores with rayon, without stalling the async runtime. Feature: `fork-join`.
///
#[cfg(feature = "fork-join")]
#[path = "../patterns/fork-join/src/lib.rs"]
pub mod fork_join;

/// A priority job queue with leases, retries and a dead-letter queue, in memory or in a database. Feature: `job-queue`.
///
#[cfg(feature = "job-queue")]
#[path = "../patterns/job-queue/src/lib.rs"]
pub mod job_queue;

/// A queue that runs the jobs of each key in order, and different keys concurrently. Feature: `keyed-queue`.
///
#[cfg(feature = "keyed-queue")]
#[path = "../patterns/keyed-queue/src/lib.rs"]
pub mod keyed_queue;

/// Leader election with a lease and a fencing token, stored in SQLite or PostgreSQL. Feature: `lease`.
///
#[cfg(feature = "lease")]
#[path = "../election/lease/src/lib.rs"]
pub mod lease;

/// Spreads calls over healthy servers, choosing the less busy of two at random. Feature: `load-balancer`.
///
#[cfg(feature = "load-balancer")]
#[path = "../patterns/load-balancer/src/lib.rs"]
pub mod load_balancer;

/// Counters, gauges and histograms that many threads can update, exported for Prometheus. Feature: `metrics`.
///
#[cfg(feature = "metrics")]
#[path = "../patterns/metrics/src/lib.rs"]
pub mod metrics;

/// Concurrent stages that keep the input order, use bounded memory and stop at the first error. Feature: `pipeline`.
///
#[cfg(feature = "pipeline")]
#[path = "../patterns/pipeline/src/lib.rs"]
pub mod pipeline;

/// An async pool of connections or other resources that are expensive to create. Feature: `pool`.
///
#[cfg(feature = "pool")]
#[path = "../patterns/pool/src/lib.rs"]
pub mod pool;

/// Delivers messages to subscribers by topic, within a process or through Redis. Feature: `pub-sub`.
///
#[cfg(feature = "pub-sub")]
#[path = "../patterns/pub-sub/src/lib.rs"]
pub mod pub_sub;

/// The Raft consensus algorithm, short enough to read next to the paper. Feature: `raft`.
///
#[cfg(feature = "raft")]
#[path = "../consensus/raft/src/lib.rs"]
pub mod raft;

/// A fair token bucket that limits calls or bytes per second, overall or per key. Feature: `rate-limiter`.
///
#[cfg(feature = "rate-limiter")]
#[path = "../patterns/rate-limiter/src/lib.rs"]
pub mod rate_limiter;

/// Primary-replica log replication, synchronous or asynchronous, with failover. Feature: `replication`.
///
#[cfg(feature = "replication")]
#[path = "../consensus/replication/src/lib.rs"]
pub mod replication;

/// Multiplexes concurrent requests over one connection, with replies in any order. Feature: `request-reply`.
///
#[cfg(feature = "request-reply")]
#[path = "../patterns/request-reply/src/lib.rs"]
pub mod request_reply;

/// Retries failed calls with exponential backoff, jitter and a shared retry budget. Feature: `retry`.
///
#[cfg(feature = "retry")]
#[path = "../patterns/retry/src/lib.rs"]
pub mod retry;

/// Leader election in a ring of nodes (Chang and Roberts) that survives crashes. Feature: `ring`.
///
#[cfg(feature = "ring")]
#[path = "../election/ring/src/lib.rs"]
pub mod ring;

/// A fair readers-writer lock: many readers or one writer, without starvation. Feature: `rw-lock`.
///
#[cfg(feature = "rw-lock")]
#[path = "../patterns/rw-lock/src/lib.rs"]
pub mod rw_lock;

/// Runs jobs at intervals or on a cron schedule, and stops them together. Feature: `scheduler`.
///
#[cfg(feature = "scheduler")]
#[path = "../patterns/scheduler/src/lib.rs"]
pub mod scheduler;

/// A fair semaphore that limits how many tasks or threads run at once. Feature: `semaphore`.
///
#[cfg(feature = "semaphore")]
#[path = "../patterns/semaphore/src/lib.rs"]
pub mod semaphore;

/// Graceful shutdown: stop accepting work, finish what is running, and exit within a timeout. Feature: `shutdown`.
///
#[cfg(feature = "shutdown")]
#[path = "../patterns/shutdown/src/lib.rs"]
pub mod shutdown;

/// Lets concurrent callers with the same key share one execution. Feature: `single-flight`.
///
#[cfg(feature = "single-flight")]
#[path = "../patterns/single-flight/src/lib.rs"]
pub mod single_flight;

/// Restarts tasks that fail, with backoff, and gives up when they fail too often. Feature: `supervisor`.
///
#[cfg(feature = "supervisor")]
#[path = "../patterns/supervisor/src/lib.rs"]
pub mod supervisor;

/// Two-phase commit with presumed abort: a transaction commits on every participant or on none. Feature: `two-phase-commit`.
///
#[cfg(feature = "two-phase-commit")]
#[path = "../consensus/two-phase-commit/src/lib.rs"]
pub mod two_phase_commit;

/// A write-ahead log with group commit, checksums and crash recovery. Feature: `wal`.
///
#[cfg(feature = "wal")]
#[path = "../consensus/wal/src/lib.rs"]
pub mod wal;

/// A thread pool with a bounded job queue. Feature: `worker-pool`.
///
#[cfg(feature = "worker-pool")]
#[path = "../patterns/worker-pool/src/lib.rs"]
pub mod worker_pool;
