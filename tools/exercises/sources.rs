//! Lists the exercises with their judges and solutions, so that editors, rustfmt and clippy see them.
//! It also shows that they compile against the real `std` and `tokio`.
#![allow(dead_code, unreachable_pub, missing_debug_implementations, reason = "nothing here is run")]
#![allow(clippy::disallowed_methods, reason = "time is simulated, and the inputs are small")]
#![allow(clippy::needless_pass_by_value, clippy::unused_self, reason = "a solution may need them")]
#![allow(clippy::await_holding_lock, clippy::unused_async, reason = "these are bugs to fix")]

#[path = "../../docs/exercises/01-counter"]
mod exercise_01 {
    mod counter;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/02-seat-booking"]
mod exercise_02 {
    mod judge;
    mod seat_booking;
    mod solution;
}

#[path = "../../docs/exercises/03-price-limit"]
mod exercise_03 {
    mod judge;
    mod price_limit;
    mod solution;
}

#[path = "../../docs/exercises/04-lazy-config"]
mod exercise_04 {
    mod judge;
    mod lazy_config;
    mod solution;
}

#[path = "../../docs/exercises/05-bank-transfer"]
mod exercise_05 {
    mod bank_transfer;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/06-slow-payment"]
mod exercise_06 {
    mod judge;
    mod slow_payment;
    mod solution;
}

#[path = "../../docs/exercises/07-user-ids"]
mod exercise_07 {
    mod judge;
    mod solution;
    mod user_ids;
}

#[path = "../../docs/exercises/08-idle-worker"]
mod exercise_08 {
    mod idle_worker;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/09-bakery"]
mod exercise_09 {
    mod bakery;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/10-two-customers"]
mod exercise_10 {
    mod judge;
    mod solution;
    mod two_customers;
}

#[path = "../../docs/exercises/11-start-gate"]
mod exercise_11 {
    mod judge;
    mod solution;
    mod start_gate;
}

#[path = "../../docs/exercises/12-one-slot-queue"]
mod exercise_12 {
    mod judge;
    mod one_slot_queue;
    mod solution;
}

#[path = "../../docs/exercises/13-barrier"]
mod exercise_13 {
    mod barrier;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/14-word-count"]
mod exercise_14 {
    mod judge;
    mod solution;
    mod word_count;
}

#[path = "../../docs/exercises/15-worker-shutdown"]
mod exercise_15 {
    mod judge;
    mod solution;
    mod worker_shutdown;
}

#[path = "../../docs/exercises/16-thumbnails"]
mod exercise_16 {
    mod judge;
    mod solution;
    mod thumbnails;
}

#[path = "../../docs/exercises/17-retry-queue"]
mod exercise_17 {
    mod judge;
    mod retry_queue;
    mod solution;
}

#[path = "../../docs/exercises/18-log-writer"]
mod exercise_18 {
    mod judge;
    mod log_writer;
    mod solution;
}

#[path = "../../docs/exercises/19-last-batch"]
mod exercise_19 {
    mod judge;
    mod last_batch;
    mod solution;
}

#[path = "../../docs/exercises/20-slow-subscriber"]
mod exercise_20 {
    mod judge;
    mod slow_subscriber;
    mod solution;
}

#[path = "../../docs/exercises/21-connection-limit"]
mod exercise_21 {
    mod connection_limit;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/22-rate-limit"]
mod exercise_22 {
    mod judge;
    mod rate_limit;
    mod solution;
}

#[path = "../../docs/exercises/23-circuit-breaker"]
mod exercise_23 {
    mod circuit_breaker;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/24-stale-cache"]
mod exercise_24 {
    mod judge;
    mod solution;
    mod stale_cache;
}

#[path = "../../docs/exercises/25-shared-download"]
mod exercise_25 {
    mod judge;
    mod shared_download;
    mod solution;
}

#[path = "../../docs/exercises/26-async-downloads"]
mod exercise_26 {
    mod async_downloads;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/27-job-timeout"]
mod exercise_27 {
    mod job_timeout;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/28-double-charge"]
mod exercise_28 {
    mod double_charge;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/29-trip-booking"]
mod exercise_29 {
    mod judge;
    mod solution;
    mod trip_booking;
}

#[path = "../../docs/exercises/30-replica-updates"]
mod exercise_30 {
    mod judge;
    mod replica_updates;
    mod solution;
}

#[path = "../../docs/exercises/31-expired-lease"]
mod exercise_31 {
    mod expired_lease;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/32-raft-vote"]
mod exercise_32 {
    mod judge;
    mod raft_vote;
    mod solution;
}

#[path = "../../docs/exercises/33-raft-commit"]
mod exercise_33 {
    mod judge;
    mod raft_commit;
    mod solution;
}

#[path = "../../docs/exercises/34-backup"]
mod exercise_34 {
    mod backup;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/35-login"]
mod exercise_35 {
    mod judge;
    mod login;
    mod solution;
}

#[path = "../../docs/exercises/36-cut-messages"]
mod exercise_36 {
    mod cut_messages;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/37-chat"]
mod exercise_37 {
    mod chat;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/38-mailer"]
mod exercise_38 {
    mod judge;
    mod mailer;
    mod solution;
}

#[path = "../../docs/exercises/39-api-client"]
mod exercise_39 {
    mod api_client;
    mod judge;
    mod solution;
}

#[path = "../../docs/exercises/40-price-lookup"]
mod exercise_40 {
    mod judge;
    mod price_lookup;
    mod solution;
}

#[path = "../../docs/exercises/41-busy-server"]
mod exercise_41 {
    mod busy_server;
    mod judge;
    mod solution;
}
