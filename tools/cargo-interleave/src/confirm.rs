//! Reproduces a failure without the checker: on real threads, with sleeps where threads were
//! preempted, and on real sockets, whose reads and writes are cut as in the trace.
//!
//! The user's files are not touched. The workspace is compiled from a mirror under `target/`, which
//! consists of edited copies of the files with sleeps and symbolic links to everything else.

// This file is compiled on its own. It is a module only so that clippy and rustfmt check it.
#[cfg(all(clippy, target_os = "linux"))]
mod preload;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, TryLockError};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, io};

use anyhow::{Context as _, Result, ensure};
use proc_macro2::{LineColumn, Span};
use syn::spanned::Spanned as _;
use syn::visit::{self, Visit};
use syn::{Arm, Block, Expr, ExprAwait, ExprClosure, ExprMethodCall, Stmt};

use crate::mirror::mirror;
use crate::{FAILED, Workspace, exit_code, output, tool, watchdog, wrapper};

/// The variable that tells the wrapper where the mirror is.
pub(crate) const MIRROR: &str = "INTERLEAVE_MIRROR";

/// The variable with a hash of the edited files. Cargo rebuilds the workspace when it changes.
const EDITS: &str = "INTERLEAVE_EDITS";

/// The variable that tells the harness where the library that cuts reads and writes is.
const PRELOAD: &str = "INTERLEAVE_PRELOAD";

/// The statement that is inserted. It sleeps half of the time, for up to 8 ms. If every thread
/// always slept equally long, they would keep their usual order.
const SLEEP: &str = "{ extern crate std; \
    let random = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 0); \
    std::thread::sleep(std::time::Duration::from_micros((random % 16_000).saturating_sub(8_000))); };";

/// What a task awaits where it has yielded. Half of the time, this lets the other tasks run for up
/// to 8 ms. It needs no timer, so it works on every runtime.
const YIELD: &str = "{ extern crate std; \
    let random = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 0); \
    let pause = std::time::Duration::from_micros((random % 16_000).saturating_sub(8_000)); \
    let end = std::time::Instant::now() + pause; \
    std::future::poll_fn(move |context| if std::time::Instant::now() < end { \
        context.waker().wake_by_ref(); std::task::Poll::Pending \
    } else { std::task::Poll::Ready(()) }) }";

/// How long the test is repeated, and how long one run may take before it counts as hanging.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Makes `cargo` compile the workspace with a sleep at each `FILE:LINE[:COLUMN]` in `pauses`. The
/// other entries, such as `read=3/12`, are for the sockets. `confirm/preload.rs` explains them.
///
/// All `confirm` commands share one mirror, so the caller must hold the returned lock until the
/// test has ended.
pub(crate) fn prepare(
    cargo: &mut Command,
    workspace: &Workspace,
    pauses: &[String],
) -> Result<File> {
    let is_for_sockets =
        |pause: &String| matches!(pause.split('=').next(), Some("read" | "write" | "slow"));
    let (sockets, lines): (Vec<_>, Vec<_>) = pauses.iter().cloned().partition(is_for_sockets);
    let edited = edit_files(workspace, &lines)?;

    let directory = workspace.scratch.join("confirm");
    let lock = lock(&directory)?;
    if !sockets.is_empty() {
        cargo.env(PRELOAD, build_preload(&directory)?).env("INTERLEAVE_SOCKETS", sockets.join(" "));
    }
    let sources = directory.join("mirror");
    if sources.exists() {
        fs::remove_dir_all(&sources)?;
    }
    mirror(&workspace.root, &sources, &edited)?;
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&edited);
    cargo.env("RUSTC_WORKSPACE_WRAPPER", env::current_exe()?);
    cargo.env(MIRROR, sources).env(EDITS, hash.to_string());
    // In the user's own target directory, binaries and cdylibs would be replaced by ones that
    // sleep.
    cargo.env("CARGO_TARGET_DIR", directory.join("target"));
    cargo.env("CARGO_BUILD_BUILD_DIR", directory.join("target"));
    eprintln!("Compiling the test with sleeps in {}.", directory.display());
    Ok(lock)
}

/// Compiles the library that cuts reads and writes, and returns its path.
fn build_preload(directory: &Path) -> Result<PathBuf> {
    let source = directory.join("preload.rs");
    fs::write(&source, include_str!("confirm/preload.rs"))?;
    let library = source.with_extension("so");
    let mut rustc = tool("RUSTC", "rustc");
    rustc.args(["--edition=2024", "--crate-type=cdylib", "--cap-lints=allow", "-o"]);
    output(rustc.arg(&library).arg(source))?;
    Ok(library)
}

/// Returns the source with sleeps for each file that `pauses` names.
fn edit_files(workspace: &Workspace, pauses: &[String]) -> Result<BTreeMap<PathBuf, String>> {
    let mut positions = BTreeMap::<PathBuf, Vec<Position>>::new();
    for pause in pauses {
        let (file, position) =
            parse_pause(pause).with_context(|| format!("`{pause}` is not FILE:LINE[:COLUMN]"))?;
        let file = workspace.root.join(file).canonicalize();
        let file = file.with_context(|| format!("cannot find `{pause}` in the workspace"))?;
        ensure!(file.starts_with(&workspace.root), "`{pause}` is outside the workspace");
        positions.entry(file).or_default().push(position);
    }

    let mut edited = BTreeMap::new();
    for (file, positions) in positions {
        let source = insert_sleeps(&fs::read_to_string(&file)?, &positions);
        let source = source.with_context(|| format!("cannot add a sleep to {}", file.display()))?;
        edited.insert(file, source);
    }
    Ok(edited)
}

/// Takes the lock on the mirror, and tells the user if that means waiting.
fn lock(directory: &Path) -> io::Result<File> {
    fs::create_dir_all(directory)?;
    let file = File::create(directory.join("lock"))?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            eprintln!("Waiting for another `cargo interleave confirm` to end.");
            file.lock()?;
        }
        Err(TryLockError::Error(error)) => return Err(error),
    }
    Ok(file)
}

/// Compiles a crate of the workspace from the mirror instead of from the user's files.
///
/// Cargo passes relative paths to rustc, so it is enough to change the working directory.
pub(crate) fn compile(rustc: &str, args: &[String]) -> Result<ExitCode> {
    let mut rustc = Command::new(rustc);
    rustc.args(args).arg("--cap-lints=allow").current_dir(env::var(MIRROR)?);
    let status = rustc.status()?;
    if status.success()
        && let Some(output) = wrapper::output_path(args)
    {
        // This line in the dependency file makes cargo rebuild the crate when the sleeps change.
        let mut dependencies = File::options().append(true).open(output.with_extension("d"))?;
        writeln!(dependencies, "# env-dep:{EDITS}={}", env::var(EDITS)?)?;
    }
    Ok(exit_code(status))
}

/// Runs a test until it fails or hangs, or until the timeout. Returns the command's exit status.
pub(crate) fn repeat(mut test: Command) -> Result<u8> {
    let start = Instant::now();
    let mut runs = 0;
    test.stdout(Stdio::null()).stderr(Stdio::piped()).env("RUST_BACKTRACE", "0");
    if let Some(library) = env::var_os(PRELOAD) {
        test.env("LD_PRELOAD", library);
    }
    while start.elapsed() < TIMEOUT {
        runs += 1;
        let Some(output) = watchdog::run(&mut test, TIMEOUT)? else {
            report_hang(runs);
            return Ok(FAILED);
        };
        if !output.status.success() {
            println!("{}\n", String::from_utf8_lossy(&output.stderr).trim());
            println!("confirmed: on real threads, the test failed in run {runs}\n");
            return Ok(FAILED);
        }
    }
    println!("not confirmed: on real threads, the test passed {runs} times.");
    println!("Sleeps cannot force every schedule. Try adding other lines of the trace.");
    Ok(0)
}

/// Tells the user that the run with this number did not end within the timeout.
fn report_hang(run: usize) {
    let seconds = TIMEOUT.as_secs();
    if run == 1 {
        // No run has ended, so the test may simply be slow.
        println!("unclear: on real threads, the first run did not end within {seconds} s.");
        println!("That confirms a hang only if the test is faster under `cargo test`.\n");
    } else {
        println!("confirmed: on real threads, run {run} did not end within {seconds} s\n");
    }
}

/// A line, and a column in it if one was given. Both start at 1.
#[derive(Clone, Copy)]
struct Position {
    line: usize,
    column: Option<usize>,
}

impl Position {
    /// Converts to the parser's form, whose columns start at 0. Without a column, this is the start
    /// of the line's code.
    fn in_source(self, source: &str) -> LineColumn {
        let column = match self.column {
            Some(column) => column.saturating_sub(1),
            // A line that does not exist is in no function, whatever the column.
            None => indentation(source, self.line).unwrap_or(0),
        };
        LineColumn { line: self.line, column }
    }
}

fn indentation(source: &str, line_number: usize) -> Option<usize> {
    let line = source.lines().nth(line_number.checked_sub(1)?)?;
    Some(line.len() - line.trim_start().len())
}

/// Splits `FILE:LINE[:COLUMN]` into the file and the position.
fn parse_pause(pause: &str) -> Option<(&str, Position)> {
    let mut parts = pause.split(':');
    let file = parts.next()?;
    let line = parts.next()?.parse().ok()?;
    let column = parts.next().map(str::parse).transpose().ok()?;
    Some((file, Position { line, column }))
}

/// Returns `source` with sleeps around each position. All lines keep their numbers.
fn insert_sleeps(source: &str, positions: &[Position]) -> Result<String> {
    let mut insertions = Vec::new();
    for site in find_sites(source, positions)? {
        match site {
            Site::Before(start) => insertions.push((start, SLEEP.to_owned())),
            Site::Around(start, end) => {
                insertions.push((start, format!("{{ {SLEEP} ")));
                insertions.push((end, " }".to_owned()));
            }
            // Unlike a block, a tuple keeps the temporaries that the future borrows.
            Site::Await(start, end) => {
                insertions.push((start, "(".to_owned()));
                insertions.push((end, format!(", {YIELD}.await).0")));
            }
        }
    }

    // Insert from the end, so that the remaining offsets stay valid.
    insertions.sort_by_key(|(offset, _)| *offset);
    let mut source = source.to_owned();
    for (offset, text) in insertions.iter().rev() {
        source.insert_str(*offset, text);
    }
    Ok(source)
}

/// Parses `source`, and returns the places for sleeps that are closest to the positions.
fn find_sites(source: &str, positions: &[Position]) -> Result<BTreeSet<Site>> {
    let file = syn::parse_file(source)?;
    let mut sites = BTreeSet::new();
    for position in positions {
        let mut finder = SiteFinder { position: position.in_source(source), sites: Vec::new() };
        finder.visit_file(&file);
        ensure!(!finder.sites.is_empty(), "line {} is not in a function", position.line);
        sites.extend(finder.sites);
    }
    Ok(sites)
}

/// A place for a sleep, in byte offsets.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Site {
    /// Before the statement that starts here.
    Before(usize),
    /// Before this expression, in a new block around it.
    Around(usize, usize),
    /// Between creating this future and awaiting it, where the task yields instead of sleeping.
    Await(usize, usize),
}

/// Walks the syntax tree to find the places for sleeps that are closest to a position.
///
/// A nested block, closure or match arm that contains the position replaces the sites found so far.
struct SiteFinder {
    position: LineColumn,
    sites: Vec<Site>,
}

impl SiteFinder {
    fn is_in(&self, span: Span) -> bool {
        span.start() <= self.position && self.position < span.end()
    }

    /// Handles the body of a closure or a match arm, which need not be a block.
    fn visit_body(&mut self, body: &Expr) {
        if self.is_in(body.span()) {
            self.sites = vec![around(body)];
        }
    }
}

fn around(expression: &Expr) -> Site {
    let range = expression.span().byte_range();
    Site::Around(range.start, range.end)
}

impl Visit<'_> for SiteFinder {
    /// Selects the statement that contains the position, and the one after it.
    ///
    /// A thread can be preempted before a statement's operation or after it, as when it has
    /// unlocked a mutex. So the following statement gets a sleep too.
    fn visit_block(&mut self, block: &Block) {
        if let Some(index) = block.stmts.iter().position(|statement| self.is_in(statement.span())) {
            let before = |statement: &Stmt| Site::Before(statement.span().byte_range().start);
            self.sites = block.stmts[index..].iter().take(2).map(before).collect();
        }
        visit::visit_block(self, block);
    }

    fn visit_expr_closure(&mut self, closure: &ExprClosure) {
        self.visit_body(&closure.body);
        visit::visit_expr_closure(self, closure);
    }

    fn visit_arm(&mut self, arm: &Arm) {
        self.visit_body(&arm.body);
        visit::visit_arm(self, arm);
    }

    /// Also selects an `.await` at the position. On one thread, a sleep lets no other task run.
    fn visit_expr_await(&mut self, expression: &ExprAwait) {
        if self.is_in(expression.await_token.span) {
            let future = expression.base.span().byte_range();
            self.sites.push(Site::Await(future.start, future.end));
        }
        visit::visit_expr_await(self, expression);
    }

    /// Also selects the last argument of a call at the position, if it is a path such as `SeqCst`.
    ///
    /// In `x.store(x.load(SeqCst) + 1, SeqCst)`, only a sleep in the last argument separates the
    /// two operations.
    fn visit_expr_method_call(&mut self, call: &ExprMethodCall) {
        if let Some(last @ Expr::Path(_)) = call.args.last()
            && call.args.len() > 1
            && self.is_in(call.span())
        {
            self.sites.push(around(last));
        }
        visit::visit_expr_method_call(self, call);
    }
}
