//! Tests of what the recipes do when a waiter is no longer polled, and that a fan-out prevents it.

mod fan_out_with_recipes;
mod stalled_waiters;
