//! The program behind `cargo bench`. It runs the benchmarks of one or more recipes, and ends with a
//! table that compares their channel and lock variants. `benches/README.md` explains how to read it.

mod batcher;
mod broadcast_hub;
mod bully;
#[cfg(feature = "competitors")]
mod channels;
mod fan_out;
mod metrics;
mod pipeline;
mod pub_sub;
mod raft;
mod rate_limiter;
mod ring;
mod rw_lock;
mod semaphore;
mod two_phase_commit;
mod worker_pool;

use std::env;
use std::time::Instant;

use benches::{is_test, record_path, settings, summary};
use criterion::Criterion;

/// The name of a recipe, and the function that runs its benchmarks.
type Recipe = (&'static str, fn(&mut Criterion));

/// The recipes that run unless one is named on the command line.
const CORE: &[Recipe] = &[
    ("fan-out", fan_out::run),
    ("pipeline", pipeline::run),
    ("worker-pool", worker_pool::run),
    ("rate-limiter", rate_limiter::run),
    ("broadcast-hub", broadcast_hub::run),
    ("semaphore", semaphore::run),
    ("rw-lock", rw_lock::run),
    ("two-phase-commit", two_phase_commit::run),
    ("raft", raft::run),
    ("bully", bully::run),
    ("ring", ring::run),
];

const OTHERS: &[Recipe] = &[
    ("batcher", batcher::run),
    #[cfg(feature = "competitors")]
    ("channels", channels::run),
    ("metrics", metrics::run),
    ("pub-sub", pub_sub::run),
];

/// Criterion's options whose value is the name of a baseline, which may look like a recipe's name.
const BASELINE_OPTIONS: &[&str] =
    &["-s", "--save-baseline", "-b", "--baseline", "--baseline-lenient", "--load-baseline"];

fn main() {
    let mut criterion = settings().configure_from_args();
    let recipes = selected_recipes();
    let start = Instant::now();

    for (index, (name, run)) in recipes.iter().enumerate() {
        let seconds = start.elapsed().as_secs();
        eprintln!("\n=== {name} ({} of {}, {seconds} s so far)\n", index + 1, recipes.len());
        run(&mut criterion);
    }
    if recipes.iter().any(|(name, _)| *name == "bully") {
        bully::count_messages();
    }
    criterion.final_summary();

    if let Some(table) = summary::table() {
        println!("\n{table}");
    }
    let names: Vec<_> = CORE.iter().chain(OTHERS).map(|(name, _)| *name).collect();
    eprintln!("To run one recipe, use `cargo bench NAME`: {}.", names.join(", "));
}

/// An argument such as `semaphore` or `semaphore/tasks` selects one recipe.
///
/// Criterion applies the same argument as a filter, so this only decides what is set up at all.
fn selected_recipes() -> Vec<Recipe> {
    let all = [CORE, OTHERS].concat();
    let arguments: Vec<_> = env::args().collect();
    for [previous, argument] in arguments.array_windows() {
        if BASELINE_OPTIONS.contains(&previous.as_str()) {
            continue;
        }
        let prefix = argument.split('/').next();
        if let Some(recipe) = all.iter().find(|(name, _)| Some(*name) == prefix) {
            return vec![*recipe];
        }
    }
    if is_test() || record_path().is_some() { all } else { CORE.to_vec() }
}
