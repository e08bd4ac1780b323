//! Prepares tokio's source for the checker.
//!
//! Tests run on the real tokio, which is compiled against the checker like any other crate. So its
//! channels, locks, timers and schedulers behave as they do in `cargo test`. A few of its functions
//! need one more statement, which mostly calls `interleave::runner::tokio`, where the reasons are
//! given. The statements are inserted into a mirror of the source, and all lines keep their
//! numbers.

use std::collections::BTreeMap;
use std::env;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::SystemTime;

use anyhow::{Context as _, Result, ensure};

use crate::mirror::mirror;
use crate::wrapper::first_error;

/// The variable that passes the option `--multi-thread` on to the tests.
pub(crate) const MULTI_THREAD: &str = "INTERLEAVE_MULTI_THREAD";

/// The versions that `.ci/nightly tokio-services` tests the hooks with.
const VERSIONS: &str = "1.39 to 1.55";

/// A statement to insert at the start of every function in `file` that has one of these names.
#[derive(Clone, Copy)]
struct Hook {
    /// A file that tokio has moved has several paths, which are separated by spaces.
    file: &'static str,
    /// A name that ends with `?` is that of a function which a version need not have.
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

const COOP: &str = "task/coop/mod.rs runtime/coop.rs";
const ATOMIC_WAKER: &str = "sync/task/atomic_waker.rs";
const JOIN: &str = "runtime/task/join.rs";
const HARNESS: &str = "runtime/task/harness.rs";

const SCHEDULER: &str = "let _section = ::std::runner::tokio::enter_scheduler();";
/// Here and below, `into` is needed because the type of a task ID differs between versions of tokio.
const DROP_TASK: &str = "let _section = ::std::runner::tokio::drop_task(self.task_id.0.into());";
const POLL_TASK: &str = "\
    let Some(_polling) = ::std::runner::yields::poll_task(\
        self.task_id.0.into(), cx.waker(), crate::runtime::context::defer\
    ) else { return Poll::Pending }; \
    let _section = ::std::runner::tokio::enter_task();";
const MAIN_TASK: &str =
    "let future = ::std::runner::yields::main_task(future, crate::runtime::context::defer);";
/// Uses up the task's budget, so that it yields in the way in which tokio makes a busy task yield.
const YIELD: &str = "\
    if ::std::runner::yields::should_yield(cx.waker(), Budget::left()) \
    { let _ = context::budget(|cell| cell.set(Budget(Some(0)))); }";
/// Also adds the function with which the other hooks read the budget.
const BUDGET_CHECK: &str = "\
    impl Budget { \
        pub(crate) fn left() -> Option<u8> { context::budget(|cell| cell.get().0).ok().flatten() } \
    } \
    ::std::runner::yields::before_budget_check(Budget::left());";
/// Makes a lock look busy for a moment. Newer versions check the budget only when they have the
/// lock. This also leaves the budget to the task's other futures, so that those of a `join!` can race.
/// The imports find the module `coop` in either of its places.
const YIELD_BEFORE_LOCK: &str = "\
    let budget = { use crate::{runtime::*, task::*}; coop::Budget::left() }; \
    if !self.queued && ::std::runner::yields::should_yield(cx.waker(), budget) \
    { ::std::runner::futures::woken(&*self, false); cx.waker().wake_by_ref(); return Poll::Pending; }";
/// The receiver is never read. It is a simulated descriptor, because a real one could be leaked.
const NO_SIGNAL_PIPE: &str = "\
    let receiver = unsafe { ::std::os::fd::FromRawFd::from_raw_fd(libc::eventfd(0, 0)) }; \
    return Ok(Self { io, receiver, inner: Arc::new(()) });";
const NO_SIGNAL: &str =
    "let (sender, receiver) = watch::channel(()); ::std::mem::forget(sender); return Ok(receiver);";
const NEXT_ID: &str = "return Self(::std::runner::tokio::next_task_id().into());";
const CHOOSE_FLAVOR: &str = "\
    let has_one_thread = matches!(self.kind, Kind::CurrentThread) || self.worker_threads == Some(1); \
    if ::std::runner::tokio::switch_to_multi_thread(has_one_thread, self.start_paused) \
    { self.kind = Kind::MultiThread; self.worker_threads = Some(2); }";
const SPAWNS: &str = "::std::runner::tokio::before_spawn(id.0.into());";

const HOOKS: &[Hook] = &[
    // Threads are preempted in tasks, but not in the scheduler.
    hook("runtime/builder.rs", &["build"], SCHEDULER),
    hook("runtime/runtime.rs", &["drop"], SCHEDULER),
    hook("runtime/park.rs", &["park", "unpark"], SCHEDULER),
    hook("runtime/blocking/pool.rs", &["run", "spawn_task", "shutdown"], SCHEDULER),
    hook("runtime/scheduler/mod.rs", &["spawn"], SCHEDULER),
    hook("runtime/scheduler/current_thread/mod.rs", &["park", "park_yield", "schedule"], SCHEDULER),
    hook("runtime/scheduler/multi_thread/worker.rs", &["run", "schedule_task"], SCHEDULER),
    hook("runtime/task/core.rs", &["drop_future_or_output"], DROP_TASK),
    hook("runtime/task/core.rs", &["poll"], POLL_TASK),
    // A task can yield wherever it awaits one of tokio's resources.
    hook("runtime/runtime.rs", &["block_on"], MAIN_TASK),
    hook(COOP, &["poll_proceed", "poll_budget_available?"], YIELD),
    hook(COOP, &["has_budget_remaining"], BUDGET_CHECK),
    hook("sync/batch_semaphore.rs", &["poll"], YIELD_BEFORE_LOCK),
    hook("runtime/context.rs", &["defer"], "::std::runner::yields::before_defer(waker);"),
    // A run depends on its schedule, and not on chance, on earlier runs or on the machine.
    hook("macros/support.rs", &["thread_rng_n"], "return ::std::runner::tokio::first_branch(n);"),
    hook("runtime/task/id.rs", &["next"], NEXT_ID),
    hook("loom/std/mod.rs", &["seed"], "return 0x9e37_79b9_7f4a_7c15;"),
    hook("loom/std/mod.rs", &["num_cpus"], "return 2;"),
    // No signal ever arrives. Tokio's pipe for signals is global, but a socket lasts for one run.
    hook("runtime/signal/mod.rs", &["new"], NO_SIGNAL_PIPE),
    hook("signal/unix.rs", &["signal_with_handle"], NO_SIGNAL),
    // There is no child process either, and looking for one would add steps to every wait.
    hook("process/unix/orphan.rs", &["reap_orphans?"], "return;"),
    // The option `--multi-thread`.
    hook("runtime/builder.rs", &["build"], CHOOSE_FLAVOR),
    hook("time/clock.rs", &["pause"], "::std::runner::tokio::before_pause();"),
    // An `ok` says so if the calls of a test could not run in parallel.
    hook("runtime/scheduler/mod.rs", &["spawn"], SPAWNS),
    hook("task/blocking.rs", &["spawn_blocking"], "::std::runner::tokio::before_spawn_blocking();"),
    hook("future/maybe_done.rs", &["maybe_done?"], "::std::runner::tokio::before_join(&future);"),
];

const POLLED: &str = "::std::runner::futures::polled(&*self);";
const DROPPED: &str = "::std::runner::futures::dropped(&*self);";
const WOKEN: &str = "::std::runner::futures::woken(self, false);";
/// A waiter is converted from a pointer when it is taken out of its queue.
const DEQUEUED: &str = "::std::runner::futures::woken(ptr.as_ptr(), false);";
const GRANTED: &str = "::std::runner::futures::woken(ptr.as_ptr(), true);";
const NOTIFIED: &str =
    "::std::runner::futures::woken(self, matches!(notification, Notification::One(_)));";
/// Adds the function that the next hook needs.
const RECEIVER_WAKER: &str = "\
    impl<T, S: Semaphore> Rx<T, S> { \
        pub(crate) fn waker(&self) -> &AtomicWaker { &self.inner.rx_waker } \
    }";
const RECEIVES: &str = "let _started = ::std::runner::futures::started(self.chan.waker());";
const TICKS: &str = "let _started = ::std::runner::futures::started(&*self.delay);";
const YIELDS_NOW: &str = "\
    let memory = 0_u8; \
    let _started = ::std::runner::futures::started(&memory); \
    ::std::runner::futures::woken(&memory, false);";

/// These report what happens to tokio's futures, so that a futurelock can be named. They must not
/// touch an atomic or a lock, which would change the schedules.
const FUTURE_HOOKS: &[Hook] = &[
    // Locks, semaphores, `OnceCell`, and sending to a bounded channel.
    hook("sync/batch_semaphore.rs", &["poll"], POLLED),
    hook("sync/batch_semaphore.rs", &["from_raw"], GRANTED),
    hook("sync/batch_semaphore.rs", &["drop"], DROPPED),
    // `Notify`, and with it `watch` and `Barrier`.
    hook("sync/notify.rs", &["poll"], POLLED),
    hook("sync/notify.rs", &["store_release"], NOTIFIED),
    hook("sync/notify.rs", &["drop"], DROPPED),
    hook("sync/broadcast.rs", &["poll"], POLLED),
    hook("sync/broadcast.rs", &["from_raw"], DEQUEUED),
    hook("sync/broadcast.rs", &["drop"], DROPPED),
    hook("sync/oneshot.rs", &["poll_recv"], POLLED),
    hook("sync/oneshot.rs", &["complete"], WOKEN),
    hook("sync/oneshot.rs", &["close", "drop"], DROPPED),
    // Timers and the receivers of `mpsc` are woken through an `AtomicWaker`.
    hook(ATOMIC_WAKER, &["register_by_ref"], "::std::runner::futures::polled_again(self);"),
    hook(ATOMIC_WAKER, &["take_waker"], WOKEN),
    hook("sync/mpsc/chan.rs", &["recv"], RECEIVER_WAKER),
    hook("sync/mpsc/bounded.rs", &["recv", "recv_many"], RECEIVES),
    hook("sync/mpsc/unbounded.rs", &["recv", "recv_many"], RECEIVES),
    hook("time/sleep.rs", &["poll"], "::std::runner::futures::timer_polled(&*self);"),
    hook("time/interval.rs", &["tick"], TICKS),
    hook("runtime/time/entry.rs", &["cancel"], DROPPED),
    // Waiting for a task, or for the other tasks.
    hook(JOIN, &["poll"], "::std::runner::futures::polled(self.raw.header());"),
    hook(JOIN, &["drop"], "::std::runner::futures::dropped(self.raw.header());"),
    hook(HARNESS, &["complete"], "::std::runner::futures::woken(self.header(), false);"),
    hook("task/yield_now.rs", &["yield_now"], YIELDS_NOW),
];

/// The only hook for a version that the others do not fit. It stops the tests that start a runtime.
const FALLBACK: &[Hook] = &[hook(
    "runtime/builder.rs",
    &["build"],
    r#"::std::runner::tokio::refuse(env!("CARGO_PKG_VERSION"));"#,
)];

/// Compiles tokio from a mirror in `directory`, with the hooks if they fit and otherwise with a
/// warning.
pub(crate) fn compile(rustc: &str, args: &[String], directory: &Path) -> Result<Output> {
    let compile_with = |hooks: &[Hook]| {
        let output = Command::new(rustc).args(add_hooks(hooks, args, directory)?).output()?;
        ensure!(output.status.success(), first_error(&output.stderr));
        Ok(output)
    };
    let version = env::var("CARGO_PKG_VERSION")?;

    let problem = match compile_with(&[HOOKS, FUTURE_HOOKS].concat()) {
        Ok(output) => return Ok(output),
        Err(problem) => problem,
    };
    // A hint is no reason to give up on a version.
    let problem = match compile_with(HOOKS) {
        Ok(output) => {
            eprintln!("warning: futurelocks are not named on tokio {version}: {problem:#}");
            return Ok(output);
        }
        Err(problem) => problem,
    };

    eprintln!(
        "warning: tests on tokio {version} cannot be explored, because the checker's hooks do not fit it: \
         {problem:#}. They fit tokio {VERSIONS}, so try `cargo update tokio --precise VERSION`."
    );
    let args = add_hooks(FALLBACK, args, directory).context("this tokio is not supported")?;
    let output = Command::new(rustc).args(args).output()?;
    // With the real `std`, its tests would look single-threaded.
    ensure!(output.status.success(), "tokio {version} does not compile with the checker");
    Ok(output)
}

/// Mirrors tokio's source to `directory` with the hooks inserted, and returns the arguments with
/// which rustc compiles the mirror.
fn add_hooks(hooks: &[Hook], args: &[String], directory: &Path) -> Result<Vec<String>> {
    let mut args = args.to_vec();
    let root = args.iter_mut().find(|arg| arg.ends_with("lib.rs")).context("it has no lib.rs")?;
    let source = Path::new(root).canonicalize()?.with_file_name("");
    let edited = edit(hooks, &source)?;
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
    Ok(args)
}

/// Returns the new text of each file that has hooks.
fn edit(hooks: &[Hook], source: &Path) -> Result<BTreeMap<PathBuf, String>> {
    let mut edited = BTreeMap::new();
    for Hook { file, functions, statement } in hooks {
        let path = file.split(' ').map(|file| source.join(file)).find(|path| path.exists());
        let path = path.with_context(|| format!("it has no {file}"))?;
        let mut text = match edited.remove(&path) {
            Some(text) => text,
            None => fs::read_to_string(&path)?,
        };
        for function in *functions {
            let bodies = find_bodies(&text, function.trim_end_matches('?'));
            let is_optional = function.ends_with('?');
            ensure!(is_optional || !bodies.is_empty(), "its {file} has no function `{function}`");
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
