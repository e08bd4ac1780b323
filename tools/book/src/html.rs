//! Small operations on the HTML that mdBook writes. It escapes `<` in text, so every `<` starts a tag.

use std::collections::BTreeMap;

/// Every file of the finished book, by its path.
pub(crate) type Site = BTreeMap<String, Vec<u8>>;

/// Starts a page that needs the full width. It uses variables from mdBook's page template.
///
/// The page may have been laid out with its sidebar already, and must not slide sideways under the
/// reader's pointer. The class `sidebar-resizing` turns mdBook's animation off, and measuring the
/// page applies the change while it is off.
pub(crate) const HIDE_SIDEBAR: &str = "<script>
html.classList.add('sidebar-resizing');
sidebar_toggle.checked = false;
html.classList.remove('sidebar-visible');
html.getBoundingClientRect();
html.classList.remove('sidebar-resizing');
</script>

";

/// Escapes text for use between tags.
pub(crate) fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

/// Removes every range from `start` to the next `end`, including both.
pub(crate) fn without(html: &str, start: &str, end: &str) -> String {
    let mut kept = String::new();
    let mut rest = html;
    while let Some((before, inside)) = rest.split_once(start) {
        kept += before;
        rest = inside.split_once(end).map_or("", |(_, after)| after);
    }
    kept + rest
}

/// Returns the text between each `start` and the next `end`.
pub(crate) fn between<'a>(
    html: &'a str,
    start: &'a str,
    end: &'a str,
) -> impl Iterator<Item = &'a str> {
    html.split(start).skip(1).filter_map(move |rest| rest.split(end).next())
}

/// Returns the text that a browser would show, on one line.
pub(crate) fn text(html: &str) -> String {
    let html = html.replace("</td>", " ").replace("</th>", " ");
    let text = without(&without(&html, "<!--", "-->"), "<", ">");
    let text = text.replace("&lt;", "<").replace("&gt;", ">").replace("&quot;", "\"");
    let text = text.replace("&nbsp;", " ").replace("&amp;", "&");
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
