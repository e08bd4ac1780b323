//! Renders source code with line numbers that can be linked to, and finds names and comments in it.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::why::{self, Marked};

/// A page that is generated from a source file.
pub(crate) struct Page {
    pub(crate) path: String,
    pub(crate) title: String,
    pub(crate) markdown: String,
}

/// Returns the Markdown of a whole file's page.
///
/// The first line that declares a name can also be reached by that name, as in `lock.rs#acquire`.
/// The number of a marked line leads to the page that explains it.
pub(crate) fn page(path: &str, text: &str, marks: &[Marked]) -> String {
    let mut numbers = Vec::new();
    let mut seen_names = BTreeSet::new();
    for (number, line) in (1..).zip(text.lines()) {
        let link = match marks.iter().rfind(|mark| mark.lines.contains(&(number - 1))) {
            Some(Marked { page, .. }) => {
                format!("href=\"{page}\" class=\"cb-why\" title=\"{}\"", why::QUESTION)
            }
            None => format!("href=\"#L{number}\""),
        };
        let mut anchors = format!("<a id=\"L{number}\" {link}>{number}</a>");
        if let Some(name) = declared(line)
            && !seen_names.contains(name)
        {
            seen_names.insert(name);
            anchors = format!("<b id=\"{name}\"></b>{anchors}");
        }
        numbers.push(anchors);
    }
    let language = path.rsplit_once('.').map_or("text", |(_, extension)| extension);
    format!("# `{path}`\n\n{}{}", why::index(marks), listing(&numbers, language, text))
}

/// Renders some lines of a Rust file, and marks those in `highlighted`. Both ranges hold indexes.
///
/// `file_index` keeps the ids of the lines unique on a page that shows several files.
pub(crate) fn excerpt(
    text: &str,
    file_index: usize,
    lines: Range<usize>,
    highlighted: Range<usize>,
) -> String {
    let code: Vec<_> = text.lines().skip(lines.start).take(lines.len()).collect();
    let mut numbers = Vec::new();
    for index in lines {
        let class =
            if highlighted.contains(&index) { "class=\"is-reached is-on is-bad\" " } else { "" };
        let number = index + 1;
        numbers.push(format!("<a {class}id=\"l{file_index}-{number}\">{number}</a>"));
    }
    // The language is not `rust`, for which mdBook hides lines that begin with a hash and a space.
    listing(&numbers, "rs", &code.join("\n")) + "\n"
}

fn listing(line_numbers: &[String], language: &str, code: &str) -> String {
    format!(
        "<div class=\"cb-source\">\n<pre class=\"cb-lines\">{}</pre>\n\n\
         ~~~~~~{language}\n{code}\n~~~~~~\n\n</div>\n",
        line_numbers.join("\n"),
    )
}

/// Turns the name of a test into a sentence, such as `It fails` for `it_fails`.
pub(crate) fn title_of_test(name: &str) -> String {
    let mut title = name.replace('_', " ");
    title[..1].make_ascii_uppercase();
    title
}

/// Returns the text of the doc comment at the end of `lines`, ignoring any attributes after it.
pub(crate) fn doc_comment(lines: &[&str]) -> String {
    let reversed = lines.iter().rev().skip_while(|line| line.starts_with("#["));
    let mut comment: Vec<_> =
        reversed.map_while(|line| line.strip_prefix("///")).map(str::trim).collect();
    comment.reverse();
    comment.join("\n")
}

/// Returns the name that a line of Rust declares, such as `acquire` for `pub(crate) async fn acquire(`.
///
/// A keyword counts only with whitespace around it, which rules out `&'static str` and `fn(u8)`. It
/// need not start the line, because macros declare items too.
pub(crate) fn declared(line: &str) -> Option<&str> {
    const KEYWORDS: [&str; 9] =
        ["const", "static", "fn", "struct", "enum", "trait", "type", "mod", "macro_rules!"];

    let code = line.split("//").next()?;
    let mut words = code.split_whitespace().skip_while(|word| !KEYWORDS.contains(word));
    // Keywords can follow each other, as in `const unsafe fn`.
    let after_keywords = words.find(|word| !KEYWORDS.contains(word) && *word != "unsafe")?;
    identifiers(after_keywords).next()
}

/// Splits code into its identifiers, keywords and numbers.
pub(crate) fn identifiers(code: &str) -> impl Iterator<Item = &str> {
    let words = code.split(|letter: char| !letter.is_alphanumeric() && letter != '_');
    words.filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_in_a_declaration_is_found() {
        for (line, name) in [
            ("    pub(crate) async fn acquire(&self) {", Some("acquire")),
            ("const fn zero() -> u8 {", Some("zero")),
            ("pub const unsafe fn from_ptr<'a>(", Some("from_ptr")),
            ("struct Waiter {", Some("Waiter")),
            ("macro_rules! ours {", Some("ours")),
            ("// fn acquire() comes later", None),
            ("    let permit = acquire();", None),
            ("    let name: &'static str = name();", None),
            ("    run: fn(&Scenario),", None),
        ] {
            assert_eq!(declared(line), name, "{line}");
        }
    }

    #[test]
    fn a_line_can_be_linked_to_by_its_number_and_by_the_name_that_it_declares() {
        let page = page("a/b.rs", "use x;\n\nfn y() {}\n", &[]);
        assert!(page.contains("<a id=\"L2\" href=\"#L2\">2</a>\n<b id=\"y\"></b><a id=\"L3\""));
        assert!(page.contains("~~~~~~rs\nuse x;\n\nfn y() {}\n"));
    }
}
