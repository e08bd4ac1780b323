//! The `#[test]` attribute that `cargo interleave` substitutes for the built-in one.

use proc_macro::{Delimiter, Group, TokenStream, TokenTree};

/// Turns a test into one that passes the original function to `interleave::runner::run`.
///
/// ```text
/// #[::std::runner::test]   // the built-in attribute
/// #[should_panic]          // all other attributes stay here
/// fn name() {
///     fn name() { .. }     // the original function
///     ::std::runner::run(name, Some(""))
/// }
/// ```
#[proc_macro_attribute]
pub fn test(_arguments: TokenStream, item: TokenStream) -> TokenStream {
    let tokens = flatten(item);
    let mut output = parse("#[::std::runner::test]");
    let is_fn =
        |token: &TokenTree| matches!(token, TokenTree::Ident(word) if word.to_string() == "fn");
    let Some(start) = tokens.iter().position(is_fn) else {
        output.extend(tokens); // The built-in attribute reports the error.
        return output;
    };
    let (attributes, function) = tokens.split_at(start);
    let name = &function[1];

    let mut arguments = TokenStream::from(name.clone());
    arguments.extend(match attributes.iter().find_map(expected_panic) {
        Some(message) => parse(&format!(", ::std::option::Option::Some({message})")),
        None => parse(", ::std::option::Option::None"),
    });
    let mut body: TokenStream = function.iter().cloned().collect();
    body.extend(parse("::std::runner::run"));
    body.extend([Group::new(Delimiter::Parenthesis, arguments)]);

    output.extend(attributes.iter().chain(&function[..2]).cloned());
    output.extend(parse("()"));
    output.extend([Group::new(Delimiter::Brace, body)]);
    output
}

/// If `token` is a `[should_panic]` attribute, returns the literal that the message must contain.
fn expected_panic(token: &TokenTree) -> Option<String> {
    let TokenTree::Group(attribute) = token else { return None };
    let tokens = flatten(attribute.stream());
    if tokens.first()?.to_string() != "should_panic" {
        return None;
    }
    let last = match tokens.last()? {
        TokenTree::Group(arguments) => flatten(arguments.stream()).get(2)?.clone(),
        last => last.clone(),
    };
    Some(match last {
        TokenTree::Literal(message) => message.to_string(),
        _ => r#""""#.to_owned(),
    })
}

/// Removes the invisible groups that `macro_rules!` puts around its arguments.
fn flatten(stream: TokenStream) -> Vec<TokenTree> {
    let ungroup = |token| match token {
        TokenTree::Group(group) if group.delimiter() == Delimiter::None => flatten(group.stream()),
        token => vec![token],
    };
    stream.into_iter().flat_map(ungroup).collect()
}

fn parse(code: &str) -> TokenStream {
    code.parse().expect("the code is valid Rust")
}
