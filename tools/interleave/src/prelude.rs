//! The preludes of `std`, with the checker's `#[test]` and `thread_local!`.
//!
//! `cargo interleave` compiles the user's crates with this crate as their `std`. The compiler then
//! imports the module for the crate's edition from here, so the two macros replace the real ones
//! without any change to the user's code.

macro_rules! preludes {
    ($($edition:ident)*) => {$(
        pub mod $edition {
            pub use std::prelude::$edition::*;

            pub use interleave_checker_macros::test;

            pub use crate::thread_local;
        }
    )*};
}

preludes!(v1 rust_2015 rust_2018 rust_2021 rust_2024);
