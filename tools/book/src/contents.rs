//! The table of contents. It takes the recipes and their groups from the README.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use crate::html;

pub(crate) const FRONT_PAGE: &str = "README.md";

const START: &[&str] =
    &[FRONT_PAGE, "docs/choose.md", "docs/using.md", "docs/symptoms.md", "docs/faq.md"];
const CHANNEL_OR_LOCK: &[&str] = &[
    "docs/channel-or-lock.md",
    "docs/channels.md",
    "docs/costs.md",
    "benches/README.md",
    "docs/measured.md",
];
const LEARN: &[&str] = &[
    "docs/from-go.md",
    "docs/threads.md",
    "docs/arc-mutex.md",
    "docs/send-sync.md",
    "docs/atomics.md",
    "docs/message-passing.md",
    "docs/condvar.md",
    "docs/deadlock.md",
    "docs/async-basics.md",
    "docs/crawler.md",
];
const BUILD: &[&str] =
    &["docs/exercises.md", "docs/projects.md", "docs/scheduler.md", "docs/lab.md"];
pub(crate) const CHECKERS: &[&str] =
    &["tools/interleave/README.md", "tools/cancel-anywhere/README.md", "tools/simnet/README.md"];
const FINDINGS: &[&str] = &["docs/found.md", "docs/survey.md"];
const GUIDES: &[&str] = &[
    "docs/async.md",
    "docs/cancel-safety.md",
    "docs/orderings.md",
    "docs/hangs.md",
    "docs/speed.md",
    "docs/faults.md",
    "docs/backends.md",
    "docs/postgresql.md",
    "docs/beyond-figure-2.md",
];
const REFERENCE: &[&str] = &[
    "docs/glossary.md",
    "docs/origin.md",
    "docs/skill/concurrency-cookbook/SKILL.md",
    "CONTRIBUTING.md",
    "tools/interleave/library.md",
    "tools/mutator/README.md",
    "docs/ARCHITECTURE.md",
    "CHANGELOG.md",
];

/// A group of pages in the sidebar.
pub(crate) struct Part {
    pub(crate) title: Option<String>,
    pub(crate) pages: Vec<PathBuf>,
}

impl Part {
    fn new(title: &str, pages: &[&str]) -> Self {
        Self { title: Some(title.to_owned()), pages: pages.iter().map(PathBuf::from).collect() }
    }
}

pub(crate) fn parts(root: &Path) -> anyhow::Result<Vec<Part>> {
    let readme = fs::read_to_string(root.join(FRONT_PAGE))?;
    let table = readme.lines().filter(|line| line.starts_with("| ["));
    let core_patterns: Vec<_> = table.flat_map(link_targets).collect();

    let mut parts = vec![
        Part { title: None, pages: START.iter().map(PathBuf::from).collect() },
        Part::new("Core patterns", &core_patterns),
        Part::new("Channel or lock", CHANNEL_OR_LOCK),
        Part::new("Learn", LEARN),
        Part::new("Build", BUILD),
        Part::new("Check your own code", &[CHECKERS, FINDINGS].concat()),
    ];
    let list = html::between(&readme, "## More recipes\n", "\n## ").next();
    for group in list.context("the README has no \"More recipes\"")?.split("\n- **").skip(1) {
        let (title, links) = group.split_once(":**").context("a group of recipes has no title")?;
        parts.push(Part::new(title, &link_targets(links)));
    }
    parts.push(Part::new("Guides", GUIDES));
    parts.push(Part::new("Reference", REFERENCE));
    Ok(parts)
}

fn link_targets(markdown: &str) -> Vec<&str> {
    html::between(markdown, "](", ")").collect()
}
