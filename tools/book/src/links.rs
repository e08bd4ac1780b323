//! Turns links between the repository's files into links between the book's pages, and checks them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use anyhow::ensure;

use crate::html::{self, Site};
use crate::repository::with_slashes;

/// The ids of the elements on each page.
type Ids<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// Returns the files that a document in `folder` links to, except for pages and SVG images.
pub(crate) fn linked_files(root: &Path, folder: &Path, text: &str) -> Vec<String> {
    let folder = format!("{}/", folder.display());
    let targets = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
    let files = targets.filter_map(|target| resolve(&folder, target));
    let is_page = |file: &str| [".md", ".svg"].iter().any(|end| file.ends_with(end));
    files.filter(|file| !is_page(file) && root.join(file).is_file()).collect()
}

/// Gives every folder an `index.html`, which redirects to the README in it or the nearest one above it.
pub(crate) fn add_folder_pages(site: &mut Site) {
    let folders = site.keys().flat_map(|file| Path::new(file).ancestors().skip(1));
    let folders: BTreeSet<_> = folders.map(Path::to_owned).collect();
    for folder in folders {
        let has_readme =
            |folder: &Path| site.contains_key(&with_slashes(&folder.join("README.html")));
        let Some(levels) = folder.ancestors().position(has_readme) else { continue };
        let url = "../".repeat(levels) + "README.html";
        let page = format!(
            "<!DOCTYPE html>\n<title>Concurrency Cookbook</title>\n\
             <script>location.replace('{url}' + location.search + location.hash)</script>\n\
             <meta http-equiv=\"refresh\" content=\"0; url={url}\">\n"
        );
        site.entry(with_slashes(&folder.join("index.html"))).or_insert(page.into_bytes());
    }
}

/// Points each link to a file or a folder at its page. Broken links are an error, which lists them.
pub(crate) fn rewrite_and_check(site: &mut Site) -> anyhow::Result<()> {
    let mut pages = BTreeMap::new();
    for (path, bytes) in &*site {
        if path.rsplit('.').next() == Some("html") {
            pages.insert(path.clone(), String::from_utf8_lossy(bytes).into_owned());
        }
    }
    let mut ids = Ids::new();
    for (path, html) in &pages {
        ids.insert(path, html::between(html, " id=\"", "\"").collect());
    }

    let mut broken = BTreeSet::new();
    for (path, html) in &pages {
        let rewritten = replace_urls(html, |url| {
            let Some(link) = link_in_book(site, &ids, path, url) else {
                broken.insert(format!("{path}: {url}"));
                return url.to_owned();
            };
            link
        });
        site.insert(path.clone(), rewritten.into_bytes());
    }
    ensure!(
        broken.is_empty(),
        "these links are broken:\n  {}",
        Vec::from_iter(broken).join("\n  ")
    );
    Ok(())
}

/// Replaces the `href` of every `<a>` tag.
fn replace_urls(html: &str, mut replace: impl FnMut(&str) -> String) -> String {
    // A `<` in text is escaped, so every piece but the first starts inside a tag.
    let mut pieces: Vec<_> = html.split("<a ").map(str::to_owned).collect();
    for piece in &mut pieces[1..] {
        if let Some(range) = url_range(piece) {
            let url = replace(&piece[range.clone()]);
            piece.replace_range(range, &url);
        }
    }
    pieces.join("<a ")
}

/// Finds the value of `href` in HTML that starts with the attributes of a tag.
fn url_range(html: &str) -> Option<Range<usize>> {
    const HREF: &str = "href=\"";

    let (attributes, _) = html.split_once('>')?;
    let start = attributes.find(HREF)? + HREF.len();
    let length = attributes[start..].find('"')?;
    Some(start..start + length)
}

/// Returns the link that `url` becomes on the page `from`, or `None` if it is broken.
fn link_in_book(site: &Site, ids: &Ids<'_>, from: &str, url: &str) -> Option<String> {
    if url.contains("://") || url.starts_with("mailto:") {
        return Some(url.to_owned());
    }
    let (relative, fragment) = url.split_once('#').unwrap_or((url, ""));
    let absolute = if relative.is_empty() { from.to_owned() } else { resolve(from, relative)? };

    // A test that shows a mistake has a page of its own, next to that of its file.
    let test_page =
        |file: &str| with_slashes(&Path::new(file).with_file_name(format!("{fragment}.html")));
    let is_rust = Path::new(&absolute).extension().is_some_and(|extension| extension == "rs");
    if is_rust && site.contains_key(&test_page(&absolute)) {
        return Some(test_page(relative));
    }

    // The link may lead to a page, to a file that has a page, to a folder, or to the root.
    let suffixes = ["", ".html", "/README.html", "README.html"];
    let suffix =
        suffixes.iter().find(|suffix| site.contains_key(&format!("{absolute}{suffix}")))?;
    let link = format!("{}{suffix}", relative.trim_end_matches('/'));
    if fragment.is_empty() {
        return Some(link);
    }
    let ids_on_page = ids.get(format!("{absolute}{suffix}").as_str())?;
    ids_on_page.contains(fragment).then(|| format!("{link}#{fragment}"))
}

/// Resolves a relative `url` on the page `from`. Returns `None` if it leads out of the repository.
fn resolve(from: &str, url: &str) -> Option<String> {
    let mut parts: Vec<_> = from.split('/').filter(|part| !part.is_empty()).collect();
    if !from.ends_with('/') {
        parts.pop();
    }
    for part in url.split('/') {
        match part {
            "." | "" => {}
            ".." => {
                parts.pop()?;
            }
            _ => parts.push(part),
        }
    }
    Some(parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site(index: &str) -> Site {
        let pages = [
            ("index.html", index),
            ("a/README.html", "<h1 id=\"top\">A</h1>"),
            ("a/b.rs.html", "<b id=\"acquire\"></b>"),
        ];
        pages.map(|(path, html)| (path.to_owned(), html.into())).into()
    }

    #[test]
    fn links_to_files_and_folders_lead_to_their_pages() {
        for (link, page) in [
            ("a", "a/README.html"),
            ("./a/", "./a/README.html"),
            ("a/b.rs#acquire", "a/b.rs.html#acquire"),
            ("a/README.html#top", "a/README.html#top"),
            ("https://example.org/x#y", "https://example.org/x#y"),
        ] {
            let mut site = site(&format!("<p>href=\"</p><a class=\"x\" href=\"{link}\">it</a>"));
            rewrite_and_check(&mut site).unwrap();
            let index = String::from_utf8(site.remove("index.html").unwrap()).unwrap();
            assert!(index.contains(&format!("href=\"{page}\">it")), "{index}");
        }
    }

    #[test]
    fn a_broken_link_is_reported_with_its_page() {
        for link in ["b", "../a", "#gone", "a/b.rs#gone", "a/README.html#gone", "/etc/passwd"] {
            let error =
                rewrite_and_check(&mut site(&format!("<a href=\"{link}\">it</a>"))).unwrap_err();
            assert!(error.to_string().contains(&format!("index.html: {link}")), "{error}");
        }
    }

    #[test]
    fn pages_urls_and_missing_files_are_not_linked_files() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let text =
            "[a](src/lock.rs#x) [b](../rw-lock/README.md) [c](https://a.b/c.rs) [d](gone.rs)";
        let files = linked_files(&root, Path::new("patterns/semaphore"), text);
        assert_eq!(files, ["patterns/semaphore/src/lock.rs"]);
    }
}
