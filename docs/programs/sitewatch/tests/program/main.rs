//! Tests of the whole program, against sites and receivers on loopback.

mod alerts;
mod certificates;
mod chaos;
mod config;
mod harness;
mod heartbeats;
mod history;
mod load;
mod page;
mod servers;
mod sites;
