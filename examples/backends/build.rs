//! Generates the gRPC types, clients and servers from the `.proto` files.
//!
//! `protox` parses the files, so `protoc` does not have to be installed.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    for file in ["etcd.proto", "shop.proto"] {
        println!("cargo::rerun-if-changed={file}");
        let descriptors = protox::compile([file], ["."])?;
        tonic_prost_build::configure().compile_fds(descriptors)?;
    }
    Ok(())
}
