//! Runs the quorum and membership test cases of `TiKV`'s `raft` crate, which come from etcd,
//! against raft-cluster. The 14 cases in `joint_group_commit.txt` are skipped, because only `TiKV`
//! has that feature.

use std::io::Write as _;

use datadriven::{TestCase, TestFile, walk_exclusive};

#[path = "foreign_raft/membership.rs"]
mod membership;
#[path = "foreign_raft/quorum.rs"]
mod quorum;
#[path = "foreign_raft/registry.rs"]
mod registry;

/// The number of cases that are not skipped.
const EXPECTED_CASES: usize = 182;

#[test]
fn every_foreign_case_has_the_same_outcome() {
    let quorum_cases = replay("quorum", quorum::outcome);
    let membership_cases = replay("confchange", membership::outcome);

    let cases = quorum_cases + membership_cases;
    assert_eq!(cases, EXPECTED_CASES, "some cases were not found");
    // Unlike `eprintln!`, this is not captured by the test harness.
    writeln!(std::io::stderr(), "COUNT foreign_raft_cases={cases}/{EXPECTED_CASES}")
        .expect("stderr is open");
}

/// Runs every file in a folder with a fresh state, and returns the number of cases.
///
/// It panics if `run_case` returns a different text than the file expects.
fn replay<S: Default>(folder: &str, run_case: fn(&mut S, TestCase) -> String) -> usize {
    let mut cases = 0;
    let folder = registry::folder_of("raft").join("src").join(folder).join("testdata");
    let is_skipped = |file: &TestFile| file.filename.ends_with("joint_group_commit.txt");
    walk_exclusive(
        folder.to_str().expect("the path is UTF-8"),
        |file| {
            let mut state = S::default();
            file.run(|case| {
                cases += 1;
                run_case(&mut state, case.clone())
            });
        },
        is_skipped,
    );
    cases
}
