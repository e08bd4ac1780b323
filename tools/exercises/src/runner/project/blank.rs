//! Generates the reader's starting file from a recipe: its public items, with `todo!()` as bodies.
//!
//! A type that has only public parts is given as it is. A struct with private fields is the reader's
//! to design, and is emptied. This reads lines instead of parsing Rust, which is enough for files
//! that rustfmt has formatted, and keeps their comments and layout.

use std::mem;

const INDENT: &str = "    ";

/// Returns the public part of `source`, below a module comment that consists of `introduction`.
pub(super) fn starting_file(introduction: &str, source: &str) -> String {
    let items = split_items(source);
    let blanked: Vec<_> = items.iter().filter_map(|item| blank(item, &items)).collect();
    let code = blanked.join("\n\n");

    let mut file = String::new();
    for line in introduction.lines() {
        file += format!("//! {line}").trim_end();
        file += "\n";
    }
    file += "\n";
    for import in items.iter().filter_map(|item| needed_import(&item.code, &code)) {
        file += &format!("{import}\n");
    }
    format!("{}\n\n{code}\n", file.trim_end())
}

/// An item of a file, or of an `impl` block.
#[derive(Default)]
struct Item {
    /// Its doc comment and its attributes, each line with its line break.
    docs: String,
    code: String,
}

impl Item {
    /// Returns the code before the first brace, such as the signature of a function.
    fn head(&self) -> &str {
        self.code.split('{').next().unwrap_or_default()
    }

    /// Returns the code between the outermost braces.
    fn body(&self) -> &str {
        let rest = self.code.split_once('{').map_or("", |(_, rest)| rest);
        rest.rsplit_once('}').map_or("", |(body, _)| body)
    }

    /// Returns the name of the public struct or enum that this item defines, if it does.
    fn public_type(&self) -> Option<&str> {
        let rest = self.code.strip_prefix("pub struct ").or(self.code.strip_prefix("pub enum "))?;
        words(rest).next()
    }

    fn is_public(&self) -> bool {
        self.code.trim_start().starts_with("pub ")
    }

    fn is_function(&self) -> bool {
        words(self.head()).any(|word| word == "fn")
    }

    fn has_private_fields(&self) -> bool {
        let is_private = |line: &str| !line.trim_start().starts_with("pub ");
        let mut fields = code_lines(self.body()).filter(|line| !line.trim().is_empty());
        self.code.starts_with("pub struct ") && fields.any(is_private)
    }

    fn unchanged(&self) -> String {
        format!("{}{}", self.docs, self.code)
    }

    fn with_body(&self, body: &str) -> String {
        let indent = &self.code[..self.code.len() - self.code.trim_start().len()];
        format!("{}{}{{\n{body}\n{indent}}}", self.docs, self.head())
    }
}

/// Returns what remains of an item of the file in the starting file, apart from imports.
fn blank(item: &Item, file: &[Item]) -> Option<String> {
    if item.code.starts_with("impl") {
        let mentions = |name| words(item.head()).any(|word| word == name);
        let target = file.iter().find(|other| other.public_type().is_some_and(mentions))?;
        blank_impl(item, target)
    } else if !item.is_public() || item.code.starts_with("pub use ") {
        None
    } else if item.code.starts_with("pub fn scoped_") {
        // These only start the same code on other threads, and no project asks for them.
        None
    } else if item.is_function() && item.head().contains("-> impl") {
        // With `todo!()` as its body, the compiler could not infer the type that it returns.
        Some(item.unchanged())
    } else if item.is_function() {
        Some(item.with_body(&format!("{INDENT}todo!()")))
    } else if item.has_private_fields() {
        Some(item.with_body(&placeholder_fields(item.head())))
    } else {
        Some(item.unchanged())
    }
}

/// Returns what remains of an `impl` block for the public type `target`.
fn blank_impl(block: &Item, target: &Item) -> Option<String> {
    let implements = |name| block.head().contains(&format!("{name} for "));
    let is_trait = implements("");
    if is_trait && (!target.has_private_fields() || implements("Debug")) {
        return Some(block.unchanged());
    }
    // Not every design needs a destructor, and one that panics would abort the tests.
    if implements("Drop") {
        return None;
    }

    let mut members = Vec::new();
    for member in split_items(block.body()).iter().filter(|member| is_trait || member.is_public()) {
        let todo = member.with_body(&format!("{INDENT}{INDENT}todo!()"));
        members.push(if member.is_function() { todo } else { member.unchanged() });
    }
    (!members.is_empty()).then(|| block.with_body(&members.join("\n\n")))
}

/// Returns the body of an emptied struct, which has to use the type parameters in `head`.
fn placeholder_fields(head: &str) -> String {
    let Some((_, generics)) = head.split_once('<') else {
        return format!("{INDENT}// Add your fields here.");
    };
    let parameters = generics.trim_end().trim_end_matches('>').replace("'a", "&'a ()");
    let field = format!("placeholder: std::marker::PhantomData<({parameters},)>");
    format!("{INDENT}// Replace this with your fields.\n{INDENT}{field},")
}

/// Reduces a `use` item to the names that occur in `code`, so that it gives away no design.
fn needed_import(import: &str, code: &str) -> Option<String> {
    if import.starts_with("pub use ") {
        return Some(import.to_owned());
    }
    let path = import.strip_prefix("use ")?.trim_end_matches(['}', ';']);
    let (prefix, list) = path.split_once("::{").or(path.rsplit_once("::"))?;

    let is_needed = |name: &&str| {
        let name = if *name == "self" { words(prefix).last().unwrap_or_default() } else { name };
        code_lines(code).flat_map(words).any(|word| word == name)
    };
    match list.split(',').map(str::trim).filter(is_needed).collect::<Vec<_>>()[..] {
        [] => None,
        ["self"] => Some(format!("use {prefix};")),
        [name] => Some(format!("use {prefix}::{name};")),
        ref names => Some(format!("use {prefix}::{{{}}};", names.join(", "))),
    }
}

/// Splits code into items. One ends with a semicolon or a brace, once all its braces are closed.
fn split_items(source: &str) -> Vec<Item> {
    let mut items = Vec::new();
    let mut item = Item::default();
    // The reader's file has no features, so it needs no attribute that depends on one.
    for line in source.lines().filter(|line| !line.starts_with("#[cfg_attr(feature")) {
        let text = line.trim_start();
        let is_before_code = item.code.is_empty();
        if is_before_code && (text.starts_with("///") || text.starts_with("#[")) {
            item.docs += &format!("{line}\n");
        } else if !is_before_code || !(text.is_empty() || text.starts_with("//")) {
            item.code += line;
            if is_complete(&item.code) {
                items.push(mem::take(&mut item));
            } else {
                item.code += "\n";
            }
        }
    }
    items
}

fn is_complete(item: &str) -> bool {
    let code: String = code_lines(item).collect();
    code.trim_end().ends_with([';', '}']) && code.matches('{').count() == code.matches('}').count()
}

/// Returns the lines of `source` without their comments.
fn code_lines(source: &str) -> impl Iterator<Item = &str> {
    source.lines().filter_map(|line| line.split("//").next())
}

fn words(code: &str) -> impl Iterator<Item = &str> {
    code.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .filter(|word| !word.is_empty())
}
