//! Random saves and snapshots, on a folder of small segments and on a disk in memory.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::Index as Pick;
use proptest::test_runner::TestCaseResult;
use raft_cluster::disk::Folder;
use raft_cluster::log::{Entry, Payload};
use raft_cluster::membership::{Change, Membership};
use raft_cluster::{Disk, HardState, Index, Position, Save, Snapshot, Stored, Tail};
use tempfile::TempDir;

/// Segments of 4 KiB: some are released in most runs.
pub(crate) const OPTIONS: wal::Options = {
    let mut options = wal::Options::new(1);
    options.segment_bytes = 4096;
    options
};

/// What a disk is told.
#[derive(Debug, Clone)]
enum Step {
    Vote(u64, Option<u64>),
    /// The log is cut back by so many entries, as far as they are not applied, and grows by these.
    Tail(u64, Vec<Vec<u8>>),
    /// A leader's snapshot, so many entries ahead.
    Install(u64, Vec<u8>),
    /// A snapshot of the own machine, somewhere in the log.
    Compact(Pick, Vec<u8>),
    Reopen,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let bytes = |most| prop::collection::vec(any::<u8>(), 0..most);
    let entries = prop::collection::vec(bytes(200), 1..12);
    let step = prop_oneof![
        2 => (0..5_u64, any::<Option<u64>>()).prop_map(|(more, vote)| Step::Vote(more, vote.filter(|id| *id != 0))),
        8 => (0..6_u64, entries).prop_map(|(back, entries)| Step::Tail(back, entries)),
        1 => (0..4_u64, bytes(3000)).prop_map(|(ahead, bytes)| Step::Install(ahead, bytes)),
        2 => (any::<Pick>(), bytes(3000)).prop_map(|(at, bytes)| Step::Compact(at, bytes)),
        2 => Just(Step::Reopen),
    ];
    prop::collection::vec(step, 1..60)
}

/// The disk in memory, and the folder.
struct Pair {
    folder: Option<Folder>,
    place: TempDir,
    model: Stored,
}

fn members(number: u64) -> Arc<Membership> {
    let founders = Membership::new(1..=3);
    let changes = [Change::Voter(number % 4 + 1), Change::Remove(2), Change::Learner(9)];
    let joint = founders.enter_joint(&changes).expect("voters stay");
    Arc::new([founders, joint][(number % 2) as usize].clone())
}

impl Pair {
    fn last(&self) -> Position {
        let stored = &self.model;
        let base = stored.snapshot.as_ref().map_or(Position::default(), |it| it.last);
        let index = base.index + stored.entries.len() as Index;
        Position { term: stored.entries.last().map_or(base.term, |entry| entry.term), index }
    }

    fn write(&mut self, save: Save) {
        self.folder.as_mut().expect("it is open").write(&save).expect("the disk works");
        self.model.apply(save);
    }

    fn tail(&mut self, back: u64, bodies: Vec<Vec<u8>>) {
        let last = self.last();
        let from = last.index + 1 - back.min(self.model.entries.len() as u64);
        let term = self.model.hard_state.term.max(last.term).max(1);
        let hard_state = HardState { term, ..self.model.hard_state };
        let entry = |body: Vec<u8>| match body.len() {
            0 => Payload::Empty,
            length if length % 7 == 0 => Payload::Membership(members(length as u64)),
            _ => Payload::Command(body.into()),
        };
        let entries = bodies.into_iter().map(|body| Entry { term, payload: entry(body) });
        let tail = Some(Tail { from, entries: entries.collect() });
        self.write(Save { hard_state: Some(hard_state), tail, ..Save::default() });
    }

    /// With all that stands behind it.
    fn snapshot(&mut self, last: Position, bytes: Vec<u8>, entries: Vec<Entry>) {
        let (members, bytes) = (members(last.index), bytes.into());
        let snapshot = Some(Snapshot { last, members, bytes });
        let tail = Some(Tail { from: last.index + 1, entries });
        self.write(Save { snapshot, tail, ..Save::default() });
    }

    fn reopen(&mut self) -> TestCaseResult {
        self.folder = None;
        let (folder, found) = Folder::open_with(self.place.path(), &OPTIONS).expect("it is whole");
        self.folder = Some(folder);
        prop_assert_eq!(&found, &self.model);
        Ok(())
    }

    fn obey(&mut self, step: Step) -> TestCaseResult {
        match step {
            Step::Vote(more, vote) => {
                let term = self.model.hard_state.term.max(1) + more;
                let hard_state = Some(HardState { term, vote });
                self.write(Save { hard_state, ..Save::default() });
            }
            Step::Tail(back, bodies) => self.tail(back, bodies),
            Step::Install(ahead, bytes) => {
                let last = self.last();
                let last = Position { term: last.term.max(1), index: last.index + 1 + ahead };
                self.snapshot(last, bytes, Vec::new());
            }
            Step::Compact(at, bytes) => {
                let Stored { entries, .. } = &self.model;
                let Some(at) = (!entries.is_empty()).then(|| at.index(entries.len())) else {
                    return Ok(());
                };
                let last =
                    Position { term: entries[at].term, index: self.model.base() + 1 + at as Index };
                let behind = entries[at + 1..].to_vec();
                self.snapshot(last, bytes, behind);
            }
            Step::Reopen => self.reopen()?,
        }
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn a_folder_holds_what_the_saves_say(steps in steps()) {
        let place = TempDir::new().expect("there is room");
        let mut pair = Pair { folder: None, place, model: Stored::default() };
        pair.reopen()?;
        for step in steps {
            pair.obey(step)?;
        }
        pair.reopen()?;
    }
}
