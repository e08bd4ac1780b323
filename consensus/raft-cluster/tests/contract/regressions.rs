//! Regression tests for 28 numbered bugs of other implementations, and for our own. Each test says
//! where its bug was seen.
//!
//! Some bugs are outside of the rules. Bugs 15, 16 and 26 concern disks, and are tested in
//! `storage` and in the long tests' `nodes/failures.rs`. Bug 22, a callback under the lock, is in
//! `nodes/reentrancy.rs`. The wiped disk of bug 17 is in `service/identity.rs`.

mod elections;
mod found_here;
mod logs;
mod reads_and_changes;
