//! The code that `build.rs` generates from the files in `proto`.
#![allow(unreachable_pub, clippy::all, clippy::pedantic, reason = "generated code")]

pub mod etcdserverpb {
    tonic::include_proto!("etcdserverpb");
    include!(concat!(env!("OUT_DIR"), "/etcdserverpb.serde.rs"));
}

pub mod internal {
    tonic::include_proto!("internal");
}

pub use etcdserverpb as etcd;
