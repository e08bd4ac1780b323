//! Tests of the guarantees of the request-reply client and server.

mod cancellation;
mod guarantees;
mod mistakes;
mod server;
mod server_cancellation;
mod stress;

// Helpers for the tests.
mod fake_server;
mod support;
