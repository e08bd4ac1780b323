//! The table of contents.

use std::path::{Path, PathBuf};

use crate::repository::recipes;

pub(crate) const FRONT_PAGE: &str = "README.md";

const START: &[&str] = &[
    FRONT_PAGE,
    "docs/book/src/choose.md",
    "docs/book/src/channel-or-lock.md",
    "docs/book/src/symptoms.md",
    "docs/book/src/from-go.md",
    "docs/book/src/faq.md",
];
const BASICS: &[&str] = &[
    "docs/book/src/threads.md",
    "docs/book/src/arc-mutex.md",
    "docs/book/src/message-passing.md",
    "docs/book/src/deadlock.md",
    "docs/book/src/async-basics.md",
];
const PRACTICE: &[&str] =
    &["docs/book/src/scheduler.md", "docs/book/src/exercises.md", "docs/book/src/lab.md"];
const GUIDES: &[&str] = &[
    "docs/book/src/channels.md",
    "docs/book/src/orderings.md",
    "docs/book/src/async.md",
    "docs/book/src/cancel-safety.md",
    "docs/book/src/hangs.md",
    "docs/book/src/speed.md",
    "docs/book/src/backends.md",
    "docs/book/src/postgresql.md",
    "docs/book/src/faults.md",
    "docs/book/src/found.md",
];
const BENCHMARKS: &[&str] =
    &["benches/README.md", "docs/book/src/costs.md", "docs/book/src/measured.md"];
const PROGRAMS: &[&str] = &[
    "docs/programs/sitewatch/README.md",
    "docs/programs/courier/README.md",
    "docs/programs/consumer/README.md",
    "docs/programs/photos/README.md",
    "docs/programs/logs/README.md",
    "docs/programs/kv/README.md",
    "docs/book/src/run-a-cluster.md",
    "docs/book/src/cluster-tls.md",
    "docs/book/src/raft-in-full.md",
];
const REFERENCE: &[&str] = &[
    "docs/book/src/glossary.md",
    "docs/book/src/origin.md",
    "docs/skill/concurrency-cookbook/SKILL.md",
    "CONTRIBUTING.md",
    "docs/ARCHITECTURE.md",
    "CHANGELOG.md",
];

/// A group of pages in the sidebar.
pub(crate) struct Part {
    pub(crate) title: Option<&'static str>,
    pub(crate) pages: Vec<PathBuf>,
}

pub(crate) fn parts(root: &Path) -> Vec<Part> {
    let paths = |pages: &[&str]| pages.iter().map(PathBuf::from).collect();
    let part = |title, pages| Part { title: Some(title), pages };
    vec![
        Part { title: None, pages: paths(START) },
        part("Basics", paths(BASICS)),
        part("Practice", paths(PRACTICE)),
        part("Patterns", recipes(root, &["patterns"])),
        part("Distributed systems", recipes(root, &["consensus", "election"])),
        part("Guides", paths(GUIDES)),
        part("Performance", paths(BENCHMARKS)),
        part("Example programs", paths(PROGRAMS)),
        part("Reference", paths(REFERENCE)),
    ]
}
