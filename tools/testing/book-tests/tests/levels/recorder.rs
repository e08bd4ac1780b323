//! Runs a program with two threads under every schedule, and records the state between any two steps.
//!
//! A step is one line that uses shared memory, together with the local work after it. The game
//! "You are the scheduler" loads these states, so that a player can choose which thread runs next.
//!
//! The threads are tasks of shuttle, which asks this module's scheduler before every operation on a
//! lock or an atomic. In this crate `std` is shuttle too, and `real` is the standard library.

use real::any::Any;
use real::cell::RefCell;
use real::collections::{BTreeMap, HashMap};
use real::panic::{self, AssertUnwindSafe};
use real::rc::Rc;
use real::sync::Arc;
use real::{env, fs, mem, thread};

use backtrace::Frame;
use serde_json::{Value, json};
use shuttle::scheduler::{Schedule, Scheduler, Task, TaskId};
use shuttle::{Config, FailurePersistence, Runner};

/// The task that starts the program. Tasks 1 and 2 are its threads.
const MAIN: usize = 0;

// All tasks of a run share one real thread.
thread_local! {
    static WATCH: RefCell<Option<Box<dyn Fn() -> String>>> = const { RefCell::new(None) };
    static NOTES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Makes each state include a description of the shared variables.
pub fn watch<T: 'static>(shared: &Arc<T>, describe: impl Fn(&T) -> String + 'static) {
    let shared = Arc::clone(shared);
    WATCH.set(Some(Box::new(move || describe(&shared))));
}

/// Adds a remark to the current step.
pub fn note(text: String) {
    NOTES.with_borrow_mut(|notes| notes.push(text));
}

/// Calls `body` on two threads, each with its index, and waits for both.
pub fn run_two_threads<S: Send + Sync + 'static, T: Send + 'static>(
    shared: &Arc<S>,
    body: impl Fn(&S, usize) -> T + Copy + Send + 'static,
) -> [T; 2] {
    let threads = [0, 1].map(|index| {
        let shared = Arc::clone(shared);
        shuttle::thread::spawn(move || body(&shared, index))
    });
    threads.map(|thread| thread.join().unwrap())
}

/// What the player sees between two steps.
#[derive(Clone, PartialEq)]
pub struct State {
    /// The line that each thread runs next, or 0 if it has finished.
    lines: [usize; 2],
    /// For each thread that can run, the index of the state that follows. [`flatten`] fills them in.
    pub next: [Option<usize>; 2],
    shared: Option<String>,
    /// The notes of the step that led to this state.
    notes: Vec<String>,
    pub failure: Option<String>,
}

/// The state after each sequence of steps, where a step is named by its task.
type Tree = BTreeMap<Vec<usize>, State>;

/// Every state that one program can reach.
pub struct Level {
    pub name: &'static str,
    /// The last state is the initial one.
    pub states: Vec<State>,
}

/// Runs the program in `NAME.rs` under every schedule.
pub fn record(name: &'static str, program: fn()) -> Level {
    let mut tree = Tree::new();
    let mut prefixes = vec![Vec::new()];
    while let Some(prefix) = prefixes.pop() {
        // A run that fails leaves its tasks behind, so each run gets a fresh thread.
        let run = thread::spawn(move || run_once(name, program, prefix)).join().unwrap();
        tree.extend(run.tree);
        prefixes.extend(run.alternatives);
    }
    let mut states = Vec::new();
    flatten(&tree, &[], &mut states);
    Level { name, states }
}

/// Runs the program once, starting with the steps in `prefix`.
fn run_once(name: &'static str, program: fn(), prefix: Vec<usize>) -> Run {
    let run = Rc::new(RefCell::new(Run { name, prefix, ..Run::default() }));
    let mut config = Config::new();
    config.failure_persistence = FailurePersistence::None;
    config.stack_size = 1 << 21; // Resolving a backtrace needs a large stack.
    let runner = Runner::new(SharedRun(Rc::clone(&run)), config);
    let result = panic::catch_unwind(AssertUnwindSafe(|| runner.run(program)));

    let mut run = run.take();
    let failure = result.err().map(|panic| describe_failure(&*panic));
    let state = State { failure, ..run.state(&[]) };
    run.tree.insert(run.steps.clone(), state);
    run
}

fn describe_failure(panic: &dyn Any) -> String {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    let message = formatted.or_else(|| panic.downcast_ref().copied()).unwrap();
    let is_deadlock = message.starts_with("deadlock");
    let description = if is_deadlock { "the program hangs forever" } else { message };
    description.to_owned()
}

/// Adds the state after `steps` and all later ones to `states`, without duplicates, and returns its index.
fn flatten(tree: &Tree, steps: &[usize], states: &mut Vec<State>) -> usize {
    let mut state = tree[steps].clone();
    for (thread, next) in state.next.iter_mut().enumerate() {
        if next.is_some() {
            let task = thread + 1;
            let next_steps = [steps, &[task]].concat();
            *next = Some(flatten(tree, &next_steps, states));
        }
    }
    if let Some(index) = states.iter().position(|known| *known == state) {
        return index;
    }
    states.push(state);
    states.len() - 1
}

/// One run, which takes the steps in `prefix` and from there on always the first task that can run.
#[derive(Default)]
struct Run {
    name: &'static str,
    prefix: Vec<usize>,
    steps: Vec<usize>,
    /// The prefixes of the runs that branch off from this one.
    alternatives: Vec<Vec<usize>>,
    tree: Tree,
    /// The line that each task runs next, once it has started.
    lines: [Option<usize>; 3],
    line_of_address: HashMap<usize, Option<usize>>,
    has_started: bool,
}

impl Run {
    /// Picks the task that runs next. Where the player has a choice, it also records the state and
    /// the choices that are left for later runs.
    fn choose(&mut self, runnable: &[usize], current: Option<usize>) -> usize {
        let mut is_within_line = false;
        if let Some(task) = current {
            let line = Some(self.current_line());
            is_within_line = self.lines[task] == line;
            self.lines[task] = line;
        }
        // The player has no choice while the threads start and end, or in the middle of a line.
        for &task in runnable {
            let is_starting_or_ending = task == MAIN || self.lines[task].is_none();
            let continues_its_line = is_within_line && current == Some(task);
            if is_starting_or_ending || continues_its_line {
                return task;
            }
        }

        self.tree.insert(self.steps.clone(), self.state(runnable));

        let task = self.prefix.get(self.steps.len()).copied().unwrap_or(runnable[0]);
        if self.steps.len() >= self.prefix.len() {
            for &other in &runnable[1..] {
                self.alternatives.push([&self.steps[..], &[other]].concat());
            }
        }
        self.steps.push(task);
        task
    }

    fn state(&self, runnable: &[usize]) -> State {
        State {
            lines: [1, 2].map(|task| self.lines[task].unwrap_or(0)),
            next: [1, 2].map(|task| runnable.contains(&task).then_some(0)),
            shared: WATCH.with_borrow(|watch| watch.as_ref().map(|describe| describe())),
            notes: NOTES.take(),
            failure: None,
        }
    }

    /// Finds the current task's line in the program by walking its stack.
    fn current_line(&mut self) -> usize {
        let file = format!("levels/{}.rs", self.name);
        let mut line = None;
        backtrace::trace(|frame| {
            let cached = self.line_of_address.entry(frame.ip() as usize);
            line = *cached.or_insert_with(|| line_in_file(frame, &file));
            line.is_none()
        });
        line.unwrap_or(0)
    }
}

/// Returns the line that a stack frame has reached in `file`, if it is in that file.
fn line_in_file(frame: &Frame, file: &str) -> Option<usize> {
    let mut line = None;
    // A frame has one symbol for each inlined call, and the innermost comes first.
    backtrace::resolve_frame(frame, |symbol| {
        let is_in_file = symbol.filename().is_some_and(|path| path.ends_with(file));
        if line.is_none() && is_in_file {
            line = symbol.lineno();
        }
    });
    line.map(|line| line as usize)
}

/// shuttle takes ownership of its scheduler, but the recorder needs the run afterwards.
struct SharedRun(Rc<RefCell<Run>>);

impl Scheduler for SharedRun {
    fn new_execution(&mut self) -> Option<Schedule> {
        let has_started = mem::replace(&mut self.0.borrow_mut().has_started, true);
        (!has_started).then(|| Schedule::new(0))
    }

    fn next_task(&mut self, tasks: &[&Task], current: Option<TaskId>, _: bool) -> Option<TaskId> {
        let runnable: Vec<usize> = tasks.iter().map(|task| task.id().into()).collect();
        let chosen = self.0.borrow_mut().choose(&runnable, current.map(usize::from));
        Some(TaskId::from(chosen))
    }

    fn next_u64(&mut self) -> u64 {
        0
    }
}

impl Level {
    fn to_json(&self) -> Value {
        let source = fs::read_to_string(format!("tests/levels/{}.rs", self.name)).unwrap();
        let states = self.states.iter().map(|State { lines, next, shared, notes, failure }| {
            json!({ "lines": lines, "next": next, "shared": shared, "notes": notes, "failure": failure })
        });
        json!({ "source": source, "states": states.collect::<Vec<_>>() })
    }
}

/// Fails if the page's recording differs from these levels. With `DRAW` set, it replaces the recording.
pub fn compare_with_recording(levels: &[Level]) {
    let levels: BTreeMap<_, _> = levels.iter().map(|level| (level.name, level.to_json())).collect();
    let recording = serde_json::to_string(&levels).unwrap() + "\n";
    let file = "../../../docs/lab/levels.json";
    if env::var_os("DRAW").is_some() {
        fs::write(file, &recording).unwrap();
    }
    let is_current = fs::read_to_string(file).is_ok_and(|stored| stored == recording);
    assert!(
        is_current,
        "{file} is out of date: run `DRAW=1 cargo test -p book-tests --test levels`"
    );
}
