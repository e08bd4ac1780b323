//! The table of contents.

use std::path::{Path, PathBuf};

use crate::repository::recipes;

pub(crate) const FRONT_PAGE: &str = "README.md";

const START: &[&str] = &[
    FRONT_PAGE,
    "docs/choose.md",
    "docs/channel-or-lock.md",
    "docs/symptoms.md",
    "docs/from-go.md",
    "docs/faq.md",
];
const BASICS: &[&str] = &[
    "docs/threads.md",
    "docs/arc-mutex.md",
    "docs/message-passing.md",
    "docs/deadlock.md",
    "docs/async-basics.md",
    "docs/crawler.md",
];
const PRACTICE: &[&str] =
    &["docs/scheduler.md", "docs/exercises.md", "docs/projects.md", "docs/lab.md"];
pub(crate) const CHECKERS: &[&str] =
    &["tools/interleave/README.md", "tools/cancel-anywhere/README.md", "tools/simnet/README.md"];
const GUIDES: &[&str] = &[
    "docs/channels.md",
    "docs/orderings.md",
    "docs/async.md",
    "docs/cancel-safety.md",
    "docs/hangs.md",
    "docs/speed.md",
    "docs/backends.md",
    "docs/postgresql.md",
    "docs/faults.md",
    "docs/found.md",
    "docs/survey.md",
];
const BENCHMARKS: &[&str] = &["benches/README.md", "docs/costs.md", "docs/measured.md"];
const PROGRAMS: &[&str] = &[
    "examples/crawler/README.md",
    "examples/sitewatch/README.md",
    "examples/courier/README.md",
    "examples/consumer/README.md",
    "examples/photos/README.md",
    "examples/logs/README.md",
    "examples/kv/README.md",
    "docs/run-a-cluster.md",
    "docs/cluster-tls.md",
    "docs/raft-in-full.md",
];
const REFERENCE: &[&str] = &[
    "docs/glossary.md",
    "docs/origin.md",
    "docs/skill/concurrency-cookbook/SKILL.md",
    "CONTRIBUTING.md",
    "tools/mutator/README.md",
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
        part("Checkers", paths(CHECKERS)),
        part("Guides", paths(GUIDES)),
        part("Performance", paths(BENCHMARKS)),
        part("Example programs", paths(PROGRAMS)),
        part("Reference", paths(REFERENCE)),
    ]
}
