//! Shows a source file as a page, with line numbers that can be linked to.

use std::collections::BTreeSet;

/// Returns the page's Markdown. The first line that declares a name can also be reached by it, as in
/// `lock.rs#acquire`.
pub(crate) fn page(path: &str, text: &str) -> String {
    let (mut numbers, mut names) = (Vec::new(), BTreeSet::new());
    for (at, line) in text.lines().enumerate() {
        let number = at + 1;
        let name = declared(line).filter(|name| names.insert(*name));
        let name = name.map_or(String::new(), |name| format!("<b id=\"{name}\"></b>"));
        numbers.push(format!("{name}<a id=\"L{number}\" href=\"#L{number}\">{number}</a>"));
    }
    let language = path.rsplit_once('.').map_or("text", |(_, extension)| extension);
    let numbers = numbers.join("\n");
    // Not `rust`, for which mdBook hides lines that begin with a hash and a space.
    format!(
        "# `{path}`\n\n<div class=\"cb-source\">\n<pre class=\"cb-lines\">{numbers}</pre>\n\n\
         ~~~~~~{language}\n{text}\n~~~~~~\n\n</div>\n"
    )
}

/// Returns the name that a line of Rust declares, such as `acquire` for `pub(crate) async fn acquire(`.
pub(crate) fn declared(line: &str) -> Option<&str> {
    const KINDS: [&str; 9] =
        ["const", "static", "fn", "struct", "enum", "trait", "type", "mod", "macro_rules"];
    let line = line.split("//").next()?;
    identifiers(line).skip_while(|word| !KINDS.contains(word)).find(|word| !KINDS.contains(word))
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
    fn a_declaration_is_known_by_its_name() {
        for (line, name) in [
            ("    pub(crate) async fn acquire(&self) {", Some("acquire")),
            ("const fn zero() -> u8 {", Some("zero")),
            ("struct Waiter {", Some("Waiter")),
            ("macro_rules! ours {", Some("ours")),
            ("// fn acquire() comes later", None),
            ("    let it = acquire();", None),
        ] {
            assert_eq!(declared(line), name, "{line}");
        }
    }

    #[test]
    fn every_line_has_a_number_and_a_function_its_name() {
        let page = page("a/b.rs", "use x;\n\nfn y() {}\n");
        assert!(page.contains("<a id=\"L2\" href=\"#L2\">2</a>\n<b id=\"y\"></b><a id=\"L3\""));
        assert!(page.contains("~~~~~~rs\nuse x;\n\nfn y() {}\n"));
    }
}
