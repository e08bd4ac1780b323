//! Runs the program as its users do, with bad pictures, silent workers, kills and a full disk.

mod access;
mod chaos;
mod harness;
mod leases;
mod pictures;
#[cfg(feature = "s3")]
mod s3;
