//! Writes `search.json`, the text of the book's pages by section. The browser loads it for the first
//! search, and `docs/theme/ranking.js` ranks the sections.

use anyhow::Context as _;
use serde::Serialize;

use crate::html::{self, Site};

/// These pages repeat or list what other pages explain, so only their titles and keywords are searched.
const LISTS: &[&str] = &[
    "README.html",
    "CHANGELOG.html",
    "benches/README.html",
    "docs/README.html",
    "docs/origin.html",
    "docs/skill/concurrency-cookbook/SKILL.html",
    "patterns/README.html",
    "patterns/more/README.html",
    "consensus/README.html",
    "election/README.html",
    "examples/README.html",
    "tools/README.html",
];

const KEYWORDS: &str = "<!-- keywords:";

#[derive(Serialize)]
struct Page<'a> {
    url: &'a str,
    /// The last `<!-- keywords: -->` comment describes the whole page.
    keywords: String,
    /// The first section has the page's title and introduction.
    sections: Vec<Section>,
}

#[derive(Serialize)]
struct Section {
    id: String,
    heading: String,
    /// Any other such comment describes the section that it is in.
    keywords: String,
    /// The text of each paragraph, list item and table row.
    passages: Vec<String>,
    /// Code blocks are searched, but not quoted in a result.
    code: String,
}

/// Adds the index of the pages at `urls` to the site.
pub(crate) fn add_to(site: &mut Site, urls: &[String]) -> anyhow::Result<()> {
    let mut pages = Vec::new();
    for url in urls {
        let page = page(url, &String::from_utf8_lossy(&site[url]));
        pages.push(page.with_context(|| format!("{url} has no heading"))?);
    }
    site.insert("search.json".to_owned(), serde_json::to_vec(&pages)?);
    Ok(())
}

fn page<'a>(url: &'a str, html: &str) -> Option<Page<'a>> {
    let main = html::between(html, "<main>", "</main>").next()?;
    let (main, end) = main.split_at(main.rfind(KEYWORDS).unwrap_or(main.len()));

    let mut main = main.to_owned();
    for element in ["svg", "script", "style"] {
        main = html::without(&main, &format!("<{element}"), &format!("</{element}>"));
    }
    for level in ["<h2 id=", "<h3 id="] {
        main = main.replace(level, "<h1 id=");
    }
    let mut sections: Vec<_> = main.split("<h1 id=\"").skip(1).filter_map(section).collect();
    if LISTS.contains(&url) {
        sections.truncate(1);
    }
    (!sections.is_empty()).then_some(Page { url, keywords: keywords(end), sections })
}

/// Parses the HTML from the id of one heading to the start of the next heading.
fn section(html: &str) -> Option<Section> {
    let (id, rest) = html.split_once('"')?;
    let (_attributes, rest) = rest.split_once('>')?;
    let (heading, rest) = rest.split_once("</h")?;
    let (_level, body) = rest.split_once('>')?;
    let code: Vec<_> = html::between(body, "<pre>", "</pre>").map(html::text).collect();
    let prose = html::without(body, "<pre>", "</pre>");
    let prose = prose.replace("</li>", "</p>").replace("</tr>", "</p>");
    Some(Section {
        id: id.to_owned(),
        heading: html::text(heading),
        keywords: keywords(body),
        passages: prose.split("</p>").map(html::text).filter(|text| !text.is_empty()).collect(),
        code: code.join(" "),
    })
}

fn keywords(html: &str) -> String {
    html::between(html, KEYWORDS, "-->").map(str::trim).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_page_is_split_into_keywords_and_sections_of_plain_text() {
        let html = r##"<h1>Menu</h1><main><h1 id="locks"><a href="#locks">Locks</a></h1>
            <p>Use an <code>Arc&lt;T&gt;</code>.</p><svg><text>thread 1</text></svg>
            <h2 id="more">More</h2><table><tr><td>a</td><td>b</td></tr><tr><td>c</td></tr></table>
            <pre><code>lock()</code></pre><!-- keywords: guard --><!-- keywords: mutex, share a -> map --></main>"##;
        let expected = json!({
            "url": "locks.html",
            "keywords": "mutex, share a -> map",
            "sections": [
                { "id": "locks", "heading": "Locks", "keywords": "", "passages": ["Use an Arc<T>."], "code": "" },
                { "id": "more", "heading": "More", "keywords": "guard", "passages": ["a b", "c"], "code": "lock()" },
            ],
        });
        assert_eq!(json!(page("locks.html", html)), expected);
    }
}
