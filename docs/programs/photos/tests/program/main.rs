//! Runs the program as its users do, with bad pictures, silent workers, kills and a full disk.
//!
//! If `S3_ENDPOINT` is set, as it is by `.ci/nightly s3`, the same tests store their output there.

mod chaos;
mod folder;
mod harness;
mod leases;
mod load;
mod pictures;
#[cfg(feature = "s3")]
mod s3;
mod samples;
mod setup;
mod store;
