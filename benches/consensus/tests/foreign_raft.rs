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

/// Runs every file in a folder with a fresh state, and returns the number of cases.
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

#[test]
fn every_foreign_case_has_the_same_outcome() {
    let cases = replay("quorum", quorum::outcome) + replay("confchange", membership::outcome);
    assert_eq!(cases, 182, "some cases were not found");
    writeln!(std::io::stderr(), "COUNT foreign_raft_cases={cases}/182").expect("stderr is open");
}
