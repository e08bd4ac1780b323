//! Runs the program as its users do, while its receivers and its disk misbehave.

#[cfg(feature = "browser")]
mod browser;
mod chaos;
mod config;
mod delivery;
mod harness;
mod isolation;
