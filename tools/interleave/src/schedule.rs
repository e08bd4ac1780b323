//! A failing schedule: why it fails, how it is printed, and how it is compared with a stored trace.
//!
//! A search repeats the failing run with recording switched on, and makes a [`Schedule`] from its log.
//! The log is turned into lines of source code only when a trace is asked for, because that is slow.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{env, fmt, fs};

use crate::environment;
use crate::executor::MAX_STEPS;
use crate::record::{Action, Entry};
use crate::run::Run;
use crate::source::Sources;
use crate::trace::{self, Location, Step, text};

const NO_DEBUG_INFORMATION: &str = "\
The trace has no source lines, probably because debug information is off. The profile that you test
with needs at least `debug = \"line-tables-only\"`. Check Cargo.toml and CARGO_PROFILE_DEV_DEBUG.";

/// How shuttle, which runs the threads, starts its message for a run with too many steps.
const SHUTTLE_STEP_LIMIT: &str = "exceeded max_steps bound";

/// How shuttle starts its message for a thread that locks a mutex twice.
const SHUTTLE_SELF_DEADLOCK: &str = "deadlock! task ";

/// A schedule under which a scenario fails.
///
/// It displays as a trace: the lines of code that each thread ran, and where it was preempted. The
/// thread that runs the scenario is called `main`. The others have the names that `thread::Builder`
/// gave them, or else `T1`, `T2` and so on.
#[derive(Clone, Debug)]
#[must_use = "compare it with the expected trace: `schedule.matches(..)`"]
pub struct Schedule {
    id: String,
    index: usize,
    preemptions: usize,
    /// The log up to the failure.
    log: Vec<Entry>,
    threads: Vec<String>,
    failure: Failure,
    message: String,
    /// The shell command that replays the schedule.
    pub(crate) command: Option<String>,
}

#[derive(Clone, Debug)]
enum Failure {
    Panic {
        thread: usize,
    },
    Deadlock {
        blocked: Vec<usize>,
    },
    /// The run did not end, or its panic is not in the log.
    Other,
}

impl Schedule {
    /// Returns the schedule of a recorded run, if that run failed. See [`Self::index`] for `index`.
    pub(crate) fn of(run: Run, index: usize) -> Option<Self> {
        let message = run.failure()?.to_owned();
        let mut schedule = Self {
            id: run.plan.to_string(),
            index,
            preemptions: run.preemptions,
            log: run.log,
            threads: thread_names(run.threads, &run.names),
            failure: Failure::Other,
            message,
            command: None,
        };
        schedule.classify(run.deadlocked);
        Some(schedule)
    }

    /// Works out the kind of failure from how the run ended, and rewords shuttle's messages.
    fn classify(&mut self, deadlocked: Vec<usize>) {
        let is_fatal =
            |entry: &Entry| matches!(&entry.action, Action::Panics(text) if *text == self.message);

        if !deadlocked.is_empty() {
            let names: Vec<_> = deadlocked.iter().map(|thread| &*self.threads[*thread]).collect();
            self.message = format!("deadlock: {} blocked forever", names.join(", "));
            self.failure = Failure::Deadlock { blocked: deadlocked };
        } else if self.message.starts_with(SHUTTLE_STEP_LIMIT) {
            self.message =
                format!("no end after {MAX_STEPS} steps: does a loop spin without yielding?");
        } else if let Some(position) = self.log.iter().rposition(is_fatal) {
            let thread = self.log[position].thread;
            if self.message.starts_with(SHUTTLE_SELF_DEADLOCK) {
                let name = &self.threads[thread];
                self.message = format!("deadlock: {name} locks a mutex that it already holds");
                self.failure = Failure::Deadlock { blocked: vec![thread] };
                self.log.truncate(position);
            } else {
                self.failure = Failure::Panic { thread };
                self.log.truncate(position + 1);
            }
        }
    }

    /// Returns the text with which [`replay`](crate::search::replay) runs this schedule again.
    pub fn id(&self) -> String {
        self.id.clone()
    }

    /// Returns how many schedules were tried until a failure was found, including that one.
    pub fn index(&self) -> usize {
        self.index
    }

    /// Returns how often the schedule stops a thread that could have continued. A spurious wakeup
    /// and a timeout that expires while other threads can run also count.
    pub fn preemptions(&self) -> usize {
        self.preemptions
    }

    /// Returns what went wrong: the message of the panic, or which threads are deadlocked.
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the message. If that is only about a poisoned lock, it returns the panic before it.
    pub(crate) fn cause(&self) -> &str {
        let panics = self.log.iter().filter_map(|entry| match &entry.action {
            Action::Panics(message) => Some(message),
            _ => None,
        });
        let mut newest_first = [&self.message].into_iter().chain(panics.rev());
        newest_first.find(|message| !message.contains("PoisonError")).unwrap_or(&self.message)
    }

    /// Returns the names of all threads of the run. [`Step::thread`] is an index into them.
    pub fn threads(&self) -> &[String] {
        &self.threads
    }

    /// Returns all steps of the trace. Their locations need debug information and the source files.
    pub fn steps(&self) -> Vec<Step> {
        self.steps_from(Sources::default())
    }

    /// Returns the steps as seen from one file, whose path ends with `file`. What happens in a
    /// function that is defined elsewhere is attributed to the line that calls it.
    pub fn steps_in(&self, file: impl Into<PathBuf>) -> Vec<Step> {
        self.steps_from(Sources::only(file.into()))
    }

    /// Returns the trace as text, with a column for each thread and the failure in the last line.
    /// Of a long trace it keeps the beginning, the end and the steps around each preemption.
    pub fn trace(&self) -> String {
        text::render(&text::shorten(&self.steps()), Location::to_string) + &self.last_line()
    }

    /// Returns only the lines written with [`note!`](crate::note!) and the failure. A test that
    /// compares these is not affected by other edits of the code.
    pub fn notes(&self) -> String {
        let notes = self.log.iter().filter_map(|entry| match &entry.action {
            Action::Note(note) => Some((entry.thread, note)),
            _ => None,
        });
        let notes: Vec<_> = notes.collect();

        let panicked = match self.failure {
            Failure::Panic { thread } => Some(thread),
            _ => None,
        };
        let columns = text::Columns::new(notes.iter().map(|(thread, _)| *thread).chain(panicked));
        let label = |thread: usize| columns.indent(thread) + &self.threads[thread];

        let mut lines = String::new();
        for (thread, note) in &notes {
            lines += &format!("{} {note}\n", label(*thread));
        }

        let message = text::one_line(&self.message);
        // The failure goes at the end of the last note if that is the panicking thread's own.
        match panicked {
            Some(thread) if notes.last().is_some_and(|(last, _)| *last == thread) => {
                format!("{}      <- {message}", lines.trim_end())
            }
            Some(thread) => format!("{lines}{} <- {message}", label(thread)),
            None => format!("{lines}<- {message}"),
        }
    }

    /// Checks that the schedule fails in the same way as the trace stored in `file`, a path
    /// relative to the package.
    ///
    /// By default this compares only the last line, which has the panic or the deadlock. The other
    /// lines come from debug information, which differs between systems and versions of Rust. Set
    /// `INTERLEAVE_COMPARE=1` to compare them too, in a CI job that pins its toolchain. With
    /// `INTERLEAVE_ACCEPT=1`, the file is written instead.
    ///
    /// A stored trace has function names instead of line numbers, which every edit would change. It
    /// shows calls into the package's `src` but not the steps inside them.
    ///
    /// # Panics
    ///
    /// Panics if the traces differ, with both of them and the command that accepts the new one. If
    /// the build has no debug information, the message says that instead.
    pub fn matches(&self, file: impl AsRef<Path>) {
        let root = env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from).unwrap_or_default();
        let path = root.join(file.as_ref());
        let stored = fs::read_to_string(&path).unwrap_or_default();

        let accepts = environment::number("INTERLEAVE_ACCEPT", 0) > 0;
        let compares_all = accepts || environment::number("INTERLEAVE_COMPARE", 0) > 0;
        if !compares_all && stored.lines().last() == Some(&self.last_line()) {
            return;
        }

        let steps = self.steps_from(Sources::hiding(&root.join("src")));
        let lines = text::render(&text::shorten(&steps), |location| location.function.clone());
        let found = format!("{lines}{}\n", self.last_line());
        if stored == found {
            return;
        }

        // This comes first, so that a trace without source lines is never accepted.
        assert!(self.has_source_lines(), "{NO_DEBUG_INFORMATION}");
        assert!(
            accepts,
            "the trace differs from the one stored in {}\n\nstored:\n{stored}\nfound:\n{found}\n\
             If the new one is right, accept it: INTERLEAVE_ACCEPT=1 {}\n",
            file.as_ref().display(),
            environment::cargo_test(),
        );
        fs::create_dir_all(path.parent().unwrap_or(&root)).expect("the folder can be created");
        fs::write(&path, found).expect("the trace can be stored");
    }

    fn has_source_lines(&self) -> bool {
        self.steps().iter().any(|step| step.location.is_some())
    }

    fn steps_from(&self, sources: Sources) -> Vec<Step> {
        let mut builder = trace::builder::Builder::new(&self.threads, sources);
        for entry in &self.log {
            builder.add(entry);
        }
        match &self.failure {
            Failure::Deadlock { blocked } => builder.finish(blocked),
            _ => builder.finish(&[]),
        }
    }

    fn last_line(&self) -> String {
        let message = text::one_line(&self.message);
        match self.failure {
            Failure::Panic { thread } => format!("{} panicked: {message}", self.threads[thread]),
            _ => message,
        }
    }
}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { index, preemptions, .. } = self;
        let plural = if *preemptions == 1 { "" } else { "s" };
        writeln!(f, "schedule {index} fails, with {preemptions} preemption{plural}\n")?;
        writeln!(f, "{}", self.trace())?;
        if !self.has_source_lines() {
            writeln!(f, "\n{NO_DEBUG_INFORMATION}")?;
        }
        if let Some(command) = &self.command {
            writeln!(f, "\nTo replay this schedule, for `dbg!` or a debugger:\n{command}")?;
        }
        Ok(())
    }
}

/// Gives every thread a name that is one word. Threads that share a name, as in a pool, are numbered.
fn thread_names(count: usize, given: &BTreeMap<usize, String>) -> Vec<String> {
    let base_name = |thread: usize| match given.get(&thread) {
        _ if thread == 0 => "main".to_owned(),
        Some(name) if !name.trim().is_empty() => name.replace(char::is_whitespace, "-"),
        _ => format!("T{thread}"),
    };
    let names: Vec<String> = (0..count).map(base_name).collect();

    let mut unique_names = Vec::new();
    for (thread, name) in names.iter().enumerate() {
        let occurrences = |names: &[String]| names.iter().filter(|other| *other == name).count();
        if occurrences(&names) > 1 {
            unique_names.push(format!("{name}#{}", occurrences(&names[..=thread])));
        } else {
            unique_names.push(name.clone());
        }
    }
    unique_names
}
