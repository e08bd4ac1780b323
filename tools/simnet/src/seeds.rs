//! Runs a scenario with many seeds, and reports which faults make one fail and how to repeat it.

use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::{env, thread};

use crate::shrink::{Panic, catch_quietly, shrink};

/// The environment variable that selects a single seed.
pub const SEED: &str = "SIMNET_SEED";
/// The environment variable that sets the number of seeds.
pub const SEEDS: &str = "SIMNET_SEEDS";
/// The environment variable that lists the only faults of [`SEED`] to inject, as in `3,17`.
pub const FAULTS: &str = "SIMNET_FAULTS";

thread_local! {
    /// A scenario creates its own `Chaos`, so this is the only way to reach it from outside.
    static SELECTION: RefCell<Option<Selection>> = const { RefCell::new(None) };
}

/// Decides which of a run's random faults are injected. They are numbered from 0.
#[derive(Default)]
struct Selection {
    /// `None` selects all of them.
    only: Option<Vec<usize>>,
    drawn: usize,
    /// A description of each fault that was injected.
    injected: Vec<String>,
}

/// Runs a scenario once per seed, starting with seed 1, and returns the number of runs.
///
/// It runs `count` seeds if the variable `CI` is set, and a tenth of them otherwise. Check the
/// returned number before you assert something that needs many runs, such as that every kind of
/// fault occurred.
///
/// If the scenario panics, it is run again with fewer and fewer of the faults of its
/// [`Chaos`](crate::Chaos), for as long as it panics in the same place. The remaining faults are
/// printed, with the command that repeats the run.
///
/// `SIMNET_SEEDS=100000` runs that number of seeds, `SIMNET_SEED=17` runs only seed 17, and
/// `COOKBOOK_DEEP=1` multiplies `count` by 100.
///
/// # Panics
///
/// If one of the variables is set to something other than a number.
pub fn seeds(count: u64, mut scenario: impl FnMut(u64)) -> u64 {
    if let Some(seed) = number_from_env(SEED) {
        SELECTION.set(Some(Selection { only: faults_from_env(), ..Selection::default() }));
        scenario(seed);
        SELECTION.take();
        return 1;
    }
    let count = number_from_env(SEEDS).unwrap_or_else(|| scaled(count)).max(1);
    for seed in 1..=count {
        let result = panic::catch_unwind(AssertUnwindSafe(|| scenario(seed)));
        if let Err(payload) = result {
            report(seed, || scenario(seed));
            panic::resume_unwind(payload);
        }
    }
    count
}

/// Counts a fault that `Chaos` has drawn, and returns whether to inject it.
pub(crate) fn select_fault(describe: impl FnOnce() -> String) -> bool {
    SELECTION.with_borrow_mut(|selection| {
        let Some(Selection { only, drawn, injected }) = selection else { return true };
        let is_selected = only.as_ref().is_none_or(|only| only.contains(drawn));
        *drawn += 1;
        if is_selected {
            injected.push(describe());
        }
        is_selected
    })
}

/// Prints the faults that a failing scenario needs, and the command that repeats it.
fn report(seed: u64, mut scenario: impl FnMut()) {
    let mut variables = format!("{SEED}={seed}");
    if let Some((first, all)) = fail_with(None, &mut scenario) {
        let mut shortest = (first.message, all.clone());
        let needed = shrink((0..all.len()).collect(), |only| {
            let failure = fail_with(Some(only.to_vec()), &mut scenario);
            let same = failure.filter(|(panic, _)| panic.location == first.location);
            let Some((panic, injected)) = same else { return false };
            shortest = (panic.message, injected);
            true
        });
        if needed.len() < all.len() {
            let (message, injected) = shortest;
            eprintln!("it also fails with {} of its {} faults:", injected.len(), all.len());
            eprintln!("{}    then: {message}", injected.concat());
            let numbers: Vec<_> = needed.iter().map(usize::to_string).collect();
            variables = format!("{FAULTS}={} {variables}", numbers.join(","));
        }
    }
    let package = env::var("CARGO_PKG_NAME").unwrap_or_default();
    let command = format!("cargo test -p {package} -- --exact {}", test_name());
    eprintln!("seed {seed} fails; repeat it with: {variables} {command}");
}

/// Runs a scenario with some of its faults. If it panics, the injected faults are returned too.
fn fail_with(only: Option<Vec<usize>>, scenario: impl FnOnce()) -> Option<(Panic, Vec<String>)> {
    SELECTION.set(Some(Selection { only, ..Selection::default() }));
    let result = catch_quietly(scenario);
    let selection = SELECTION.take()?;
    Some((result.err()?, selection.injected))
}

fn scaled(count: u64) -> u64 {
    if is_deep() {
        count * 100
    } else if env::var_os("CI").is_some() {
        count
    } else {
        count.div_ceil(10)
    }
}

pub(crate) fn is_deep() -> bool {
    env::var_os("COOKBOOK_DEEP").is_some_and(|value| value == "1")
}

pub(crate) fn number_from_env(name: &str) -> Option<u64> {
    let text = env::var(name).ok()?;
    let number = text.parse().unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}"));
    Some(number)
}

fn faults_from_env() -> Option<Vec<usize>> {
    let text = env::var(FAULTS).ok()?;
    let numbers: Result<_, _> = text.split_terminator(',').map(str::parse).collect();
    Some(numbers.unwrap_or_else(|_| panic!("{FAULTS} must be a list of numbers, not {text:?}")))
}

/// The test harness names each thread after its test.
fn test_name() -> String {
    thread::current().name().unwrap_or_default().to_owned()
}
