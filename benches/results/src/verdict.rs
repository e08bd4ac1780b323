//! Decides from criterion's estimates whether the channel or the lock is faster, and says so.
//!
//! The functions take one or more runs of the same group. `cargo bench` passes the run that has
//! just ended, and the book passes all runs of its record, which then have to agree.

use std::fmt;

use crate::{Row, Table, median_time};

/// The factor by which two confidence intervals must be apart to name a winner.
///
/// An interval covers the noise within one benchmark, but not the drift between two of them.
pub const MARGIN: f64 = 1.5;

/// Which variant is faster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Winner {
    Channel,
    Lock,
    /// Even the far ends of the confidence intervals are within the [`MARGIN`].
    Tie,
    /// The confidence intervals allow both a win and a tie, or the runs disagree.
    Unclear,
}

/// How the two variants compare in one row.
#[derive(Clone, Copy, Debug)]
pub struct Point {
    pub value: Option<f64>,
    pub winner: Winner,
    /// The channel's time divided by the lock's.
    pub ratio: f64,
}

/// Compares the variants in one row, if both were measured.
pub fn point(runs: &[Table], row: usize) -> Option<Point> {
    let first = winner(&runs[0].rows[row])?;
    let all_agree = runs.iter().all(|run| winner(&run.rows[row]) == Some(first));
    Some(Point {
        value: runs[0].rows[row].value,
        winner: if all_agree { first } else { Winner::Unclear },
        ratio: median_time(runs, row, "channel")? / median_time(runs, row, "lock")?,
    })
}

/// Compares the variants in every row, if both were measured in all of them.
pub fn points(runs: &[Table]) -> Option<Vec<Point>> {
    (0..runs[0].rows.len()).map(|row| point(runs, row)).collect()
}

/// Returns the value from which all points are ties.
pub fn tie_from(points: &[Point]) -> Option<f64> {
    points.iter().rev().take_while(|point| point.winner == Winner::Tie).last()?.value
}

/// Returns the verdict on a group as the clauses of a sentence, unless a time is missing.
pub fn clauses(runs: &[Table]) -> Option<Vec<String>> {
    let Table { group, unit, .. } = &runs[0];
    let points = points(runs)?;
    if let [point @ Point { value: None, .. }] = points[..] {
        return Some(vec![format!("{group}, {point}")]);
    }

    let mut clauses = Vec::new();
    let mut stretches = points.chunk_by(|one, next| one.winner == next.winner).peekable();
    while let Some(stretch) = stretches.next() {
        let is_last = stretches.peek().is_none();
        let winner = stretch[0].winner;
        let first = stretch[0].value?;
        let range = match stretch {
            [_, .., last] => format!("from {first} to {} {unit}", last.value?),
            _ => format!("at {first} {unit}"),
        };
        clauses.push(match winner {
            Winner::Channel | Winner::Lock => format!("{winner} {range} ({})", factors(stretch)),
            Winner::Tie if is_last => format!("{winner} from {first} {unit} on"),
            Winner::Tie | Winner::Unclear => format!("{winner} {range}"),
        });
    }
    if matches!(points[0].winner, Winner::Channel | Winner::Lock) && clauses.len() == 1 {
        clauses.push("the curves never meet".to_owned());
    }
    clauses[0] = format!("{group}, {}", clauses[0]);
    Some(clauses)
}

fn winner(row: &Row) -> Option<Winner> {
    let channel = row.times.get("channel")?;
    let lock = row.times.get("lock")?;
    Some(if channel.high * MARGIN <= lock.low {
        Winner::Channel
    } else if lock.high * MARGIN <= channel.low {
        Winner::Lock
    } else if channel.high < lock.low * MARGIN && lock.high < channel.low * MARGIN {
        Winner::Tie
    } else {
        Winner::Unclear
    })
}

/// Says how many times as fast the winner is at the first and at the last of some points.
fn factors(points: &[Point]) -> String {
    let first = points[0].factor();
    let last = points[points.len() - 1].factor();
    if first == last { first } else { format!("{first} to {last}") }
}

impl Point {
    fn factor(&self) -> String {
        let factor = self.ratio.max(self.ratio.recip());
        let decimals = usize::from(factor < 9.95);
        format!("{factor:.decimals$}x")
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.winner {
            Winner::Channel | Winner::Lock => write!(f, "{} ({})", self.winner, self.factor()),
            Winner::Tie | Winner::Unclear => self.winner.fmt(f),
        }
    }
}

impl fmt::Display for Winner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Channel => "the channel wins",
            Self::Lock => "the lock wins",
            Self::Tie => "it is a tie",
            Self::Unclear => "neither wins clearly",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Estimate;

    /// Returns a run in which the lock always takes 1 ns. Each interval is 5% wide on either side.
    fn run(channel: [f64; 3]) -> Table {
        let estimate = |mean| Estimate { low: mean * 0.95, mean, high: mean * 1.05 };
        let row = |(value, time)| Row {
            value: Some(value),
            times: [("channel".into(), estimate(time)), ("lock".into(), estimate(1.0))].into(),
        };
        let rows = [1.0, 10.0, 100.0].into_iter().zip(channel).map(row).collect();
        Table { group: "contended".into(), unit: "us".into(), rows, ..Table::default() }
    }

    fn winners(runs: &[Table]) -> Vec<Winner> {
        points(runs).unwrap().iter().map(|point| point.winner).collect()
    }

    #[test]
    fn the_intervals_decide_and_not_the_means() {
        use Winner::{Channel, Lock, Unclear};
        let ratios = [1.7, 1.6, 1.4];

        assert_eq!(winners(&[run(ratios)]), [Lock, Unclear, Unclear]);
        assert_eq!(winners(&[run(ratios.map(f64::recip))]), [Channel, Unclear, Unclear]);
    }

    #[test]
    fn a_win_or_a_tie_counts_only_if_all_runs_agree() {
        let runs = [run([3.0, 1.0, 1.0]), run([3.0, 3.0, 1.0]), run([3.0, 1.0, 1.0])];

        assert_eq!(winners(&runs), [Winner::Lock, Winner::Unclear, Winner::Tie]);
    }

    #[test]
    fn the_tie_starts_after_the_last_win() {
        let tie = |channel| tie_from(&points(&[run(channel)]).unwrap());

        assert_eq!(tie([3.0, 1.0, 1.0]), Some(10.0));
        assert_eq!(tie([1.0, 3.0, 1.0]), Some(100.0));
        assert_eq!(tie([1.0, 1.0, 3.0]), None);
    }

    #[test]
    fn the_verdict_says_who_wins_where() {
        let verdict = |channel| clauses(&[run(channel)]).unwrap().join("; ");

        assert_eq!(
            verdict([20.0, 2.0, 1.0]),
            "contended, the lock wins from 1 to 10 us (20x to 2.0x); it is a tie from 100 us on"
        );
        assert_eq!(
            verdict([0.5, 0.5, 0.5]),
            "contended, the channel wins from 1 to 100 us (2.0x); the curves never meet"
        );
        assert_eq!(
            verdict([1.0, 1.0, 3.0]),
            "contended, it is a tie from 1 to 10 us; the lock wins at 100 us (3.0x)"
        );
    }

    #[test]
    fn there_is_no_verdict_on_a_part_of_a_sweep() {
        let mut filtered = run([1.0; 3]);
        filtered.rows[2].times.remove("lock");

        assert_eq!(clauses(&[filtered]), None);
    }
}
