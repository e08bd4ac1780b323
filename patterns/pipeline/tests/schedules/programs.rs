//! Runs random programs on `super::variant`, and checks what they record against the guarantees.
//!
//! A program holds some calls back, and releases them in rounds. After each round, all threads run
//! until they block, and `check` examines which calls have begun and which have ended.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::thread::{self, Scope};

use interleave::search::spot_check;
use parking_lot::{Condvar, Mutex};

use super::stage;
use super::variant::Limits;
use Call::{DropStage, Next, Read, Work};
use Fate::{Fail, Panic, Succeed};

#[test]
fn random_programs_keep_the_guarantees() {
    for seed in 0..500 {
        spot_check(seed, Program::random(seed), run);
    }
}

/// A call that the stage makes (`Read`, `Work`), or that the consumer makes, with its position.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Call {
    Read(usize),
    Work(usize),
    Next(usize),
    DropStage,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fate {
    Succeed,
    Fail,
    Panic,
}

#[derive(Clone, Debug)]
struct Program {
    limits: Limits,
    /// The number of items in the input.
    length: usize,
    /// How the work on each item ends, and then how the input does.
    fates: Vec<Fate>,
    /// How often the consumer calls `next` before it drops the stage.
    nexts: usize,
    /// Whether a panic of the consumer drops the stage.
    unwinds: bool,
    /// Each round releases the first `round_size` of these that a thread is waiting at.
    held: Vec<Call>,
    round_size: usize,
}

impl Program {
    fn random(seed: usize) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed as u64);
        let limits = Limits { workers: rng.usize(1..=3), capacity: rng.usize(1..=3) };
        let length = rng.usize(0..8);
        let choices = &[Succeed, Succeed, Succeed, Fail, Panic][..rng.usize(3..=5)];
        let mut fates: Vec<_> = (0..length).map(|_| *rng.choice(choices).unwrap()).collect();
        fates.extend(rng.choice([Succeed, Fail, Panic]));

        let calls = (0..=length).flat_map(|index| [Read(index), Work(index), Next(index)]);
        let mut held: Vec<_> = calls.chain([DropStage]).collect();
        rng.shuffle(&mut held);
        held.truncate(rng.usize(2 * length..=held.len()));
        let nexts = rng.choice([0, 1, 2, 3, length + 2, length + 2]).unwrap();
        Self {
            limits,
            length,
            fates,
            nexts,
            unwinds: rng.bool(),
            held,
            round_size: rng.usize(1..=2),
        }
    }

    /// Returns the position of the first failure, or of the end of the input.
    fn last(&self) -> usize {
        self.fates.iter().position(|fate| *fate != Succeed).unwrap_or(self.length)
    }

    /// Returns the call that produces the outcome at a position.
    fn source(&self, index: usize) -> Call {
        if index < self.length { Work(index) } else { Read(index) }
    }

    /// Returns the first position that the stage has no more reason to read or to work on.
    fn cutoff(&self, log: &Log) -> Option<usize> {
        if log.ended.contains(&DropStage) || log.ended.contains(&Next(self.last())) {
            return Some(0);
        }
        let stops_stage = |index| index == self.length || self.fates[index] != Succeed;
        let has_outcome = |index| log.ended.contains(&self.source(index));
        let first_stop =
            (0..=self.length).find(|&index| stops_stage(index) && has_outcome(index))?;
        Some(first_stop + 1)
    }
}

#[derive(Clone, Default)]
struct Log {
    waiting: Vec<Call>,
    begun: Vec<Call>,
    ended: Vec<Call>,
}

/// What all threads of a run share. The reference counts show what the stage has not yet dropped.
struct World {
    program: Program,
    items: Vec<Arc<usize>>,
    log: Mutex<Log>,
    released: Condvar,
}

impl World {
    fn wait_for_release(&self, call: Call) {
        let mut log = self.log.lock();
        if self.program.held.contains(&call) {
            log.waiting.push(call);
        }
        while log.waiting.contains(&call) {
            self.released.wait(&mut log);
        }
    }

    fn record<T>(&self, call: Call, body: impl FnOnce() -> T) -> T {
        self.log.lock().begun.push(call);
        let output = body();
        self.log.lock().ended.push(call);
        output
    }

    /// Returns an item, an error or a panic, each of which holds a reference to the item.
    fn produce(&self, index: usize, fate: Fate) -> Result<Arc<usize>, Arc<usize>> {
        let item = Arc::clone(&self.items[index]);
        match fate {
            Succeed => Ok(item),
            Fail => Err(item),
            Panic => resume_unwind(Box::new(item)),
        }
    }
}

fn run(program: Program) {
    let items = (0..=program.length).map(Arc::new).collect();
    let log = Mutex::new(Log::default());
    let world = Arc::new(World { program, items, log, released: Condvar::new() });
    let shared = Arc::clone(&world);
    thread::spawn(move || thread::scope(|scope| consume(scope, &shared)));

    let mut log = check(&world, &Log::default());
    while !log.waiting.is_empty() {
        let waiting = world.program.held.iter().filter(|call| log.waiting.contains(call));
        let round: Vec<_> = waiting.take(world.program.round_size).collect();
        world.log.lock().waiting.retain(|call| !round.contains(&call));
        world.released.notify_all();
        log = check(&world, &log);
    }
}

fn consume<'scope>(scope: &'scope Scope<'scope, '_>, world: &Arc<World>) {
    let Program { limits, length, ref fates, nexts, unwinds, .. } = world.program;
    let shared = Arc::clone(world);
    let input = (0..).map_while(move |index| {
        shared.record(Read(index), || shared.wait_for_release(Read(index)));
        let fate = if index < length { Succeed } else { shared.program.fates[index] };
        (index < length || fate != Succeed).then(|| shared.produce(index, fate))
    });
    let shared = Arc::clone(world);
    let mut results = stage(scope, input, limits, move |item| {
        shared.record(Work(*item), || shared.wait_for_release(Work(*item)));
        shared.produce(*item, shared.program.fates[*item])
    });

    for index in 0..nexts {
        world.wait_for_release(Next(index));
        let result =
            world.record(Next(index), || match catch_unwind(AssertUnwindSafe(|| results.next())) {
                Ok(None) => None,
                Ok(Some(Ok(item))) => Some((Succeed, *item)),
                Ok(Some(Err(item))) => Some((Fail, *item)),
                Err(payload) => Some((Panic, **payload.downcast::<Arc<usize>>().unwrap())),
            });
        let has_ended = index == length && fates.iter().all(|fate| *fate == Succeed);
        let is_due = index <= world.program.last() && !has_ended;
        let expected = is_due.then(|| (fates[index], index));
        assert_eq!(result, expected, "results come in input order, and end at the first failure");
        assert!(!has_ended || Arc::strong_count(world) == 2, "a thread outlives the results");
    }
    world.wait_for_release(DropStage);
    let drop_stage = move || {
        let _results = results;
        if unwinds {
            resume_unwind(Box::new(()));
        }
    };
    let _ = world.record(DropStage, || catch_unwind(AssertUnwindSafe(drop_stage)));
}

/// Waits until all other threads are blocked, and checks the log. `before` is its previous result.
fn check(world: &Arc<World>, before: &Log) -> Log {
    interleave::until_others_wait();
    let log = world.log.lock().clone();
    let program = &world.program;
    let Limits { workers, capacity } = program.limits;
    let has_begun = |call| log.begun.contains(&call);
    let has_ended = |call| log.ended.contains(&call);
    let is_blocked = |call| has_begun(call) && !has_ended(call);
    let positions = || 0..=program.length + 1;

    let running = positions().filter(|&index| is_blocked(Work(index))).count();
    let is_reading = positions().any(|index| is_blocked(Read(index)));
    let reads = positions().filter(|&index| has_begun(Read(index))).count();
    let delivered = (0..=program.last()).filter(|&index| has_ended(Next(index))).count();
    let is_full = reads == delivered + workers + capacity;
    assert!(running <= workers, "too many items run at once");
    assert!(reads <= delivered + workers + capacity, "the stage holds too many items");
    assert!(reads <= program.length + 1, "the input is read past its end");
    assert!(!is_blocked(DropStage), "dropping the stage blocks");

    for call in &log.begun[before.begun.len()..] {
        let (Read(index) | Work(index)) = *call else { continue };
        assert!(
            program.cutoff(before).is_none_or(|cutoff| index < cutoff),
            "{call:?} starts after a failure or a drop"
        );
    }

    let cutoff = program.cutoff(&log);
    let is_busy = running == workers;
    let is_closed = cutoff == Some(0);
    let has_stopped = is_closed && running == 0 && !is_reading;
    assert!(cutoff.is_some() || is_reading || is_busy || is_full, "the input is not being read");
    for (index, item) in world.items.iter().enumerate() {
        let is_ready = has_ended(program.source(index));
        let is_queued = has_ended(Read(index)) && !has_begun(program.source(index));
        let is_needed = cutoff.is_none_or(|cutoff| index < cutoff);
        assert!(
            !(is_queued && is_needed) || is_busy,
            "item {index} waits although a worker is idle"
        );
        assert!(!(is_ready && is_blocked(Next(index))), "result {index} is not delivered");
        let is_unwanted = has_stopped || (is_closed && is_ready);
        assert!(!is_unwanted || Arc::strong_count(item) == 1, "item {index} is not dropped");
    }
    let is_consuming = positions().any(|index| is_blocked(Next(index)));
    assert!(!(is_closed && is_consuming), "`next` blocks after the last result");
    let owners = if has_ended(DropStage) { 1 } else { 2 };
    assert!(!has_stopped || Arc::strong_count(world) == owners, "a thread has not exited");
    log
}
