//! The table of contents. It takes the recipes and their groups from the README.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context as _;

use crate::html;

pub(crate) const FRONT_PAGE: &str = "README.md";

const START: &[&str] =
    &[FRONT_PAGE, "docs/choose.md", "docs/using.md", "docs/symptoms.md", "docs/faq.md"];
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
    "docs/await.md",
    "docs/crawler.md",
];
const CHANNEL_OR_LOCK: &[&str] =
    &["docs/channel-or-lock.md", "docs/channels.md", "benches/README.md"];
const BUILD: &[&str] =
    &["docs/exercises.md", "docs/projects.md", "docs/scheduler.md", "docs/lab.md"];
pub(crate) const CHECKERS: &[&str] =
    &["tools/interleave/README.md", "tools/cancel-anywhere/README.md", "tools/simnet/README.md"];
const GUIDES: &[&str] = &["docs/async.md", "docs/faults.md", "docs/backends.md"];
const REFERENCE: &[&str] = &["docs/glossary.md", "docs/origin.md"];

/// The pages that are not in the sidebar, each with the page that leads to it. Search finds them too.
pub(crate) const SUBPAGES: &[(&str, &str)] = &[
    ("docs/skill/concurrency-cookbook/SKILL.md", "docs/using.md"),
    ("docs/orderings.md", "docs/atomics.md"),
    ("examples/crawler/README.md", "docs/crawler.md"),
    ("docs/beyond-figure-2.md", "consensus/raft/README.md"),
    ("docs/found.md", "tools/interleave/README.md"),
    ("tools/interleave/library.md", "tools/interleave/README.md"),
    ("docs/postgresql.md", "docs/backends.md"),
    ("CONTRIBUTING.md", FRONT_PAGE),
    ("CHANGELOG.md", FRONT_PAGE),
    ("docs/ARCHITECTURE.md", "CONTRIBUTING.md"),
    ("tools/testing/mutator/README.md", "CONTRIBUTING.md"),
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
        Part::new("Learn", LEARN),
        Part::new("Core patterns", &core_patterns),
        Part::new("Channel or lock", CHANNEL_OR_LOCK),
        Part::new("Build", BUILD),
        Part::new("Check your own code", CHECKERS),
    ];
    let list = html::between(&readme, "## More recipes\n", "\n## ").next();
    for group in list.context("the README has no \"More recipes\"")?.split("\n- **").skip(1) {
        let (title, links) = group.split_once(":**").context("a group of recipes has no title")?;
        let mut pages = link_targets(links);
        pages.retain(|page| !is_subpage(page));
        parts.push(Part::new(title, &pages));
    }
    parts.push(Part::new("Guides", GUIDES));
    parts.push(Part::new("Reference", REFERENCE));
    Ok(parts)
}

pub(crate) fn is_subpage(page: &str) -> bool {
    SUBPAGES.iter().any(|(subpage, _parent)| *subpage == page)
}

fn link_targets(markdown: &str) -> Vec<&str> {
    html::between(markdown, "](", ")").collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sidebar_has_at_most_70_entries() {
        let parts = parts(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")).unwrap();
        let entries: usize = parts.iter().map(|part| part.pages.len()).sum();
        assert!(entries <= 70, "it has {entries}, so move a page to `SUBPAGES`");
    }
}
