//! Prepares tokio's source for the checker.
//!
//! Tests run on the real tokio, which is compiled against the checker like any other crate. So its
//! channels, locks, timers and schedulers behave as they do in `cargo test`. A few of its functions
//! need one more statement, which mostly calls `interleave::runner::tokio`, where the reasons are
//! given. The statements are inserted into a mirror of the source, and all lines keep their
//! numbers.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context as _, Result, ensure};

use crate::mirror::mirror;

/// The variable that passes the option `--multi-thread` on to the tests.
pub(crate) const MULTI_THREAD: &str = "INTERLEAVE_MULTI_THREAD";

/// A statement to insert at the start of every function in `file` that has one of these names.
struct Hook {
    file: &'static str,
    functions: &'static [&'static str],
    statement: &'static str,
}

const fn hook(
    file: &'static str,
    functions: &'static [&'static str],
    statement: &'static str,
) -> Hook {
    Hook { file, functions, statement }
}

const SCHEDULER: &str = "let _section = ::std::runner::tokio::enter_scheduler();";
const TASK: &str = "let _section = ::std::runner::tokio::enter_task();";
const SKIP_IO: &str = r#"::std::runner::skip("it waits for sockets, pipes or signals");"#;
/// The `into` is needed because the type of a task ID differs between versions of tokio.
const NEXT_ID: &str = "return Self(::std::runner::tokio::next_task_id().into());";
const CHOOSE_FLAVOR: &str = "\
    let can_switch = matches!(self.kind, Kind::CurrentThread) && !self.start_paused; \
    if ::std::runner::tokio::switch_to_multi_thread(can_switch) { self.kind = Kind::MultiThread; }";

const HOOKS: &[Hook] = &[
    // Threads are preempted in tasks, but not in the scheduler.
    hook("runtime/builder.rs", &["build"], SCHEDULER),
    hook("runtime/runtime.rs", &["drop"], SCHEDULER),
    hook("runtime/park.rs", &["park", "unpark"], SCHEDULER),
    hook("runtime/blocking/pool.rs", &["run", "spawn_task", "shutdown"], SCHEDULER),
    hook("runtime/scheduler/mod.rs", &["spawn"], SCHEDULER),
    hook("runtime/scheduler/current_thread/mod.rs", &["park", "park_yield", "schedule"], SCHEDULER),
    hook("runtime/scheduler/multi_thread/worker.rs", &["run", "schedule_task"], SCHEDULER),
    hook("runtime/task/core.rs", &["poll", "drop_future_or_output"], TASK),
    // A task that yields in a loop must let other threads run.
    hook("runtime/context.rs", &["defer"], "::std::thread::yield_now();"),
    // A run depends on its schedule, and not on chance, on earlier runs or on the machine.
    hook("macros/support.rs", &["thread_rng_n"], "return ::std::runner::tokio::first_branch(n);"),
    hook("runtime/task/id.rs", &["next"], NEXT_ID),
    hook("loom/std/mod.rs", &["seed"], "return 0x9e37_79b9_7f4a_7c15;"),
    hook("loom/std/mod.rs", &["num_cpus"], "return 2;"),
    // Without its I/O driver, the runtime waits on a condition variable instead of in the kernel.
    hook("runtime/builder.rs", &["enable_io"], "return self;"),
    hook("runtime/driver.rs", &["io", "signal"], SKIP_IO),
    // The option `--multi-thread`.
    hook("runtime/builder.rs", &["build"], CHOOSE_FLAVOR),
    hook("time/clock.rs", &["pause"], "::std::runner::tokio::before_pause();"),
];

/// Mirrors tokio's source to `directory` with the hooks inserted, and makes rustc's `args` compile
/// the mirror. An error completes the sentence "this version of tokio is not explored, because".
pub(crate) fn add_hooks(args: &mut Vec<String>, directory: &Path) -> Result<()> {
    let root = args.iter_mut().find(|arg| arg.ends_with("lib.rs")).context("it has no lib.rs")?;
    let source = Path::new(root).canonicalize()?.with_file_name("");
    let edited = edit(&source)?;
    if directory.exists() {
        fs::remove_dir_all(directory)?;
    }
    mirror(&source, directory, &edited)?;
    for file in edited.keys() {
        // Backdate the copy. Cargo would rebuild tokio every time if a source file were newer than
        // the start of the compilation.
        let copy = File::open(directory.join(file.strip_prefix(&source)?))?;
        copy.set_modified(SystemTime::UNIX_EPOCH)?;
    }
    *root = directory.join("lib.rs").display().to_string();
    // Traces leave out the lines of dependencies, which they recognize by their paths.
    args.push(format!("--remap-path-prefix={}={}", directory.display(), source.display()));
    // `--multi-thread` needs this feature, which changes nothing else.
    if args.iter().any(|arg| arg == r#"feature="rt""#) {
        args.push(r#"--cfg=feature="rt-multi-thread""#.to_owned());
    }
    Ok(())
}

/// Returns the new text of each file that has hooks.
fn edit(source: &Path) -> Result<BTreeMap<PathBuf, String>> {
    let mut edited = BTreeMap::new();
    for Hook { file, functions, statement } in HOOKS {
        let path = source.join(file);
        let mut text = match edited.remove(&path) {
            Some(text) => text,
            None => fs::read_to_string(&path).with_context(|| format!("it has no {file}"))?,
        };
        for function in *functions {
            let bodies = find_bodies(&text, function);
            ensure!(!bodies.is_empty(), "its {file} has no function `{function}`");
            for body in bodies.into_iter().rev() {
                text.insert_str(body, statement);
            }
        }
        edited.insert(path, text);
    }
    Ok(edited)
}

/// Returns the offset after the opening brace of each function with this name.
///
/// A parser would not find them, because much of tokio is inside macros such as `cfg_rt!`.
fn find_bodies(text: &str, function: &str) -> Vec<usize> {
    let signature = format!("fn {function}");
    let body = |(start, _)| {
        let line_before = text[..start].rsplit('\n').next()?;
        let rest = &text[start + signature.len()..];
        let is_definition = rest.starts_with(['(', '<']) && !line_before.contains("//");
        let brace = text[start..].find('{')?;
        is_definition.then_some(start + brace + 1)
    };
    text.match_indices(&signature).filter_map(body).collect()
}
