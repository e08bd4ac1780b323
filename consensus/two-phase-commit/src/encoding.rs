//! The text encoding of transaction IDs and log records.
//!
//! This text is stored in logs and databases, so it must stay stable even if the types are renamed.
//! That is why `Record::Prepared` is stored as `promised`, and `Record::Snapshot` as `saved`.

use std::fmt;
use std::str::FromStr;

use super::error::ParseError;
use super::protocol::{Outcome, Record, TxId};

impl fmt::Display for TxId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}-{}", self.coordinator, self.epoch, self.number)
    }
}

impl FromStr for TxId {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let numbers: Vec<u64> = text.split('-').map(parse_number).collect::<Result<_, _>>()?;
        match numbers[..] {
            [coordinator, epoch, number] => Ok(Self { coordinator, epoch, number }),
            _ => Err(ParseError),
        }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Committed => f.write_str("Committed"),
            Self::Aborted => f.write_str("Aborted"),
        }
    }
}

impl FromStr for Outcome {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        match text {
            "Committed" => Ok(Self::Committed),
            "Aborted" => Ok(Self::Aborted),
            _ => Err(ParseError),
        }
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Opened(tx) => write!(f, "opened {tx}"),
            Self::Committed(tx, participants) => {
                write!(f, "committed {tx}")?;
                for id in participants {
                    write!(f, " {id}")?;
                }
                Ok(())
            }
            Self::Ended(tx) => write!(f, "ended {tx}"),
            Self::Prepared(tx, operation) => write!(f, "promised {tx} {operation}"),
            Self::Decided(tx, outcome) => write!(f, "decided {tx} {outcome}"),
            Self::Forced(tx, outcome) => write!(f, "forced {tx} {outcome}"),
            Self::Snapshot(snapshot) => write!(f, "saved {snapshot}"),
            Self::Reserved(tx, operation) => write!(f, "reserved {tx} {operation}"),
        }
    }
}

impl FromStr for Record {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        let (kind, rest) = text.split_once(' ').ok_or(ParseError)?;
        if kind == "saved" {
            return Ok(Self::Snapshot(rest.to_owned()));
        }

        let (tx, rest) = rest.split_once(' ').unwrap_or((rest, ""));
        let tx = tx.parse()?;
        match kind {
            "opened" => Ok(Self::Opened(tx)),
            "committed" => {
                let participants = rest.split(' ').map(parse_number).collect::<Result<_, _>>()?;
                Ok(Self::Committed(tx, participants))
            }
            "ended" => Ok(Self::Ended(tx)),
            "promised" => Ok(Self::Prepared(tx, rest.to_owned())),
            "decided" => Ok(Self::Decided(tx, rest.parse()?)),
            "forced" => Ok(Self::Forced(tx, rest.parse()?)),
            "reserved" => Ok(Self::Reserved(tx, rest.to_owned())),
            _ => Err(ParseError),
        }
    }
}

fn parse_number(text: &str) -> Result<u64, ParseError> {
    text.parse().map_err(|_| ParseError)
}
