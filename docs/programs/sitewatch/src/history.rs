//! The history of one site, which has a fixed maximum size.
//!
//! Each kind of record has a ring of numbered slots, and nothing is ever deleted by age. Checks and
//! incidents are numbered in sequence, so a new one replaces the oldest whatever the clock says. A
//! summary's slot follows from its hour or day. A wrong clock therefore overwrites or distorts one
//! summary for each hour and each day that it shows, and leaves the others alone.
//!
//! All times and durations are in milliseconds.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub(crate) const HOUR: i64 = 60 * 60 * 1000;
pub(crate) const DAY: i64 = 24 * HOUR;

pub(crate) const CHECKS: Ring = Ring { first_slot: 0, length: 90 };
pub(crate) const HOURS: Ring = Ring { first_slot: 1_000, length: 7 * 24 };
pub(crate) const DAYS: Ring = Ring { first_slot: 2_000, length: 366 };
const INCIDENTS: Ring = Ring { first_slot: 3_000, length: 20 };

/// A range of slots that are reused in a cycle. The ranges of different rings do not overlap.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ring {
    first_slot: i64,
    pub(crate) length: i64,
}

/// The content of a slot. It holds totals rather than increments, so writing it twice does no harm.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Record {
    Check(Check),
    Hour(Summary),
    Day(Summary),
    Incident(Incident),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Check {
    /// Orders the checks of a site, whatever the clock said.
    pub(crate) number: i64,
    pub(crate) at: i64,
    #[serde(flatten)]
    pub(crate) outcome: Outcome,
}

/// What a check found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Outcome {
    /// Why the check failed. This text is public.
    pub(crate) problem: Option<String>,
    /// The site's metric, a job's seconds of silence, or otherwise the response time.
    pub(crate) value: Option<f64>,
    pub(crate) certificate_expiry: Option<i64>,
}

/// The checks of one hour or one day, downsampled.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Summary {
    /// The number of the hour or day since 1970.
    pub(crate) period: i64,
    /// How long the site was monitored in this period.
    pub(crate) watched: i64,
    /// How much of that time it was down.
    pub(crate) down: i64,
    pub(crate) values: Option<Values>,
}

/// Statistics of the values that the checks have measured.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Values {
    pub(crate) count: u32,
    pub(crate) mean: f64,
    pub(crate) min: f64,
    pub(crate) max: f64,
}

/// A time during which the site was down.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Incident {
    pub(crate) number: i64,
    pub(crate) began: i64,
    /// Measured with the monotonic clock, so it leaves out time in which sitewatch did not run.
    pub(crate) duration: i64,
    pub(crate) is_open: bool,
    /// The problem that the latest failed check found.
    pub(crate) problem: String,
}

#[derive(Debug, Default)]
pub(crate) struct History {
    slots: BTreeMap<i64, Record>,
    pub(crate) last_check: Option<Check>,
    pub(crate) last_incident: Option<Incident>,
}

/// Returns the wall-clock time. Use it to label events, and never to measure durations.
pub(crate) fn now() -> i64 {
    chrono::Utc::now().timestamp_millis()
}

impl Ring {
    fn slot(self, number: i64) -> i64 {
        self.first_slot + number.rem_euclid(self.length)
    }
}

impl Record {
    pub(crate) fn slot(&self) -> i64 {
        match self {
            Self::Check(check) => CHECKS.slot(check.number),
            Self::Hour(summary) => HOURS.slot(summary.period),
            Self::Day(summary) => DAYS.slot(summary.period),
            Self::Incident(incident) => INCIDENTS.slot(incident.number),
        }
    }
}

impl Outcome {
    pub(crate) fn failed(problem: String) -> Self {
        Self { problem: Some(problem), ..Self::default() }
    }
}

impl Values {
    pub(crate) fn of(value: f64) -> Self {
        Self { count: 1, mean: value, min: value, max: value }
    }

    pub(crate) fn with(self, value: f64) -> Self {
        let count = self.count.saturating_add(1);
        let mean = self.mean + (value - self.mean) / f64::from(count);
        Self { count, mean, min: self.min.min(value), max: self.max.max(value) }
    }
}

impl History {
    /// Puts a record into its slot. Records may arrive in any order when the history is loaded.
    pub(crate) fn insert(&mut self, record: Record) {
        match &record {
            Record::Check(check)
                if self.last_check.as_ref().is_none_or(|last| last.number <= check.number) =>
            {
                self.last_check = Some(check.clone());
            }
            Record::Incident(new)
                if self.last_incident.as_ref().is_none_or(|last| last.number <= new.number) =>
            {
                self.last_incident = Some(new.clone());
            }
            _ => {}
        }
        self.slots.insert(record.slot(), record);
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = &Record> {
        self.slots.values()
    }

    /// Returns the latest checks, oldest first.
    pub(crate) fn checks(&self) -> Vec<&Check> {
        let checks = self.ring(CHECKS).filter_map(|record| match record {
            Record::Check(check) => Some(check),
            _ => None,
        });
        let mut checks: Vec<_> = checks.collect();
        checks.sort_by_key(|check| check.number);
        checks
    }

    /// Returns the summary of an hour or a day, depending on the ring.
    pub(crate) fn summary(&self, ring: Ring, period: i64) -> Option<Summary> {
        match self.slots.get(&ring.slot(period))? {
            Record::Hour(summary) | Record::Day(summary) if summary.period == period => {
                Some(*summary)
            }
            _ => None,
        }
    }

    /// Returns whether the ring holds more than one record.
    pub(crate) fn has_several(&self, ring: Ring) -> bool {
        self.ring(ring).nth(1).is_some()
    }

    pub(crate) fn incidents(&self) -> impl Iterator<Item = &Incident> {
        self.ring(INCIDENTS).filter_map(|record| match record {
            Record::Incident(incident) => Some(incident),
            _ => None,
        })
    }

    pub(crate) fn open_incident(&self) -> Option<&Incident> {
        self.last_incident.as_ref().filter(|incident| incident.is_open)
    }

    fn ring(&self, ring: Ring) -> impl Iterator<Item = &Record> {
        let slots = ring.first_slot..ring.first_slot + ring.length;
        self.slots.range(slots).map(|(_, record)| record)
    }
}
