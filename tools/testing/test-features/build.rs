//! Does nothing, but a package can have build dependencies only together with a build script.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
}
