//! The table of contents. It takes the core patterns from the front page, and the further recipes
//! and the programs from the READMEs of their folders.

use std::fs;
use std::path::{Path, PathBuf};

use crate::html;
use crate::repository::GROUPS;

pub(crate) const FRONT_PAGE: &str = "README.md";

/// The page that links to the bug reports, and their folder.
pub(crate) const BUG_LIST: &str = "docs/found.md";
pub(crate) const BUG_REPORTS: &str = "docs/found";

const ANSWERS: &[&str] = &["docs/choose.md", "docs/using.md", "docs/symptoms.md", "docs/faq.md"];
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
const BUILD: &[&str] = &["docs/exercises.md", "docs/projects.md", "docs/game.md", "docs/lab.md"];
const CHECKERS: &[&str] =
    &["tools/interleave/README.md", "tools/cancel-anywhere/README.md", "tools/simnet/README.md"];
const GUIDES: &[&str] = &["docs/async.md", "docs/backends.md"];
const REFERENCE: &[&str] = &["docs/glossary.md", "docs/origin.md"];

/// The pages that are not in the sidebar, each with the page that leads to it. Search finds them too.
pub(crate) const SUBPAGES: &[(&str, &str)] = &[
    ("docs/skill/concurrency-cookbook/SKILL.md", "docs/using.md"),
    ("docs/orderings.md", "docs/atomics.md"),
    ("examples/crawler/README.md", "docs/crawler.md"),
    ("docs/beyond-figure-2.md", "consensus/raft/README.md"),
    (BUG_LIST, "tools/interleave/README.md"),
    ("docs/postgresql.md", "docs/backends.md"),
    ("patterns/README.md", FRONT_PAGE),
    ("patterns/more/README.md", "patterns/README.md"),
    ("consensus/README.md", FRONT_PAGE),
    ("election/README.md", FRONT_PAGE),
    ("docs/README.md", FRONT_PAGE),
    ("examples/README.md", FRONT_PAGE),
    ("tools/README.md", FRONT_PAGE),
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
    let mut how_tos: Vec<_> =
        core_patterns.iter().map(|page| page.replace("README", "HOWTO").into()).collect();
    how_tos.retain(|page| root.join(page).is_file());

    let mut parts = vec![
        Part { title: None, pages: vec![FRONT_PAGE.into()] },
        Part::new("Core patterns", &core_patterns),
        Part { title: Some("How to".to_owned()), pages: how_tos },
        Part::new("Channel or lock", CHANNEL_OR_LOCK),
        Part::new("Finding an answer", ANSWERS),
        Part::new("Learn", LEARN),
        Part::new("Build", BUILD),
        Part::new("Check your own code", CHECKERS),
    ];
    for folder in GROUPS.into_iter().chain(["examples"]) {
        let list = fs::read_to_string(root.join(folder).join("README.md"))?;
        add_listed_pages(&mut parts, folder, &list);
    }
    parts.push(Part::new("Guides", GUIDES));
    parts.push(Part::new("Reference", REFERENCE));
    Ok(parts)
}

/// Adds the pages in a folder's `list`, each to the part that has the title of its section.
///
/// It leaves out those that already have their place, such as the core patterns.
fn add_listed_pages(parts: &mut Vec<Part>, folder: &str, list: &str) {
    for (title, text) in list.split("\n## ").skip(1).filter_map(|section| section.split_once('\n'))
    {
        let items = text.lines().filter(|line| line.starts_with("- ["));
        for target in items.filter_map(|item| link_targets(item).first().copied()) {
            let page = format!("{folder}/{target}");
            let is_listed = parts.iter().any(|part| part.pages.contains(&PathBuf::from(&page)));
            if is_listed || is_subpage(&page) || !page.ends_with("/README.md") {
                continue;
            }
            match parts.iter_mut().find(|part| part.title.as_deref() == Some(title)) {
                Some(part) => part.pages.push(page.into()),
                None => parts.push(Part::new(title, &[&page])),
            }
        }
    }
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
    fn sections_with_the_same_title_share_a_part_and_no_page_is_listed_twice() {
        let mut parts = vec![Part::new("Core", &["a/core/README.md"])];

        add_listed_pages(&mut parts, "a", "\n## More\n- [](core/README.md)\n- [](x/README.md)");
        add_listed_pages(&mut parts, "b", "\n## More\n- [](y/README.md), like [](z/README.md)");
        add_listed_pages(&mut parts, "c", "\n## Code\n- [](helper/src/lib.rs)");

        assert_eq!(parts.len(), 2);
        assert_eq!(parts[1].pages, ["a/x/README.md", "b/y/README.md"].map(PathBuf::from));
    }
}
