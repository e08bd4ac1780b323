//! Tests of the whole program, against sites and webhooks on loopback.

mod alerts;
mod chaos;
mod checks;
mod harness;
mod history;
mod load;
mod lookups;
mod servers;
mod visitors;
