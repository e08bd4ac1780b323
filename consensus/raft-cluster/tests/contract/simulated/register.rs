//! Registers that clients read and swap, and the linearizability check of their history.

use std::fmt;

use simnet::linearizability::{History, Model, Operation, Verdict};

/// The limit on the search for each register. Most histories need a few hundred steps, but each read
/// that waits during a long write doubles that.
const MAX_STEPS: u64 = 5_000_000;

/// Writes a value to a register, and returns the previous one, which is initially 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Swap {
    pub(crate) key: u8,
    pub(crate) value: u64,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Op {
    Swap(Swap),
    Read(u8),
}

/// The sequential specification of one register, which the history is checked against.
struct Register;

impl Model for Register {
    type State = u64;
    type Op = Op;
    type Answer = u64;

    fn initial_state(&self) -> u64 {
        0
    }

    fn step(&self, state: &u64, op: &Op, answer: Option<&u64>) -> Option<u64> {
        let next = match op {
            Op::Swap(Swap { value, .. }) => *value,
            Op::Read(_) => *state,
        };
        answer.is_none_or(|answer| answer == state).then_some(next)
    }
}

impl Swap {
    /// The size of an encoded swap: its key, and then its value.
    pub(crate) const BYTES: usize = size_of::<u8>() + size_of::<u64>();

    pub(crate) fn to_bytes(self) -> Vec<u8> {
        [&[self.key][..], &self.value.to_le_bytes()].concat()
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Self {
        let value = bytes[1..].try_into().unwrap();
        Self { key: bytes[0], value: u64::from_le_bytes(value) }
    }
}

impl Op {
    fn key(&self) -> u8 {
        match self {
            Self::Swap(Swap { key, .. }) | Self::Read(key) => *key,
        }
    }
}

impl fmt::Display for Op {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Swap(Swap { key, value }) => write!(f, "swap {key} {value}"),
            Self::Read(key) => write!(f, "read {key}"),
        }
    }
}

/// Checks each register on its own, which is enough because they are independent.
pub(crate) fn assert_linearizable(operations: Vec<Operation<Op, u64>>) {
    for (key, part) in History::from(operations).by_key(Op::key) {
        match part.check(&Register, MAX_STEPS) {
            Verdict::Linearizable(_) => {}
            Verdict::GaveUp => panic!("register {key}: the check gave up on\n{part}"),
            Verdict::Violation { stuck, .. } => {
                panic!("register {key}: operation {stuck} is not linearizable\n{part}")
            }
        }
    }
}
