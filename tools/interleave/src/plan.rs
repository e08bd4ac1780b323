//! A description of one schedule, from which it can be run again.
//!
//! In the default schedule a thread runs until it blocks, yields or ends. Any other schedule is
//! described by the few places where it deviates from that. These are switch points: operations on a
//! lock, channel or atomic, before which another thread may run.

use std::error::Error;
use std::fmt;
use std::str::FromStr;

/// A schedule, given either by its deviations from the default or by a random seed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plan {
    pub(crate) switches: Vec<Switch>,
    /// If this is set, it chooses the threads, and `switches` is empty.
    pub(crate) random: Option<Seed>,
    pub(crate) extra_points: ExtraPoints,
}

/// Switch points that only one function can observe. A search leaves them out until it has seen a
/// call of that function, so that other scenarios have fewer schedules.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ExtraPoints {
    /// Whether a thread can be preempted just before it unlocks a mutex, for `try_lock`.
    pub(crate) before_unlock: bool,
    /// Whether a thread can be preempted just before it ends, for `JoinHandle::is_finished`.
    pub(crate) before_end: bool,
}

/// A deviation from the default schedule: at the `nth` switch point of thread `from`, `to` runs next.
///
/// The points are counted per thread, so that a switch keeps its meaning when shrinking removes an
/// earlier one. At a point that chooses a value instead of a thread, `to` is that value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Switch {
    pub(crate) from: usize,
    pub(crate) nth: usize,
    pub(crate) to: usize,
}

/// The parameters of a random schedule.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Seed {
    pub(crate) value: usize,
    /// How many times the running thread drops to the lowest priority, under adversarial rules.
    pub(crate) demotions: usize,
    /// The expected number of choices in the run, over which the demotions are spread.
    pub(crate) choices: usize,
}

/// Writes the schedule's ID, such as `0.3.1-1.2.0`.
///
/// Its parts are `u` and `e` for the [`ExtraPoints`], `r` followed by the three numbers of a seed,
/// and the three numbers of each switch. An ID without parts is written as `default`.
impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if self.extra_points.before_unlock {
            parts.push("u".to_owned());
        }
        if self.extra_points.before_end {
            parts.push("e".to_owned());
        }
        if let Some(Seed { value, demotions, choices }) = self.random {
            parts.push(format!("r{value}.{demotions}.{choices}"));
        }
        for Switch { from, nth, to } in &self.switches {
            parts.push(format!("{from}.{nth}.{to}"));
        }
        if parts.is_empty() { f.write_str("default") } else { f.write_str(&parts.join("-")) }
    }
}

impl FromStr for Plan {
    type Err = InvalidId;

    fn from_str(id: &str) -> Result<Self, InvalidId> {
        let invalid = || InvalidId(id.to_owned());
        let mut plan = Self::default();
        for part in id.split('-').filter(|part| *part != "default") {
            if part == "u" {
                plan.extra_points.before_unlock = true;
            } else if part == "e" {
                plan.extra_points.before_end = true;
            } else if let Some(seed) = part.strip_prefix('r') {
                let [value, demotions, choices] = three_numbers(seed).ok_or_else(invalid)?;
                plan.random = Some(Seed { value, demotions, choices });
            } else {
                let [from, nth, to] = three_numbers(part).ok_or_else(invalid)?;
                plan.switches.push(Switch { from, nth, to });
            }
        }
        Ok(plan)
    }
}

/// Parses a text such as `0.3.1`.
fn three_numbers(text: &str) -> Option<[usize; 3]> {
    let numbers: Option<Vec<usize>> = text.split('.').map(|number| number.parse().ok()).collect();
    numbers?.try_into().ok()
}

/// The error for a text that is not the [ID](crate::Schedule::id) of a schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvalidId(String);

impl fmt::Display for InvalidId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` is not a schedule; copy the one that a failure printed", self.0)
    }
}

impl Error for InvalidId {}
