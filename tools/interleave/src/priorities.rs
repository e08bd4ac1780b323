//! Chooses the threads of a random schedule, by probabilistic concurrency testing (PCT).
//!
//! Every thread gets a random priority, and the ready thread with the highest priority runs. At a
//! few random points the running thread drops to the lowest priority. A bug usually needs one thread
//! to be delayed for a long time at one place, which this produces far more often than tossing a
//! coin at every step. [`explore`](crate::search::explore) also uses other [styles](Style).

use std::cmp::Reverse;

use crate::models::turns::{Candidates, Point};
use crate::plan::Seed;
use crate::run::Rules;

/// The styles that consecutive seeds use.
const STYLES: [Style; 4] = [Style::Restless, Style::Plain, Style::Unfair, Style::Spinning];

/// A restless schedule demotes a thread once in about this number of choices.
const RESTLESS_INTERVALS: [usize; 4] = [4, 16, 64, 256];

/// An unfair or spinning schedule has no time slices for this number of choices.
const UNFAIR_CHOICES: usize = 20_000;

/// A kind of random schedule. Under adversarial rules all are plain.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Style {
    Plain,
    /// Threads are demoted all the time, so every iteration of a loop is a new attempt.
    Restless,
    /// A thread can be delayed for much longer than a time slice, and a timeout can expire early.
    Unfair,
    /// A thread keeps running when it yields, as it does if it has a core to itself. This reaches
    /// the code that follows a long backoff.
    Spinning,
}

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
    style: Style,
    rng: Rng,
    /// A priority is negative once the thread has been demoted.
    by_thread: Vec<i64>,
    /// The priority of the thread that was demoted last.
    lowest: i64,
    /// The numbers of the choices at which the running thread is demoted, in ascending order.
    demotions: Vec<usize>,
    /// One of [`DEVIATION_ODDS`].
    odds: u64,
}

impl Priorities {
    pub(crate) fn new(seed: Seed, rules: Rules) -> Self {
        let mut rng = Rng(seed.value as u64);
        let mut style = Style::Plain;
        let mut count = seed.demotions;
        if !rules.is_adversarial {
            // The seed's own number of demotions repeats with the styles, so it is drawn instead.
            let intensity = rng.next() as usize % RESTLESS_INTERVALS.len();
            style = STYLES[seed.value % STYLES.len()];
            count = intensity;
            if style == Style::Restless {
                count += seed.choices / RESTLESS_INTERVALS[intensity];
            }
        }

        let mut demotions = Vec::new();
        for _ in 0..count {
            demotions.push(rng.next() as usize % seed.choices.max(1));
        }
        demotions.sort_unstable();
        let odds = DEVIATION_ODDS[seed.value % DEVIATION_ODDS.len()];
        Self { style, rng, by_thread: Vec::new(), lowest: 0, demotions, odds }
    }

    /// Returns whether the schedule lets threads starve at choice number `choice`.
    pub(crate) fn is_unfair(&self, choice: usize) -> bool {
        matches!(self.style, Style::Unfair | Style::Spinning) && choice < UNFAIR_CHOICES
    }

    /// Makes choice number `choice` of the run, at a switch point of the thread `current`.
    pub(crate) fn choose(
        &mut self,
        choice: usize,
        candidates: &Candidates,
        current: usize,
    ) -> usize {
        if candidates.point == Point::Value {
            return self.choose_value(choice, candidates.options.len());
        }
        let threads = match self.style {
            Style::Unfair => &candidates.options,
            _ => candidates.ready(),
        };

        // Threads get their priorities when they first appear. The shift keeps them positive.
        let last = threads.iter().copied().fold(current, usize::max);
        while self.by_thread.len() <= last {
            let priority = self.rng.next() >> 1;
            self.by_thread.push(priority.cast_signed());
        }

        if let Some(starving) = candidates.starving {
            // The order among the others is kept.
            let mut others: Vec<_> = threads.iter().filter(|thread| **thread != starving).collect();
            others.sort_by_key(|thread| Reverse(self.by_thread[**thread]));
            for thread in others {
                self.demote(*thread);
            }
            return starving;
        }

        // A thread that yields may be spinning until one with a lower priority has run.
        let keeps_spinning = self.style == Style::Spinning && self.is_unfair(choice);
        let gives_way = candidates.point == Point::Yield && !keeps_spinning;
        if gives_way || self.demotions.binary_search(&choice).is_ok() {
            self.demote(current);
        }

        let highest = threads.iter().max_by_key(|thread| self.by_thread[**thread]);
        *highest.expect("a thread is ready")
    }

    /// Makes a choice among `count` values instead of threads. The result is usually 0, the default.
    fn choose_value(&mut self, choice: usize, count: usize) -> usize {
        let is_drawn = self.rng.next().is_multiple_of(self.odds);
        // A restless schedule has too many demotions for its failures to be shrunk well.
        let is_demotion = self.style != Style::Restless && self.demotions.contains(&choice);
        let deviates = count > 1 && (is_drawn || is_demotion);
        if deviates { 1 + self.rng.next() as usize % (count - 1) } else { 0 }
    }

    fn demote(&mut self, thread: usize) {
        self.lowest -= 1;
        self.by_thread[thread] = self.lowest;
    }
}
