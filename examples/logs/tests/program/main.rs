//! Tests that run the whole program.

mod bulk;
mod chaos;
mod files;
mod harness;
mod http;
mod store;
mod udp;
mod web;
