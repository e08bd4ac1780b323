//! The functions that tokio calls under `cargo interleave`, which inserts the calls into its source.
//!
//! Tests run on the real tokio. These hooks keep its scheduler from being preempted, make task IDs and
//! `select!` depend only on the schedule, and implement the option `--multi-thread`, which gives
//! worker threads to a test that would run on the `current_thread` runtime. The hooks that make a task
//! yield are in [`yields`].

use std::cell::RefCell;
use std::env;
use std::num::NonZeroU64;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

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
    rng: Rng,
    has_built_runtime: bool,
    /// Whether `--multi-thread` has changed the test's runtime.
    has_switched_flavor: bool,
}

std::thread_local! {
    static STATE: RefCell<State> = RefCell::default();
}

static COULD_SWITCH_FLAVOR: AtomicBool = AtomicBool::new(false);

pub(super) fn reset() {
    STATE.take();
}

/// Returns whether `--multi-thread` makes a difference to the test that has run in this process.
pub(super) fn could_switch_flavor() -> bool {
    COULD_SWITCH_FLAVOR.load(Relaxed)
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
pub fn switch_to_multi_thread(can_switch: bool) -> bool {
    STATE.with_borrow_mut(|state| {
        let is_first = !state.has_built_runtime;
        state.has_built_runtime = true;
        if !is_first || !can_switch {
            return false;
        }

        COULD_SWITCH_FLAVOR.store(true, Relaxed);
        state.has_switched_flavor = env::var_os("INTERLEAVE_MULTI_THREAD").is_some();
        state.has_switched_flavor
    })
}

/// Ends a test that starts a runtime of a version that the other hooks do not fit.
pub fn refuse(version: &str) {
    process::report(&["unclear", &format!("tokio {version} is not supported")]);
}

/// Skips a test that pauses time on a runtime that `--multi-thread` has changed.
pub fn before_pause() {
    net::pause_time();
    COULD_SWITCH_FLAVOR.store(false, Relaxed);
    if STATE.with_borrow(|state| state.has_switched_flavor) {
        skip("it pauses time, which tokio does not allow with --multi-thread");
    }
}
