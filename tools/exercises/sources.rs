//! Lists the exercises with their judges and solutions, so that clippy sees them. It also shows that
//! they compile against the real `std` and `tokio`.
#![allow(clippy::module_inception, reason = "a folder is named after its broken program")]
#![allow(dead_code, unreachable_pub, missing_debug_implementations, reason = "nothing here is run")]
#![allow(clippy::disallowed_methods, reason = "time is simulated, and the inputs are small")]
#![allow(clippy::needless_pass_by_value, clippy::unused_self, reason = "a solution may need them")]
#![allow(clippy::await_holding_lock, clippy::unused_async, reason = "these are bugs to fix")]

// The broken program of `api-client` is not `Send`.
use std::convert::identity as require_send;

/// Declares the files of one exercise. `cargo fmt` does not follow a macro, so format them with
/// `rustfmt docs/exercises/*/*.rs`.
macro_rules! exercise {
    ($folder:literal, $program:ident) => {
        #[path = $folder]
        mod $program {
            mod judge;
            mod solution;
            mod $program;
        }
    };
}

exercise!("../../docs/exercises/01-counter", counter);
exercise!("../../docs/exercises/02-seat-booking", seat_booking);
exercise!("../../docs/exercises/03-price-limit", price_limit);
exercise!("../../docs/exercises/04-lazy-config", lazy_config);
exercise!("../../docs/exercises/05-bank-transfer", bank_transfer);
exercise!("../../docs/exercises/06-slow-payment", slow_payment);
exercise!("../../docs/exercises/07-user-ids", user_ids);
exercise!("../../docs/exercises/08-idle-worker", idle_worker);
exercise!("../../docs/exercises/09-bakery", bakery);
exercise!("../../docs/exercises/10-two-customers", two_customers);
exercise!("../../docs/exercises/11-start-gate", start_gate);
exercise!("../../docs/exercises/12-one-slot-queue", one_slot_queue);
exercise!("../../docs/exercises/13-barrier", barrier);
exercise!("../../docs/exercises/14-word-count", word_count);
exercise!("../../docs/exercises/15-worker-shutdown", worker_shutdown);
exercise!("../../docs/exercises/16-thumbnails", thumbnails);
exercise!("../../docs/exercises/17-retry-queue", retry_queue);
exercise!("../../docs/exercises/18-log-writer", log_writer);
exercise!("../../docs/exercises/19-last-batch", last_batch);
exercise!("../../docs/exercises/20-slow-subscriber", slow_subscriber);
exercise!("../../docs/exercises/21-connection-limit", connection_limit);
exercise!("../../docs/exercises/22-rate-limit", rate_limit);
exercise!("../../docs/exercises/23-circuit-breaker", circuit_breaker);
exercise!("../../docs/exercises/24-stale-cache", stale_cache);
exercise!("../../docs/exercises/25-shared-download", shared_download);
exercise!("../../docs/exercises/26-double-charge", double_charge);
exercise!("../../docs/exercises/27-trip-booking", trip_booking);
exercise!("../../docs/exercises/28-replica-updates", replica_updates);
exercise!("../../docs/exercises/29-expired-lease", expired_lease);
exercise!("../../docs/exercises/30-raft-vote", raft_vote);
exercise!("../../docs/exercises/31-raft-commit", raft_commit);
exercise!("../../docs/exercises/32-async-downloads", async_downloads);
exercise!("../../docs/exercises/33-job-timeout", job_timeout);
exercise!("../../docs/exercises/34-backup", backup);
exercise!("../../docs/exercises/35-login", login);
exercise!("../../docs/exercises/36-cut-messages", cut_messages);
exercise!("../../docs/exercises/37-chat", chat);
exercise!("../../docs/exercises/38-mailer", mailer);
exercise!("../../docs/exercises/39-api-client", api_client);
exercise!("../../docs/exercises/40-price-lookup", price_lookup);
exercise!("../../docs/exercises/41-busy-server", busy_server);
