//! Turns call stacks into the chain of awaits at which a future is waiting.

use std::fs;

/// The return addresses of a call stack, innermost first.
#[derive(Clone, Debug, Eq, Hash, PartialEq)]
pub(crate) struct Stack(Vec<usize>);

/// One line of a trace.
#[derive(Debug, PartialEq)]
pub(crate) struct Line {
    pub(crate) location: String,
    pub(crate) text: String,
}

impl Stack {
    pub(crate) fn capture() -> Self {
        let mut addresses = Vec::new();
        walk_stack(|frame| {
            addresses.push(frame.ip() as usize);
            true
        });
        Self(addresses)
    }

    /// Returns the source lines that are worth showing, outermost first.
    fn lines(&self) -> Vec<Line> {
        let mut lines = Vec::new();
        for &address in &self.0 {
            backtrace::resolve(address as *mut _, |symbol| {
                if let (Some(file), Some(number)) = (symbol.filename(), symbol.lineno()) {
                    lines.extend(source_line(&file.to_string_lossy(), number));
                }
            });
        }
        lines.dedup();
        lines.reverse();
        lines
    }
}

/// Like `backtrace::trace`, but does not wait for that crate's global lock.
///
/// Another test can hold the lock for seconds while it looks up source lines. A run on the real
/// clock that was blocked for so long would fail with timeouts of its own.
#[cfg(unix)]
#[expect(unsafe_code, reason = "`backtrace` has no safe function without the lock")]
fn walk_stack(visit: impl FnMut(&backtrace::Frame) -> bool) {
    // SAFETY: On Unix this only calls the system's unwinder, which is thread safe.
    unsafe { backtrace::trace_unsynchronized(visit) }
}

#[cfg(not(unix))]
fn walk_stack(visit: impl FnMut(&backtrace::Frame) -> bool) {
    backtrace::trace(visit);
}

/// Returns the awaits at which a poll ended, given the stacks at which it used its waker.
///
/// The last use counts, because an earlier one may belong to an await that has finished. The
/// exception is the timer of a `timeout` or `select!`, whose chain is a prefix of the one before.
pub(crate) fn await_chain(stacks: &[Stack]) -> Vec<Line> {
    let chains = stacks.iter().map(Stack::lines);
    let chain = chains.reduce(|before, next| if before.starts_with(&next) { before } else { next });
    chain.unwrap_or_default()
}

/// Formats a location as `bank.rs:42`, or as `bb8-0.9.1/src/api.rs:42` in a dependency.
pub(crate) fn location(file: &str, number: u32) -> String {
    let file = file.replace('\\', "/");
    let name = file.rsplit('/').next().unwrap_or(&file);
    format!("{}:{number}", path_in_dependency(&file).unwrap_or(name))
}

/// Returns the trace line for a stack frame, or `None` if the frame is not worth showing.
///
/// Traces show all of the user's lines, and the awaits in dependencies other than tokio.
fn source_line(file: &str, number: u32) -> Option<Line> {
    let file = file.replace('\\', "/");
    let this_crate = concat!(env!("CARGO_MANIFEST_DIR"), "/src/").replace('\\', "/");
    let hidden = ["/rustc/", "/rustlib/", "/tokio-1.", "/tokio/src/", &this_crate];
    let is_rust = file.rsplit('.').next() == Some("rs");
    if !is_rust || hidden.iter().any(|part| file.contains(part)) {
        return None;
    }

    let source = fs::read_to_string(&file).unwrap_or_default();
    let text = expression(&source, number);
    let is_shown = path_in_dependency(&file).is_none() || text.contains(".await");
    is_shown.then(|| Line { location: location(&file, number), text })
}

/// Returns a line together with the start of its expression, because `.await` often comes last.
///
/// A method chain is joined, and arguments that span several lines are abbreviated as `..`.
fn expression(source: &str, number: u32) -> String {
    let indentation = |line: &str| line.find(|letter: char| !letter.is_whitespace());
    let lines: Vec<_> = source.lines().take(number as usize).collect();
    let mut above = lines.into_iter().rev();
    let mut text = String::new();
    let mut next = above.next();
    while let Some(line) = next {
        text.insert_str(0, line.trim());
        next = if text.starts_with('.') {
            above.next()
        } else if text.starts_with([')', ']', '}']) {
            text.insert_str(0, "..");
            above.find(|opening| indentation(opening) == indentation(line))
        } else {
            None
        };
    }
    text
}

/// Returns the path from the crate's folder onwards, if the file is one that cargo has downloaded.
fn path_in_dependency(file: &str) -> Option<&str> {
    if let Some((_, in_registries)) = file.split_once("/registry/src/") {
        return in_registries.split_once('/').map(|(_registry, path)| path);
    }
    file.split_once("/git/checkouts/").map(|(_, path)| path)
}
