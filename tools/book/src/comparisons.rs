//! Generates the text about channels and locks from stored benchmark results.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, bail};
use bench_results::{Step, median_time, verdict};

use crate::record::{Record, Rows};
use crate::repository::{path_to_root, with_slashes};
use crate::service;

/// The pages with generated text, besides those of the recipes.
pub(crate) const PAGES: [&str; 3] =
    ["benches/README.md", "docs/channel-or-lock.md", "docs/channels.md"];

/// Both records.
pub(crate) struct Comparisons {
    pub(crate) recipes: Record,
    pub(crate) service: Rows<Step>,
}

impl Comparisons {
    pub(crate) fn read(root: &Path) -> anyhow::Result<Self> {
        Ok(Self { recipes: Rows::read(root, "recipes")?, service: Rows::read(root, "service")? })
    }

    /// Returns a page with fresh text between each `<!-- generated: NAME -->` and `<!-- end -->`.
    ///
    /// The text is stored in the file, so that it can also be read outside the book.
    pub(crate) fn fill(&self, root: &Path, page: &Path) -> anyhow::Result<String> {
        let old = fs::read_to_string(root.join(page))?;
        let mut parts = old.split("<!-- generated: ");
        let mut new = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = part.split_once(" -->").context("a comment is not closed")?;
            let (_old_text, rest) =
                rest.split_once("<!-- end -->").context("`<!-- end -->` is missing")?;
            let text = match name {
                "origin" => format!("{}\n", self.recipes.origin),
                "verdict" => self.verdict(page),
                "group commit" => self.group_commit().context("raft/crowded has no results")?,
                "service" => {
                    format!("{}\n{}\n", service::table(&self.service.rows), self.service.origin)
                }
                _ => bail!("`{name}` is not a kind of generated text"),
            };
            new += &format!("<!-- generated: {name} -->\n\n{text}\n<!-- end -->{rest}");
        }
        Ok(new)
    }

    /// Returns a table of the commands per second that Raft's variants commit.
    fn group_commit(&self) -> Option<String> {
        let runs = self.recipes.runs("raft", "crowded")?;
        let mut text = "| Clients | Channel | Lock |\n|--:|--:|--:|\n".to_owned();
        for (index, row) in runs[0].rows.iter().enumerate() {
            let clients = row.value?;
            let rate = |variant| Some(clients * 1e9 / median_time(runs, index, variant)?);
            text += &format!("| {clients} | {:.0} | {:.0} |\n", rate("channel")?, rate("lock")?);
        }
        Some(text)
    }

    /// Says in one sentence which variant is faster, for the recipe of one page.
    fn verdict(&self, page: &Path) -> String {
        let is_of_page = |target| page.ends_with(format!("{target}/README.md"));
        let groups = self.recipes.groups().filter(|runs| is_of_page(&runs[0].target));
        let clauses: Vec<_> = groups.filter_map(verdict::clauses).flatten().collect();
        if clauses.is_empty() {
            return "The variants of this recipe have not been measured yet.\n".to_owned();
        }
        let root = path_to_root(&with_slashes(page));
        let explanation = format!("{root}benches/README.md#reading-the-results");
        format!("**[Verdict]({explanation}):** {}. {}\n", clauses.join("; "), self.recipes.origin)
    }
}
