//! The book: the Markdown files of the repository as they stand, each at its own path, and below each the
//! files that it links. mdBook makes the pages.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

use anyhow::Context as _;
use mdbook_html::HtmlHandlebars;
use mdbook_renderer::book::{Book, BookItem, Chapter, SectionNumber};
use mdbook_renderer::config::Config;
use mdbook_renderer::{RenderContext, Renderer as _};

use crate::story::{self, Page};
use crate::{comparisons, front, lab, line_links, links, mistake, record, source};

/// Every file of the finished book, by its path.
pub(crate) type Site = BTreeMap<String, Vec<u8>>;

/// What stands before the recipes, and behind them.
const FIRST: &[&str] = &[
    "README.md",
    "docs/book/src/choose.md",
    comparisons::CHAPTER,
    "docs/book/src/symptoms.md",
    "docs/book/src/from-go.md",
    "docs/book/src/faq.md",
    "docs/book/src/threads.md",
    "docs/book/src/arc-mutex.md",
    "docs/book/src/message-passing.md",
    "docs/book/src/deadlock.md",
    "docs/book/src/async-basics.md",
];
const LAST: &[&str] = &[
    "docs/book/src/scheduler.md",
    "docs/book/src/exercises.md",
    "docs/book/src/lab.md",
    "docs/book/src/channels.md",
    "docs/book/src/orderings.md",
    "docs/book/src/async.md",
    "docs/book/src/cancel-safety.md",
    "docs/book/src/hangs.md",
    "docs/book/src/speed.md",
    "docs/book/src/postgresql.md",
    "docs/programs/engines/README.md",
    "docs/book/src/faults.md",
    "docs/book/src/found.md",
    "benches/README.md",
    "docs/book/src/costs.md",
    "docs/book/src/measured.md",
    "docs/programs/uptime/README.md",
    "docs/programs/courier/README.md",
    "docs/programs/photos/README.md",
    "docs/programs/logs/README.md",
    "docs/programs/kv/README.md",
    "docs/book/src/run-a-cluster.md",
    "docs/book/src/cluster-tls.md",
    "docs/book/src/raft-in-full.md",
    "docs/book/src/glossary.md",
    "docs/book/src/origin.md",
    "docs/skill/concurrency-cookbook/SKILL.md",
    "CONTRIBUTING.md",
    "CHANGELOG.md",
];

/// Renders the book. A link that leads nowhere is an error, which names them all.
pub(crate) fn render(root: &Path) -> anyhow::Result<Site> {
    let folder = root.join("docs/book");
    let mut config = Config::from_disk(folder.join("book.toml"))?;
    let mut contents =
        Contents { root, chapters: 0, sources: BTreeSet::new(), pictures: BTreeSet::new() };
    // The recipes come first, so that their files stand below them.
    let patterns = contents.part("Patterns", &recipes(root, &["patterns"]))?;
    let machines = contents.part("Several machines", &recipes(root, &["consensus", "election"]))?;
    let paths = |pages: &[&str]| pages.iter().map(PathBuf::from).collect::<Vec<_>>();
    let first = contents.part("", &paths(FIRST))?;
    let last = contents.part("More", &paths(LAST))?;
    let items = [&first[1..], &patterns, &machines, &last].concat();
    // Whoever searches has a problem, and looks for a page.
    let silent = BTreeMap::from([("enable", false)]);
    let silent: BTreeMap<_, _> = contents.sources.iter().map(|path| (path, &silent)).collect();
    config.set("output.html.search.chapter", silent)?;

    let llms = llms(&items);
    let output = tempfile::tempdir()?;
    let book = Book::new_with_items(items);
    HtmlHandlebars::new().render(&RenderContext::new(folder, book, config, output.path()))?;
    let mut site = Site::from([("llms.txt".to_owned(), llms.into_bytes())]);
    for file in files(output.path())? {
        let path = file.strip_prefix(&output)?.to_string_lossy().into_owned();
        site.insert(path, fs::read(file)?);
    }
    for picture in contents.pictures {
        let bytes = fs::read(root.join(&picture))?;
        site.insert(picture, bytes);
    }
    lab::add_to(&mut site, root)?;
    links::settle(&mut site)?;
    Ok(site)
}

/// The pages of the recipes in some folders.
pub(crate) fn recipes(root: &Path, groups: &[&str]) -> Vec<PathBuf> {
    let folders = groups.iter().filter_map(|group| fs::read_dir(root.join(group)).ok()).flatten();
    let pages = folders.filter_map(|folder| Some(folder.ok()?.path().join("README.md")));
    let pages = pages.filter(|page| page.is_file());
    let mut pages: Vec<_> =
        pages.filter_map(|page| page.strip_prefix(root).map(PathBuf::from).ok()).collect();
    pages.sort();
    pages
}

/// What each recipe says of the mistakes that people make, for a page in `docs/book/src`.
fn mistakes(root: &Path) -> anyhow::Result<String> {
    let mut all = String::new();
    for page in recipes(root, &["patterns", "consensus", "election"]) {
        let text = line_links::with_names(&fs::read_to_string(root.join(&page))?)?;
        let Some((_, section)) = text.split_once("## Common mistakes\n") else { continue };
        let section = section.split("\n## ").next().unwrap_or_default();
        let folder = page.parent().unwrap_or(&page).display();
        let title = text.lines().next().unwrap_or_default().trim_start_matches("# ");
        let section = section.replace("](", &format!("](../../../{folder}/")).trim().to_owned();
        let section = section.replace(&format!("../../../{folder}/https:"), "https:");
        all += &format!("## [{title}](../../../{folder}/)\n\n{section}\n\n");
    }
    Ok(all)
}

struct Contents<'a> {
    root: &'a Path,
    chapters: u32,
    /// The files that have a page already.
    sources: BTreeSet<String>,
    pictures: BTreeSet<String>,
}

impl Contents<'_> {
    fn part(&mut self, title: &str, pages: &[PathBuf]) -> anyhow::Result<Vec<BookItem>> {
        let mut items = vec![BookItem::PartTitle(title.to_owned())];
        for path in pages {
            let chapter = self.chapter(path);
            items.push(chapter.with_context(|| format!("cannot show {}", path.display()))?.into());
        }
        Ok(items)
    }

    /// A page, and below it the files that it links and no page before it.
    fn chapter(&mut self, path: &Path) -> anyhow::Result<Chapter> {
        let text = line_links::with_names(&fs::read_to_string(self.root.join(path))?)?;
        // What stands above a skill's text is for agents.
        let text = text.split_once("\n---\n").map_or(&*text, |(_, text)| text);
        let title = text.lines().find_map(|line| line.strip_prefix("# ")).unwrap_or("Untitled");
        let folder = path.parent().unwrap_or(Path::new(""));
        let content = text.replace("<!-- measured -->", &record::tables(self.root)?);
        let content = content.replace("<!-- costs -->", &comparisons::all_costs(self.root)?);
        let content = content.replace("<!-- mistakes -->", &mistakes(self.root)?);
        let is_front = path == Path::new(FIRST[0]);
        let content = if is_front { front::cards(self.root, &content) } else { content };
        let content = with_drawings(&self.root.join(folder), &content)?;
        let mut chapter = Chapter::new(title, content, path, Vec::new());
        self.chapters += 1;
        chapter.number = Some(SectionNumber::new([self.chapters]));
        for file in links::to_files(self.root, folder, text) {
            let Ok(code) = fs::read_to_string(self.root.join(&file)) else {
                self.pictures.insert(file);
                continue;
            };
            let path = format!("{file}.md");
            if self.sources.contains(&path) {
                continue;
            }
            let name = Path::new(&file).strip_prefix(folder).unwrap_or(Path::new(&file));
            let (title, markdown) = (name.display().to_string(), source::page(&file, &code));
            let mut stories = story::pages(self.root, &file, &code)?;
            stories.extend(mistake::pages(&file, &code, &stories));
            for Page { path, title, markdown } in
                [Page { path, title, markdown }].into_iter().chain(stories)
            {
                let mut page = Chapter::new(&title, markdown, &path, vec![chapter.name.clone()]);
                let number = chapter.sub_items.len() as u32 + 1;
                page.number = Some(SectionNumber::new([self.chapters, number]));
                chapter.sub_items.push(page.into());
                self.sources.insert(path);
            }
        }
        Ok(chapter)
    }
}

/// The pages for readers that are programs: see llmstxt.org.
fn llms(items: &[BookItem]) -> String {
    let mut text =
        "# Concurrency Cookbook\n\n> Concurrency patterns in Rust: each as one file to copy, with \
        its guarantees, common mistakes and alternatives.\n\n## Pages\n\n"
            .to_owned();
    for item in items {
        if let BookItem::Chapter(Chapter { name, path: Some(path), .. }) = item {
            text += &format!("- [{name}]({})\n", path.with_extension("html").display());
        }
    }
    text
}

/// Puts each drawing that stands alone on a line into the page, where it takes the page's colours.
fn with_drawings(folder: &Path, text: &str) -> anyhow::Result<String> {
    let mut page = String::new();
    for line in text.lines() {
        let image = line.strip_prefix("![").and_then(|rest| rest.strip_suffix(".svg)"));
        if let Some((label, path)) = image.and_then(|image| image.split_once("](")) {
            let file = folder.join(path).with_extension("svg");
            let drawing = fs::read_to_string(&file)
                .with_context(|| format!("there is no {}", file.display()))?;
            // Its own style is for readers outside the book. A blank line would end the block of HTML.
            let (head, rest) = drawing.split_once("<style>").unwrap_or((&drawing, ""));
            let rest = rest.split_once("</style>").map_or(rest, |(_, rest)| rest);
            let lines = head.lines().chain(rest.lines()).filter(|line| !line.trim().is_empty());
            let drawing = lines.collect::<Vec<_>>().join("\n");
            page += &format!("<figure aria-label=\"{label}\">\n{drawing}\n</figure>");
        } else {
            page += line;
        }
        page.push('\n');
    }
    Ok(page)
}

/// All files in a folder and in those below it, in order.
pub(crate) fn files(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = fs::read_dir(folder)?.map(|entry| Ok(entry?.path()));
    let (mut entries, mut all) = (entries.collect::<io::Result<Vec<_>>>()?, Vec::new());
    entries.sort();
    for path in entries {
        all.extend(if path.is_dir() { files(&path)? } else { vec![path] });
    }
    Ok(all)
}
