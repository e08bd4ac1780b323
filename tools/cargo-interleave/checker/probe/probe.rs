//! Shows whether the checker works with the user's toolchain. `Checker::probe` runs it.

/// The checker skips this test, but only if it has replaced `#[test]` and sees the calls that `std`
/// makes to the C library.
#[test]
fn writes_a_file() {
    std::fs::File::create("/dev/full").unwrap();
}
