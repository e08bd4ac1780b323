//! Runs the program as its users do, while its receivers, its store and its brokers misbehave.

#[cfg(feature = "browser")]
mod browser;
mod chaos;
mod config;
mod delivery;
mod harness;
mod isolation;
#[cfg(feature = "kafka")]
mod kafka;
mod mail;
mod outbox;
mod rabbit;
mod reports;
mod store;
