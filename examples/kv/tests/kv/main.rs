//! Tests kv from the outside, as real processes. They need Linux.

mod anonymous;
mod backups;
mod chaos;
mod client;
mod clients;
mod cluster;
mod differential;
mod etcd;
mod faults;
mod leaders;
mod leases;
mod limits;
mod members;
mod pages;
mod watches;
