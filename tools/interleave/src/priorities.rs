//! Chooses the threads of a random schedule, by probabilistic concurrency testing (PCT).
//!
//! Every thread gets a random priority, and the ready thread with the highest priority runs. At a
//! few random points the running thread drops to the lowest priority. A bug usually needs one thread
//! to be delayed for a long time at one place, which this produces far more often than tossing a
//! coin at every step.

use crate::plan::Seed;

/// Apart from its demotions, a schedule deviates at one in this number of the steps that choose a
/// value. The schedules take turns. Most deviate rarely, because a bug usually needs the rest of the
/// run to take its normal course.
const DEVIATION_ODDS: [u64; 5] = [u64::MAX, 64, u64::MAX, 16, 8];

/// The `SplitMix64` generator. It gives the same numbers on every platform and in every version.
#[derive(Debug, Default)]
pub(crate) struct Rng(u64);

impl Rng {
    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut bits = self.0;
        bits = (bits ^ (bits >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        bits = (bits ^ (bits >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        bits ^ (bits >> 31)
    }
}

/// The priorities of the threads in one random run. A choice is a step with several ready threads.
#[derive(Debug)]
pub(crate) struct Priorities {
    rng: Rng,
    /// A priority is negative once the thread has been demoted.
    by_thread: Vec<i64>,
    /// The priority of the thread that was demoted last.
    lowest: i64,
    /// The numbers of the choices at which the running thread is demoted.
    demotions: Vec<usize>,
    /// One of [`DEVIATION_ODDS`].
    odds: u64,
}

impl Priorities {
    pub(crate) fn new(seed: Seed) -> Self {
        let mut rng = Rng(seed.value as u64);
        let mut demotions = Vec::new();
        for _ in 0..seed.demotions {
            demotions.push(rng.next() as usize % seed.choices.max(1));
        }
        let odds = DEVIATION_ODDS[seed.value % DEVIATION_ODDS.len()];
        Self { rng, by_thread: Vec::new(), lowest: 0, demotions, odds }
    }

    /// Makes a choice among `count` values instead of threads. The result is usually 0, the default.
    pub(crate) fn choose_value(&mut self, choice: usize, count: usize) -> usize {
        let is_drawn = self.rng.next().is_multiple_of(self.odds);
        let deviates = count > 1 && (is_drawn || self.demotions.contains(&choice));
        if deviates { 1 + self.rng.next() as usize % (count - 1) } else { 0 }
    }

    /// Makes choice number `choice` of the run. A thread that yields is always demoted, because it
    /// may be spinning until a thread with a lower priority has run.
    pub(crate) fn choose(
        &mut self,
        choice: usize,
        ready: &[usize],
        current: usize,
        is_yielding: bool,
    ) -> usize {
        // Threads get their priorities when they first appear. The shift keeps them positive.
        let last = ready.iter().copied().fold(current, usize::max);
        while self.by_thread.len() <= last {
            let priority = self.rng.next() >> 1;
            self.by_thread.push(priority.cast_signed());
        }

        if is_yielding || self.demotions.contains(&choice) {
            self.lowest -= 1;
            self.by_thread[current] = self.lowest;
        }

        let highest = ready.iter().max_by_key(|thread| self.by_thread[**thread]);
        *highest.expect("a thread is ready")
    }
}
