//! Runs a scenario with many seeds, and reports how to repeat the one that fails.

use std::{env, mem, thread};

/// The environment variable that selects a single seed.
pub const SEED: &str = "SIMNET_SEED";
/// The environment variable that sets the number of seeds.
pub const SEEDS: &str = "SIMNET_SEEDS";

/// Runs a scenario once per seed, starting with seed 1, and returns the number of runs.
///
/// It runs `count` seeds if the variable `CI` is set, and a tenth of them otherwise. If the scenario
/// panics, the seed and the command that repeats it are printed. Check the returned number before
/// you assert something that needs many runs, such as that every kind of fault occurred.
///
/// `SIMNET_SEEDS=100000` runs that number of seeds, `SIMNET_SEED=17` runs only seed 17, and
/// `COOKBOOK_DEEP=1` multiplies `count` by 100.
///
/// # Panics
///
/// If one of the variables is set to something other than a number.
pub fn seeds(count: u64, mut scenario: impl FnMut(u64)) -> u64 {
    if let Some(seed) = number_from_env(SEED) {
        run_seed(seed, &mut scenario);
        return 1;
    }
    let count = number_from_env(SEEDS).unwrap_or_else(|| scaled(count)).max(1);
    for seed in 1..=count {
        run_seed(seed, &mut scenario);
    }
    count
}

fn run_seed(seed: u64, scenario: &mut impl FnMut(u64)) {
    let report = ReportOnPanic { seed };
    scenario(seed);
    mem::forget(report);
}

fn scaled(count: u64) -> u64 {
    if env::var_os("COOKBOOK_DEEP").is_some_and(|value| value == "1") {
        count * 100
    } else if env::var_os("CI").is_some() {
        count
    } else {
        count.div_ceil(10)
    }
}

fn number_from_env(name: &str) -> Option<u64> {
    let text = env::var(name).ok()?;
    let number = text.parse().unwrap_or_else(|_| panic!("{name} must be a number, not {text:?}"));
    Some(number)
}

/// The test harness names each thread after its test.
fn test_name() -> String {
    thread::current().name().unwrap_or_default().to_owned()
}

/// Prints how to repeat a seed. It is only dropped if the scenario panics.
struct ReportOnPanic {
    seed: u64,
}

impl Drop for ReportOnPanic {
    fn drop(&mut self) {
        let seed = self.seed;
        let package = env::var("CARGO_PKG_NAME").unwrap_or_default();
        let command = format!("cargo test -p {package} -- --exact {}", test_name());
        eprintln!("seed {seed} fails; repeat it with: {SEED}={seed} {command}");
    }
}
