//! A plan says where one run stops its marked futures. Its text form is the replay code.

use std::fmt;

/// One place at which a marked future is stopped.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stop {
    /// Counts the starts and the polls of all marked futures in the run.
    pub(crate) step: usize,
    pub(crate) moment: Moment,
    /// Forces the future to yield after this number of tokio operations in this poll.
    pub(crate) budget: Option<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Moment {
    BeforeFirstPoll,
    /// As soon as the poll has returned `Pending`.
    Pending,
    /// When the future has been woken, instead of its next poll.
    Woken,
    /// When the future has been woken and the other tasks have run.
    Late,
}

impl Moment {
    const ALL: [Self; 4] = [Self::BeforeFirstPoll, Self::Pending, Self::Woken, Self::Late];

    fn name(self) -> &'static str {
        match self {
            Self::BeforeFirstPoll => "start",
            Self::Pending => "pending",
            Self::Woken => "woken",
            Self::Late => "late",
        }
    }
}

/// The stops of one run, in ascending order of their steps.
#[derive(Clone, Debug, Default)]
pub(crate) struct Plan(pub(crate) Vec<Stop>);

impl Plan {
    /// Returns this plan with one more stop, unless that is not after all the others.
    pub(crate) fn followed_by(&self, stop: Stop) -> Option<Self> {
        let is_later = self.0.iter().all(|earlier| earlier.step < stop.step);
        is_later.then(|| Self([self.0.as_slice(), &[stop]].concat()))
    }

    /// Parses what `Display` writes, such as `1-pending-0,4-woken`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if text == "none" {
            return Some(Self::default());
        }
        text.split(',').map(parse_stop).collect::<Option<_>>().map(Self)
    }
}

fn parse_stop(text: &str) -> Option<Stop> {
    let mut parts = text.splitn(3, '-');
    let step = parts.next()?.parse().ok()?;
    let name = parts.next()?;
    let moment = Moment::ALL.into_iter().find(|moment| moment.name() == name)?;
    let budget = parts.next().map(str::parse).transpose().ok()?;
    Some(Stop { step, moment, budget })
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("none");
        }
        for (index, stop) in self.0.iter().enumerate() {
            let separator = if index == 0 { "" } else { "," };
            write!(f, "{separator}{}-{}", stop.step, stop.moment.name())?;
            if let Some(budget) = stop.budget {
                write!(f, "-{budget}")?;
            }
        }
        Ok(())
    }
}
