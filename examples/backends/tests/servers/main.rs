//! Runs examples against real servers, which `.ci/nightly` installs.

mod consul;
mod opensearch;
