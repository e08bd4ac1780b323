//! The functions that tokio calls under `cargo interleave`, which inserts the calls into its source.
//!
//! Tests run on the real tokio. These hooks keep its scheduler from being preempted, make task IDs and
//! `select!` depend only on the schedule, and implement the option `--multi-thread`, which gives
//! two workers to a test whose tasks would share one thread. The hooks that make a task
//! yield are in [`yields`].

use std::cell::RefCell;
use std::env;
use std::num::NonZeroU64;

use super::caveats::Fact;
use super::crash::skip;
use super::{net, process, yields};
use crate::models::turns;
use crate::priorities::Rng;
use crate::record::{Action, record};

/// The state of one run.
#[derive(Default)]
struct State {
    /// The number of task IDs that have been handed out.
    tasks: u64,
    /// The task that was spawned last, until it ends.
    live_task: Option<u64>,
    rng: Rng,
    has_built_runtime: bool,
    /// Whether `--multi-thread` has changed the test's runtime.
    has_switched_flavor: bool,
}

std::thread_local! {
    static STATE: RefCell<State> = RefCell::default();
}

pub(super) fn reset() {
    STATE.take();
}

/// Decides, until it is dropped, whether the current thread can be preempted.
#[derive(Debug)]
pub struct Section {
    is_task: bool,
    was_preemptible: bool,
}

/// Starts a part of tokio's scheduler, which runs without preemption.
///
/// Most steps of a run are in there. Preempting them would spend the budget on testing tokio.
pub fn enter_scheduler() -> Section {
    let was_preemptible = turns::set_preemptible(false);
    Section { is_task: false, was_preemptible }
}

/// Starts to poll or to drop a task, which can be preempted.
pub fn enter_task() -> Section {
    let was_preemptible = turns::set_preemptible(true);
    Section { is_task: true, was_preemptible }
}

/// Starts to drop the future or the output of the task with this ID.
pub fn drop_task(id: u64) -> Section {
    record(Action::Ends(id));
    STATE.with_borrow_mut(|state| state.live_task.take_if(|task| *task == id));
    yields::forget(yields::Task::Spawned(id));
    enter_task()
}

impl Drop for Section {
    fn drop(&mut self) {
        // Others can see a task's last operation before its `JoinHandle` says that it has finished.
        if self.is_task && !self.was_preemptible && !std::thread::panicking() {
            turns::switch_point();
        }
        turns::set_preemptible(self.was_preemptible);
    }
}

/// Returns the branch that `select!` polls first. The search tries each of them.
///
/// The default is pseudo-random, because a loop may rely on every branch getting its turn.
pub fn first_branch(branches: u32) -> u32 {
    if branches < 2 {
        return 0;
    }

    let default = STATE.with_borrow_mut(|state| state.rng.next());
    let offset = turns::choose(branches as usize);
    let branch = (default.wrapping_add(offset as u64) % u64::from(branches)) as u32;
    let text = format!("select! polls branch {} of {branches} first", branch + 1);
    record(Action::Selects { text, is_default: offset == 0 });
    branch
}

/// Numbers the tasks anew in every run. Their IDs decide the order in which a runtime drops them.
pub fn next_task_id() -> NonZeroU64 {
    let id = STATE.with_borrow_mut(|state| {
        state.tasks += 1;
        state.tasks
    });
    record(Action::Spawns(id));
    NonZeroU64::new(id).expect("it was incremented")
}

/// Returns whether a runtime that is being built gets worker threads because of `--multi-thread`.
///
/// Only the first can, which is the test's own. Later ones are a choice of the code under test.
pub fn switch_to_multi_thread(has_one_thread: bool, is_paused: bool) -> bool {
    Fact::BuiltRuntime.note();
    STATE.with_borrow_mut(|state| {
        let is_first = !state.has_built_runtime;
        state.has_built_runtime = true;
        if !is_first || !has_one_thread {
            return false;
        }

        state.has_switched_flavor = !is_paused && env::var_os("INTERLEAVE_MULTI_THREAD").is_some();
        if !state.has_switched_flavor {
            Fact::OneWorker.note();
        }
        state.has_switched_flavor
    })
}

/// Notes whether the task with this ID is spawned while another one is alive.
pub fn before_spawn(id: u64) {
    let other = STATE.with_borrow_mut(|state| state.live_task.replace(id));
    if other.is_some() {
        Fact::OverlappedTasks.note();
    }
}

/// Notes a task that gets a thread of its own.
pub fn before_spawn_blocking() {
    Fact::OverlappedTasks.note();
}

/// Notes an argument of `join!`. The checker does not depend on tokio, so it knows only type names.
pub fn before_join<F>(_future: &F) {
    if !std::any::type_name::<F>().contains("JoinHandle<") {
        Fact::JoinedCall.note();
    }
}

/// Ends a test that starts a runtime of a version that the other hooks do not fit.
pub fn refuse(version: &str) {
    process::report(&["unclear", &format!("tokio {version} is not supported")]);
}

/// Skips a test that pauses time on a runtime that `--multi-thread` has changed.
pub fn before_pause() {
    net::pause_time();
    Fact::PausedTime.note();
    if STATE.with_borrow(|state| state.has_switched_flavor) {
        skip("it pauses time, which tokio does not allow with --multi-thread");
    }
}
