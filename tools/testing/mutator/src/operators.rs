//! Lists the small changes that can be made to a source file.
//!
//! The operators look only at syntax, and leave it to the compiler to reject a change that makes no
//! sense. They do not look inside macros. No change moves the lines after it, so the line numbers in
//! a mutant's trace are those of the recipe.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use syn::spanned::Spanned;
use syn::visit::{self, Visit};
use syn::{BinOp, Block, Expr, Pat, Stmt};

/// Two statements are swapped only if one of them contains one of these.
const SYNCHRONIZING: [&str; 9] =
    [".lock()", "drop(", ".notif", ".wait", ".wake", ".join(", "send(", "recv(", ".await"];
/// This much more capacity makes a channel unbounded, as far as a test can tell.
const EXTRA_CAPACITY: usize = 1000;
/// The number of characters of a statement that go into a mutant's name.
const MAX_QUOTE: usize = 70;

/// A replacement of some bytes in the body of a function.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Change {
    /// The function, the operator and the text that it applies to. It is unique within the file.
    pub(crate) name: String,
    pub(crate) line: usize,
    pub(crate) body: Range<usize>,
    pub(crate) replaced: Range<usize>,
    pub(crate) replacement: String,
}

pub(crate) fn changes(source: &str) -> syn::Result<Vec<Change>> {
    let mut finder = Finder { source, ..Finder::default() };
    finder.visit_file(&syn::parse_file(source)?);
    Ok(finder.changes)
}

/// Returns the name of the function that contains a line, as it appears in the name of a change.
pub(crate) fn function_at(source: &str, line: usize) -> Option<String> {
    let mut finder = Finder { source, ..Finder::default() };
    finder.visit_file(&syn::parse_file(source).ok()?);
    let mut functions = finder.functions.into_iter();
    functions.rfind(|(_, first_line)| *first_line <= line).map(|(name, _)| name)
}

#[derive(Default)]
struct Finder<'a> {
    source: &'a str,
    changes: Vec<Change>,
    /// The type whose `impl` block is being visited, followed by `::`.
    prefix: String,
    function: String,
    /// The functions that have been visited, each with the number of its first line.
    functions: Vec<(String, usize)>,
    body: Range<usize>,
    guard: Option<Guard<'a>>,
}

/// A variable that holds a lock.
#[derive(Clone, Copy)]
struct Guard<'a> {
    name: &'a str,
    /// The expression that acquired the lock.
    acquire: &'a str,
    is_mutable: bool,
    has_been_used: bool,
}

impl Visit<'_> for Finder<'_> {
    fn visit_item_impl(&mut self, item: &syn::ItemImpl) {
        let name = words(self.text(&item.self_ty)).next().unwrap_or_default();
        self.prefix = format!("{name}::");
        visit::visit_item_impl(self, item);
        self.prefix.clear();
    }

    fn visit_item_fn(&mut self, item: &syn::ItemFn) {
        self.visit_function(&item.sig, &item.block);
    }

    fn visit_impl_item_fn(&mut self, item: &syn::ImplItemFn) {
        self.visit_function(&item.sig, &item.block);
    }

    fn visit_block(&mut self, block: &Block) {
        let outer_guard = self.guard;
        for (index, statement) in block.stmts.iter().enumerate() {
            let rest = &block.stmts[index + 1..];
            if !matches!(statement, Stmt::Item(_)) && !self.is_optional_drop(statement, rest) {
                self.delete(statement);
                self.swap(statement, rest);
                self.unlock_before(statement);
                self.keep_sender(statement);
                self.visit_stmt(statement);
            }
            self.track_guard(statement);
        }
        self.guard = outer_guard;
    }

    fn visit_arm(&mut self, arm: &syn::Arm) {
        if let Some((_, condition)) = &arm.guard {
            self.replace("always", condition, "true");
        }
        visit::visit_arm(self, arm);
    }

    fn visit_expr(&mut self, expr: &Expr) {
        match expr {
            Expr::While(repeat) => {
                let name = format!("`if` for `while {}`", self.quote(&repeat.cond));
                self.add(&name, range(&repeat.while_token), "if");
            }
            Expr::If(branch) if !self.text(&branch.cond).contains("let ") => {
                self.replace("always", &branch.cond, "true");
                // Without an `else`, this would be the same as deleting the statement.
                if branch.else_branch.is_some() {
                    self.replace("never", &branch.cond, "false");
                }
            }
            Expr::Binary(both) if matches!(both.op, BinOp::And(_) | BinOp::Or(_)) => {
                self.keep_either(expr, &both.left, &both.right);
            }
            Expr::Call(call) if call.args.len() == 1 => self.unbound(call),
            Expr::Await(wait) if let Expr::MethodCall(call) = &*wait.base => {
                self.change_method(expr, call);
                return visit::visit_expr_method_call(self, call);
            }
            Expr::MethodCall(call) => self.change_method(expr, call),
            _ => {}
        }
        visit::visit_expr(self, expr);
    }
}

impl<'a> Finder<'a> {
    fn visit_function(&mut self, signature: &syn::Signature, body: &Block) {
        // A `const fn` cannot ask which mutant is selected.
        if signature.ident != "fmt" && signature.constness.is_none() {
            self.function = format!("{}{}", self.prefix, signature.ident);
            self.functions.push((self.function.clone(), signature.span().start().line));
            self.body = range(body);
            self.visit_block(body);
            self.body = 0..0;
        }
    }

    fn delete(&mut self, statement: &Stmt) {
        let can_delete = match statement {
            Stmt::Expr(Expr::If(branch), _) => branch.else_branch.is_none(),
            Stmt::Expr(Expr::While(_) | Expr::ForLoop(_), _) | Stmt::Expr(_, Some(_)) => true,
            Stmt::Local(local) => self.text(&local.pat).starts_with('_'),
            Stmt::Macro(_) => !self.is_assertion(statement),
            _ => false,
        };
        if can_delete {
            self.replace("delete", statement, "");
        }
    }

    fn swap(&mut self, first: &Stmt, rest: &[Stmt]) {
        let Some(second) = rest.first() else { return };
        let synchronizes =
            |statement: &Stmt| SYNCHRONIZING.iter().any(|call| self.text(statement).contains(call));
        let has_effect = |statement: &Stmt| match statement {
            Stmt::Local(_) => synchronizes(statement),
            _ => !self.is_assertion(statement),
        };
        let is_jump = matches!(second, Stmt::Expr(Expr::Return(_) | Expr::Continue(_), _));
        // A waiter needs the lock, so it cannot tell when the lock's holder notified it.
        let only_moves_notify = self.guard.is_some() && (is_notify(first) || is_notify(second));
        let can_matter = has_effect(first) && has_effect(second) && !is_jump && !only_moves_notify;
        if can_matter && (synchronizes(first) || synchronizes(second)) {
            let between = &self.source[range(first).end..range(second).start];
            let swapped = format!("{}{between}{}", self.text(second), self.text(first));
            let name = format!("swap `{}` and `{}`", self.quote(first), self.quote(second));
            self.add(&name, range(first).start..range(second).end, &swapped);
        }
    }

    /// Releases the lock and acquires it again, between two statements that use it.
    fn unlock_before(&mut self, statement: &Stmt) {
        let Some(guard) = self.guard else { return };
        if !words(self.text(statement)).any(|word| word == guard.name) || self.unlocks(statement) {
            return;
        }
        if guard.has_been_used {
            let Guard { name, acquire, .. } = guard;
            let binding = if guard.is_mutable { "" } else { "let " };
            let text =
                format!("drop({name}); {binding}{name} = {acquire}; {}", self.text(statement));
            self.replace("unlock before", statement, &text);
        }
        self.guard = Some(Guard { has_been_used: true, ..guard });
    }

    fn track_guard(&mut self, statement: &Stmt) {
        if self.unlocks(statement) {
            self.guard = None;
        } else if let Stmt::Local(local) = statement
            && let (Pat::Ident(variable), Some(init)) = (&local.pat, &local.init)
            && self.text(&init.expr).ends_with(".lock()")
        {
            self.guard = Some(Guard {
                name: self.text(&variable.ident),
                acquire: self.text(&init.expr),
                is_mutable: variable.mutability.is_some(),
                has_been_used: false,
            });
        }
    }

    /// Leaks a clone of a new channel's sender, so that the channel never closes.
    fn keep_sender(&mut self, statement: &Stmt) {
        if let Stmt::Local(local) = statement
            && let (Pat::Tuple(ends), Some(init)) = (&local.pat, &local.init)
            && let (Some(Pat::Ident(sender)), Expr::Call(call)) = (ends.elems.first(), &*init.expr)
            && self.creates_channel(call)
        {
            let text = self.text(statement);
            let leaking = format!("{text} ::core::mem::forget({}.clone());", sender.ident);
            self.replace("keep the sender of", statement, &leaking);
        }
    }

    fn unbound(&mut self, call: &syn::ExprCall) {
        let capacity = self.text(&call.args[0]);
        // A channel with a capacity of 1 carries a single reply or wakeup.
        if self.creates_channel(call) && capacity != "1" {
            let function = self.text(&call.func);
            let text = format!("{function}(usize::saturating_add({capacity}, {EXTRA_CAPACITY}))");
            self.replace("no bound in", call, &text);
        }
    }

    /// Replaces `whole`, which is a method call together with its `.await` if it has one.
    fn change_method(&mut self, whole: &Expr, call: &syn::ExprMethodCall) {
        let method = match self.text(&call.method) {
            "notify_all" | "notify_waiters" => "notify_one",
            "send" => "try_send",
            "min" | "max" if call.args.len() == 1 => {
                return self.keep_either(whole, &call.receiver, &call.args[0]);
            }
            _ => return,
        };
        let before = &self.source[range(call).start..range(&call.method).start];
        let after = &self.source[range(&call.method).end..range(call).end];
        self.replace(&format!("`{method}` in"), whole, &format!("{before}{method}{after}"));
    }

    fn keep_either(&mut self, whole: &Expr, left: &Expr, right: &Expr) {
        for (kept, dropped) in [(left, right), (right, left)] {
            let name = format!("drop `{}` from `{}`", self.quote(dropped), self.quote(whole));
            self.add(&name, range(whole), self.text(kept));
        }
    }

    /// Returns `true` for a `drop` that ends its block, or an unlock that only a notification
    /// follows. No test could notice a change to those.
    fn is_optional_drop(&self, statement: &Stmt, rest: &[Stmt]) -> bool {
        let is_plain = |later: &Stmt| match later {
            Stmt::Expr(_, None) if !self.text(later).contains('.') => true,
            _ => self.text(later).contains(".notify_"),
        };
        if self.unlocks(statement) {
            !rest.is_empty() && rest.iter().all(is_plain)
        } else {
            rest.is_empty() && self.text(statement).starts_with("drop(")
        }
    }

    fn unlocks(&self, statement: &Stmt) -> bool {
        self.guard.is_some_and(|guard| self.text(statement) == format!("drop({});", guard.name))
    }

    fn creates_channel(&self, call: &syn::ExprCall) -> bool {
        words(self.text(&call.func))
            .any(|word| ["bounded", "channel", "sync_channel"].contains(&word))
    }

    fn is_assertion(&self, statement: &Stmt) -> bool {
        self.text(statement).trim_start_matches("debug_").starts_with("assert")
    }

    fn replace(&mut self, operator: &str, node: &impl Spanned, replacement: &str) {
        self.add(&format!("{operator} `{}`", self.quote(node)), range(node), replacement);
    }

    fn add(&mut self, description: &str, replaced: Range<usize>, replacement: &str) {
        // The value of a constant is an expression too, but it is not in a function.
        if self.body.is_empty() {
            return;
        }
        let mut name = format!("{}: {description}", self.function);
        let namesakes = self.changes.iter().filter(|other| other.name.starts_with(&name)).count();
        if namesakes > 0 {
            name += &format!(" #{}", namesakes + 1);
        }

        let breaks = |text: &str| text.matches('\n').count();
        let lost_breaks =
            breaks(&self.source[replaced.clone()]).saturating_sub(breaks(replacement));
        self.changes.push(Change {
            name,
            line: breaks(&self.source[..replaced.start]) + 1,
            body: self.body.clone(),
            replaced,
            replacement: replacement.to_owned() + &"\n".repeat(lost_breaks),
        });
    }

    /// Returns the start of a node's text, on one line and without comments.
    fn quote(&self, node: &impl Spanned) -> String {
        // The body of an `if` or a loop can be edited without renaming its mutant.
        let head = self.text(node).split(" {\n").next().unwrap_or_default();
        let code = head.lines().filter_map(|line| line.split("//").next());
        let parts: Vec<_> = code.flat_map(str::split_whitespace).collect();
        parts.join(" ").chars().take(MAX_QUOTE).collect()
    }

    fn text(&self, node: &impl Spanned) -> &'a str {
        &self.source[range(node)]
    }
}

fn is_notify(statement: &Stmt) -> bool {
    let Stmt::Expr(Expr::MethodCall(call), _) = statement else { return false };
    call.method.to_string().starts_with("notify_")
}

fn range(node: &impl Spanned) -> Range<usize> {
    node.span().byte_range()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character: char| !character.is_alphanumeric() && character != '_')
}

#[cfg(test)]
mod tests {
    use super::changes;

    const SOURCE: &str = "impl Queue {
        fn pop(&self) -> Job {
            assert!(self.is_open);
            let mut state = self.state.lock();
            while state.is_empty() && !state.closed {
                self.not_empty.wait(&mut state);
            }
            let job = state.pop();
            drop(state);
            self.not_full.notify_all();
            job
        }
    }";

    /// The files in `harmless` and the book's marks depend on these names.
    #[test]
    fn a_change_is_named_by_its_function_and_its_text() {
        let changes = changes(SOURCE).unwrap();
        let names = changes.iter().filter_map(|change| change.name.strip_prefix("Queue::pop: "));
        assert_eq!(
            names.filter(|name| !name.starts_with("swap")).collect::<Vec<_>>(),
            [
                "delete `while state.is_empty() && !state.closed`",
                "`if` for `while state.is_empty() && !state.closed`",
                "drop `!state.closed` from `state.is_empty() && !state.closed`",
                "drop `state.is_empty()` from `state.is_empty() && !state.closed`",
                "delete `self.not_empty.wait(&mut state);`",
                "unlock before `self.not_empty.wait(&mut state);`",
                "unlock before `let job = state.pop();`",
                "delete `self.not_full.notify_all();`",
                "`notify_one` in `self.not_full.notify_all()`",
            ]
        );
    }

    #[test]
    fn no_change_moves_the_lines_after_it() {
        for change in changes(SOURCE).unwrap() {
            let mut mutated = SOURCE.to_owned();
            mutated.replace_range(change.replaced, &change.replacement);
            assert_eq!(mutated.lines().count(), SOURCE.lines().count(), "{}", change.name);
        }
    }
}
