#![doc = include_str!("../../src/backends.md")]

/// etcd's API, as far as `etcd.proto` has it.
#[allow(missing_debug_implementations, clippy::pedantic)] // it is made by `build.rs`
pub mod etcd {
    tonic::include_proto!("etcdserverpb");
}

/// The services of the example `trace`.
#[allow(missing_debug_implementations, clippy::pedantic)] // it is made by `build.rs`
pub mod shop {
    tonic::include_proto!("shop");
}
