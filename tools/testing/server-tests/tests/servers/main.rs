//! Tests of the recipes against real servers, with one module per recipe.
//!
//! `.ci/databases cargo test -p server-tests` starts the servers and runs the tests. Add a filter
//! such as `job_queue::` to test one recipe. A test whose server is missing prints SKIP and passes.
//!
//! Most of these tests wait for other processes, so they are in one binary, where they overlap.

// Helpers that several recipes use.
mod chaos;
mod redis_checker;
/// Code from the pages, which `build.rs` extracts.
#[allow(unused, unreachable_pub, clippy::pedantic, clippy::disallowed_methods)]
mod pages {
    include!(concat!(env!("OUT_DIR"), "/pages.rs"));
}

mod event_log {
    mod cancellation;
    mod chaos;
}
mod job_queue;
mod partitions;
mod pool;
mod pub_sub {
    mod cancellation;
    mod chaos;
}
mod queries;
mod rate_limiter {
    mod cancellation;
    mod chaos;
}
mod snippets;
mod two_phase_commit;
