//! Turns the checks of one site into summaries and incidents.
//!
//! Every check is added to the summaries of the current hour and day. A failed check starts an
//! outage, which becomes an incident after enough consecutive failures and ends with the next success.

use std::time::Instant;

use crate::history::{
    Check, DAY, DAYS, HOUR, HOURS, History, Incident, Outcome, Record, Ring, Summary, Values, now,
};

/// What a check means for the alerts.
#[derive(Debug)]
pub(crate) enum Status {
    /// If this check ended an incident, `downtime` is its duration in milliseconds.
    Up {
        downtime: Option<i64>,
    },
    /// The check failed, but not yet often enough for an incident.
    Unsure,
    Down {
        problem: String,
    },
}

#[derive(Debug)]
pub(crate) struct Tracker {
    /// The number of consecutive failures that make an incident.
    threshold: u32,
    /// The numbers that the next check and the next incident get in the history.
    next_check: i64,
    next_incident: i64,
    last_check: Option<Instant>,
    outage: Option<Outage>,
    hour: Summary,
    day: Summary,
}

/// A series of failed checks, which may still be too short to count as an incident.
#[derive(Debug)]
struct Outage {
    failures: u32,
    incident: Incident,
}

impl Tracker {
    /// Continues where the history ends.
    pub(crate) fn new(threshold: u32, history: &History) -> Self {
        let incident = history.open_incident().cloned();
        Self {
            threshold,
            next_check: history.last_check.as_ref().map_or(0, |check| check.number + 1),
            next_incident: history.last_incident.as_ref().map_or(0, |last| last.number + 1),
            last_check: None,
            outage: incident.map(|incident| Outage { failures: threshold, incident }),
            hour: Summary::default(),
            day: Summary::default(),
        }
    }

    /// Adds a check. Returns the site's status, and the records that have changed.
    pub(crate) fn add(&mut self, outcome: Outcome, history: &History) -> (Status, Vec<Record>) {
        let at = now();
        // The time since the previous check counts as whatever that check found.
        let watched = self.last_check.map_or(0, |last| last.elapsed().as_millis() as i64);
        self.last_check = Some(Instant::now());
        let mut down = 0;
        if let Some(outage) = &mut self.outage {
            outage.incident.duration += watched;
            down = watched;
        }

        move_to(&mut self.hour, HOURS, at / HOUR, history);
        move_to(&mut self.day, DAYS, at / DAY, history);
        for summary in [&mut self.hour, &mut self.day] {
            summary.watched += watched;
            summary.down += down;
            if let Some(value) = outcome.value {
                let values = summary.values.map_or(Values::of(value), |old| old.with(value));
                summary.values = Some(values);
            }
        }

        let mut records = vec![Record::Hour(self.hour), Record::Day(self.day)];
        let status = match &outcome.problem {
            Some(problem) => self.fail(problem, at, &mut records),
            None => self.succeed(&mut records),
        };
        records.push(Record::Check(Check { number: self.next_check, at, outcome }));
        self.next_check += 1;
        (status, records)
    }

    fn fail(&mut self, problem: &str, at: i64, records: &mut Vec<Record>) -> Status {
        let outage = self.outage.get_or_insert(Outage {
            failures: 0,
            incident: Incident {
                number: self.next_incident,
                began: at,
                duration: 0,
                is_open: true,
                problem: String::new(),
            },
        });
        outage.failures = outage.failures.saturating_add(1);
        if outage.failures < self.threshold {
            return Status::Unsure;
        }
        problem.clone_into(&mut outage.incident.problem);
        self.next_incident = outage.incident.number + 1;
        records.push(Record::Incident(outage.incident.clone()));
        Status::Down { problem: problem.to_owned() }
    }

    fn succeed(&mut self, records: &mut Vec<Record>) -> Status {
        match self.outage.take() {
            Some(Outage { failures, incident }) if failures >= self.threshold => {
                let downtime = Some(incident.duration);
                records.push(Record::Incident(Incident { is_open: false, ..incident }));
                Status::Up { downtime }
            }
            _ => Status::Up { downtime: None },
        }
    }
}

/// Replaces `summary` with that of `period`, if a different hour or day has begun.
///
/// The history may already have one, after a restart or after the clock was set back.
fn move_to(summary: &mut Summary, ring: Ring, period: i64, history: &History) {
    if summary.period != period {
        let empty = Summary { period, ..Summary::default() };
        *summary = history.summary(ring, period).unwrap_or(empty);
    }
}
