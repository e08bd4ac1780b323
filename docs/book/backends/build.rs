//! Makes types, clients and servers from the `.proto` files. `protox` reads them, so that nobody has to install `protoc`.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    for file in ["etcd.proto", "shop.proto"] {
        println!("cargo::rerun-if-changed={file}");
        tonic_prost_build::configure().compile_fds(protox::compile([file], ["."])?)?;
    }
    Ok(())
}
