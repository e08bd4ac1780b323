//! Lists the exercises with their judges and solutions, so that editors, rustfmt and clippy see them.
//! It also shows that they compile against the real `std` and `tokio`.
#![allow(dead_code, unreachable_pub, missing_debug_implementations, reason = "nothing here is run")]
#![allow(clippy::disallowed_methods, reason = "time is simulated, and the inputs are small")]
#![allow(clippy::needless_pass_by_value, clippy::unused_self, reason = "a solution may need them")]

#[path = "01-counter"]
mod exercise_01 {
    mod counter;
    mod judge;
    mod solution;
}

#[path = "02-seat-booking"]
mod exercise_02 {
    mod judge;
    mod seat_booking;
    mod solution;
}

#[path = "03-price-limit"]
mod exercise_03 {
    mod judge;
    mod price_limit;
    mod solution;
}

#[path = "04-lazy-config"]
mod exercise_04 {
    mod judge;
    mod lazy_config;
    mod solution;
}

#[path = "05-bank-transfer"]
mod exercise_05 {
    mod bank_transfer;
    mod judge;
    mod solution;
}

#[path = "06-slow-payment"]
mod exercise_06 {
    mod judge;
    mod slow_payment;
    mod solution;
}

#[path = "07-user-ids"]
mod exercise_07 {
    mod judge;
    mod solution;
    mod user_ids;
}

#[path = "08-idle-worker"]
mod exercise_08 {
    mod idle_worker;
    mod judge;
    mod solution;
}

#[path = "09-bakery"]
mod exercise_09 {
    mod bakery;
    mod judge;
    mod solution;
}

#[path = "10-two-customers"]
mod exercise_10 {
    mod judge;
    mod solution;
    mod two_customers;
}
