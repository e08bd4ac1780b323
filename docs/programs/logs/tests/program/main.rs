//! Runs the program as its users do, while its sources and its disk misbehave.

mod bulk;
mod chaos;
mod formats;
mod harness;
mod rotation;
mod search;
mod sources;
mod store;
