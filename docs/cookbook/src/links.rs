//! Turns links between the repository's files into links between the book's pages, and checks them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::ensure;

use crate::book::Site;
use crate::html;

/// The ids of the elements on each page.
type Ids<'a> = BTreeMap<&'a str, BTreeSet<&'a str>>;

/// Returns the files that a document in `folder` links to, except for pages and drawings.
pub(crate) fn to_files(root: &Path, folder: &Path, text: &str) -> Vec<String> {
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
            |folder: &Path| site.contains_key(&*folder.join("README.html").to_string_lossy());
        let Some(levels) = folder.ancestors().position(has_readme) else { continue };
        let url = "../".repeat(levels) + "README.html";
        let page = format!(
            "<!DOCTYPE html>\n<title>Concurrency Cookbook</title>\n\
             <script>location.replace('{url}' + location.search + location.hash)</script>\n\
             <meta http-equiv=\"refresh\" content=\"0; url={url}\">\n"
        );
        site.entry(folder.join("index.html").display().to_string()).or_insert(page.into_bytes());
    }
}

/// Points each link to a file or a folder at its page. Broken links are an error.
pub(crate) fn settle(site: &mut Site) -> anyhow::Result<()> {
    let pages = site.iter().filter(|(path, _)| path.rsplit('.').next() == Some("html"));
    let pages: BTreeMap<String, String> = pages
        .map(|(path, html)| (path.clone(), String::from_utf8_lossy(html).into_owned()))
        .collect();
    let mut ids = Ids::new();
    for (path, html) in &pages {
        ids.insert(path, html::between(html, " id=\"", "\"").collect());
    }
    let mut dead = BTreeSet::new();
    for (path, html) in &pages {
        // A `<` in text is escaped, so this finds only tags.
        let mut settled = String::with_capacity(html.len());
        for (at, part) in html.split("<a ").enumerate() {
            if at > 0 {
                settled += "<a ";
            }
            let link =
                part.split_once("href=\"").filter(|(before, _)| at > 0 && !before.contains('>'));
            let Some((before, (url, after))) =
                link.and_then(|(before, rest)| Some((before, rest.split_once('"')?)))
            else {
                settled += part;
                continue;
            };
            let new = target(site, &ids, path, url);
            if new.is_none() {
                dead.insert(format!("{path}: {url}"));
            }
            settled += &format!("{before}href=\"{}\"{after}", new.as_deref().unwrap_or(url));
        }
        site.insert(path.clone(), settled.into_bytes());
    }
    let dead = dead.into_iter().collect::<Vec<_>>().join("\n  ");
    ensure!(dead.is_empty(), "these links lead nowhere:\n  {dead}");
    Ok(())
}

/// Returns the link that `url` becomes on the page `from`, or `None` if it is broken.
fn target(site: &Site, ids: &Ids<'_>, from: &str, url: &str) -> Option<String> {
    if url.contains("://") || url.starts_with("mailto:") {
        return Some(url.to_owned());
    }
    let (path, place) = url.split_once('#').unwrap_or((url, ""));
    let full = if path.is_empty() { from.to_owned() } else { resolve(from, path)? };
    // A test that shows a mistake has a page of its own.
    if let Some((folder, _)) = full.strip_suffix(".rs").and_then(|file| file.rsplit_once('/'))
        && site.contains_key(&format!("{folder}/{place}.html"))
    {
        return Some(format!("{}{place}.html", &path[..path.rfind('/').map_or(0, |at| at + 1)]));
    }
    let endings = ["", ".html", "/README.html", "README.html"];
    let ending = endings.iter().find(|ending| site.contains_key(&format!("{full}{ending}")))?;
    let page = format!("{full}{ending}");
    let is_there = place.is_empty() || ids.get(&*page).is_some_and(|ids| ids.contains(place));
    let hash = if place.is_empty() { "" } else { "#" };
    is_there.then(|| format!("{}{ending}{hash}{place}", path.trim_end_matches('/')))
}

/// The path that `url` means on the page `from`, if it is one of the book's.
fn resolve(from: &str, url: &str) -> Option<String> {
    let mut parts: Vec<_> = from.split('/').filter(|part| !part.is_empty()).collect();
    if !from.ends_with('/') {
        parts.pop();
    }
    for part in url.split('/') {
        match part {
            "." | "" => {}
            ".." => drop(parts.pop()?),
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
            settle(&mut site).unwrap();
            let index = String::from_utf8(site.remove("index.html").unwrap()).unwrap();
            assert!(index.contains(&format!("href=\"{page}\">it")), "{index}");
        }
    }

    #[test]
    fn links_that_lead_nowhere_are_named_with_their_page() {
        for link in ["b", "../a", "#gone", "a/b.rs#gone", "a/README.html#gone", "/etc/passwd"] {
            let error = settle(&mut site(&format!("<a href=\"{link}\">it</a>"))).unwrap_err();
            assert!(error.to_string().contains(&format!("index.html: {link}")), "{error}");
        }
    }

    #[test]
    fn pages_and_drawings_are_no_files_to_show() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let text =
            "[a](src/lock.rs#x) [b](../rw-lock/README.md) [c](https://a.b/c.rs) [d](gone.rs)";
        let files = to_files(&root, Path::new("patterns/semaphore"), text);
        assert_eq!(files, ["patterns/semaphore/src/lock.rs"]);
    }
}
