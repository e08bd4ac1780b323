//! The book's program, for `cargo run -p book` and for this package's tests.

fn main() -> std::process::ExitCode {
    book::main()
}
