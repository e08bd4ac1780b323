//! The `#[test]` attribute that `cargo interleave` substitutes for the built-in one.
//!
//! The command compiles the user's crate with the `interleave` library as its `std`, so the path
//! `::std::runner` in the generated code means `interleave::runner`. The tokens are handled without
//! `syn`, to keep the user's first build short.

use proc_macro::{Delimiter, Group, TokenStream, TokenTree};

/// Turns a test into one that passes the original function to `interleave::runner::run`.
///
/// ```text
/// #[::std::runner::test]   // the built-in attribute
/// #[should_panic]          // this and `#[ignore]` stay here, for the test harness
/// fn name() {
///     #[traced_test]       // other attributes may add code, which belongs to each run
///     fn name() { .. }     // the original function
///     ::std::runner::run(name, Some("")) // the expected panic message, or `None`
/// }
/// ```
#[proc_macro_attribute]
pub fn test(_arguments: TokenStream, item: TokenStream) -> TokenStream {
    let tokens = flatten(item);
    let mut output = parse("#[::std::runner::test]");
    let Some(start) = tokens.iter().position(is_fn_keyword) else {
        output.extend(tokens); // The built-in attribute reports the error.
        return output;
    };
    let keyword = &tokens[start];
    let name = &tokens[start + 1];

    // Each attribute is two tokens: `#` and a group in brackets.
    let attributes = tokens.chunks(2).take_while(|pair| pair[0].to_string() == "#");
    let function = &tokens[2 * attributes.clone().count()..];
    let (outer, inner): (Vec<_>, Vec<_>) = attributes.partition(|pair| is_for_harness(&pair[1]));
    let outer = outer.concat();

    let mut body: TokenStream = inner.concat().into_iter().collect();
    body.extend(function.iter().cloned());
    body.extend(runner_call(name, &outer));

    output.extend(outer);
    output.extend([keyword.clone(), name.clone()]);
    output.extend(parse("()"));
    output.extend([Group::new(Delimiter::Brace, body)]);
    output
}

fn is_for_harness(attribute: &TokenTree) -> bool {
    let TokenTree::Group(attribute) = attribute else { return false };
    let name = flatten(attribute.stream()).first().map(ToString::to_string);
    matches!(name.as_deref(), Some("ignore" | "should_panic"))
}

fn is_fn_keyword(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Ident(word) if word.to_string() == "fn")
}

/// Returns the call `::std::runner::run(name, expected_panic)`.
fn runner_call(name: &TokenTree, attributes: &[TokenTree]) -> TokenStream {
    let mut arguments = TokenStream::from(name.clone());
    arguments.extend(match attributes.iter().find_map(expected_panic) {
        Some(message) => parse(&format!(", ::std::option::Option::Some({message})")),
        None => parse(", ::std::option::Option::None"),
    });

    let mut call = parse("::std::runner::run");
    call.extend([Group::new(Delimiter::Parenthesis, arguments)]);
    call
}

/// If `token` is a `[should_panic]` attribute, returns the literal that the message must contain.
fn expected_panic(token: &TokenTree) -> Option<String> {
    let TokenTree::Group(attribute) = token else { return None };
    let tokens = flatten(attribute.stream());
    if tokens.first()?.to_string() != "should_panic" {
        return None;
    }

    let last = match tokens.last()? {
        // In `should_panic(expected = "text")`, the literal is the third token in the parentheses.
        TokenTree::Group(arguments) => flatten(arguments.stream()).get(2)?.clone(),
        // This is the literal of `should_panic = "text"`, or the bare word `should_panic`.
        last => last.clone(),
    };
    Some(match last {
        TokenTree::Literal(message) => message.to_string(),
        _ => r#""""#.to_owned(), // Every message contains the empty string.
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
