//! Starts the book's program for a plain `cargo run`.
//!
//! Cargo uses the same default members for `run` and for `test`. If `book` itself were one of them,
//! `cargo test` would build and test the book along with the eleven core patterns.

fn main() -> std::process::ExitCode {
    book::main()
}
