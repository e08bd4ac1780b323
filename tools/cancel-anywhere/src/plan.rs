//! A plan says where one run stops its marked futures. Its text form is the replay code.
//!
//! A future is *marked* by wrapping it in `cancel_anywhere` or `stall_anywhere`, and to *stop* it is
//! to cancel or stall it.

use std::fmt;
use std::time::Duration;

/// One place at which a marked future is stopped.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(crate) struct Stop {
    /// Counts the starts and the polls of all marked futures in the run.
    pub(crate) step: usize,
    pub(crate) moment: Moment,
    /// Forces the future to yield after this number of tokio operations in this poll.
    pub(crate) budget: Option<usize>,
}

/// When a stop takes effect, relative to the poll that its step names.
#[derive(Clone, Copy, Debug, Eq, Hash, PartialEq)]
pub(crate) enum Moment {
    BeforeFirstPoll,
    /// As soon as the poll has returned `Pending`.
    Pending,
    /// When this time has passed since the poll, and the other tasks have had a turn.
    Waiting(Duration),
    /// When the future has been woken, instead of its next poll.
    Woken,
    /// When the future has been woken and the other tasks have run.
    Late,
}

/// The stops of one run, in ascending order of their steps.
#[derive(Clone, Debug, Default, Eq, Hash, PartialEq)]
pub(crate) struct Plan {
    pub(crate) stops: Vec<Stop>,
}

impl Plan {
    /// Returns this plan with one more stop, unless that is not after all the others.
    pub(crate) fn followed_by(&self, stop: Stop) -> Option<Self> {
        let is_later = self.stops.iter().all(|earlier| earlier.step < stop.step);
        is_later.then(|| Self { stops: [self.stops.as_slice(), &[stop]].concat() })
    }

    /// Parses what `Display` writes, such as `2-pending-0,4-woken,7-10ms`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text == "none" {
            return Some(Self::default());
        }
        let stops = text.split(',').map(parse_stop).collect::<Option<_>>()?;
        Some(Self { stops })
    }
}

/// Parses `STEP-MOMENT` or `STEP-MOMENT-BUDGET`.
fn parse_stop(text: &str) -> Option<Stop> {
    let mut parts = text.splitn(3, '-');
    let step = parts.next()?.parse().ok()?;
    let moment = match parts.next()? {
        "start" => Moment::BeforeFirstPoll,
        "pending" => Moment::Pending,
        "woken" => Moment::Woken,
        "late" => Moment::Late,
        time => Moment::Waiting(Duration::from_millis(time.strip_suffix("ms")?.parse().ok()?)),
    };
    let budget = parts.next().map(str::parse).transpose().ok()?;
    Some(Stop { step, moment, budget })
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.stops.is_empty() {
            return f.write_str("none");
        }
        for (index, stop) in self.stops.iter().enumerate() {
            let separator = if index == 0 { "" } else { "," };
            write!(f, "{separator}{}-", stop.step)?;
            match stop.moment {
                Moment::BeforeFirstPoll => f.write_str("start")?,
                Moment::Pending => f.write_str("pending")?,
                Moment::Waiting(time) => write!(f, "{}ms", time.as_millis())?,
                Moment::Woken => f.write_str("woken")?,
                Moment::Late => f.write_str("late")?,
            }
            if let Some(budget) = stop.budget {
                write!(f, "-{budget}")?;
            }
        }
        Ok(())
    }
}
