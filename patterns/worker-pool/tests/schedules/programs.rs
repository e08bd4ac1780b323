//! Runs random programs on `super::variant`, and checks what they record against the guarantees.
//!
//! Each job has a caller of its own, which queues it, drops its clone of the pool and waits for the
//! result. A program holds some events back, and releases them in rounds. After each round, all
//! threads run until they block, and `check` examines the log.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Arc;
use std::thread;

use interleave::block_on;
use interleave::search::spot_check;
use parking_lot::{Condvar, Mutex};

use super::variant::{Limits, Pool};
use Event::{Accepted, Call, DropPool, Dropped, Finish, Joined, Refused, Start, Wait};

#[test]
fn random_programs_keep_the_guarantees() {
    for seed in 0..300 {
        spot_check(seed, Program::random(seed), run);
    }
}

/// What happens to a job, or what its caller does.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Event {
    Call(usize),
    Accepted(usize),
    Refused(usize),
    Start(usize),
    Finish(usize),
    DropPool(usize),
    Dropped(usize),
    Wait(usize),
    Joined(usize),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Method {
    Execute,
    Submit,
    TrySubmit,
}

#[derive(Clone, Copy, Debug)]
enum Handle {
    Drop,
    Join,
    Await,
}

#[derive(Clone, Copy, Debug)]
struct Job {
    method: Method,
    handle: Handle,
    /// Whether another thread polls the handle first.
    is_polled: bool,
    panics: bool,
    /// Whether its caller is the previous job, and not a thread.
    is_nested: bool,
}

#[derive(Clone, Debug)]
struct Program {
    limits: Limits,
    jobs: Vec<Job>,
    /// Each round releases the first `round_size` of these that a thread is waiting at.
    held: Vec<Event>,
    round_size: usize,
}

impl Program {
    fn random(seed: usize) -> Self {
        let mut rng = fastrand::Rng::with_seed(seed as u64);
        let limits = Limits { workers: rng.usize(1..=3), capacity: rng.usize(1..=3) };
        let mut jobs = Vec::new();
        let mut held = Vec::new();
        for index in 0..rng.usize(1..=8) {
            jobs.push(Job {
                method: rng.choice([Method::Execute, Method::Submit, Method::TrySubmit]).unwrap(),
                handle: rng.choice([Handle::Drop, Handle::Join, Handle::Await]).unwrap(),
                is_polled: rng.bool(),
                panics: rng.u8(0..3) == 0,
                is_nested: index > 0 && rng.u8(0..4) == 0,
            });
            held.push(Finish(index));
            held.extend(rng.choice([Call(index), DropPool(index), Wait(index)]));
        }
        rng.shuffle(&mut held);
        Self { limits, jobs, held, round_size: rng.usize(1..=3) }
    }
}

struct Log {
    waiting: Vec<Event>,
    events: Vec<Event>,
}

struct World {
    program: Program,
    log: Mutex<Log>,
    released: Condvar,
}

impl World {
    /// Blocks for as long as the event is held back, and then records it.
    fn record(&self, event: Event) {
        let mut log = self.log.lock();
        if self.program.held.contains(&event) {
            log.waiting.push(event);
        }
        while log.waiting.contains(&event) {
            self.released.wait(&mut log);
        }
        log.events.push(event);
    }
}

fn run(program: Program) {
    let log = Mutex::new(Log { waiting: Vec::new(), events: Vec::new() });
    let world = Arc::new(World { program, log, released: Condvar::new() });
    let Program { limits, jobs, held, round_size } = &world.program;
    let callers: Vec<_> = (0..jobs.len()).filter(|&index| !jobs[index].is_nested).collect();
    let clones = vec![Pool::new(*limits).unwrap(); callers.len()];
    for (index, pool) in callers.into_iter().zip(clones) {
        let world = Arc::clone(&world);
        thread::spawn(move || call(&world, index, pool));
    }

    loop {
        check(&world);
        let mut log = world.log.lock();
        let waiting = held.iter().filter(|event| log.waiting.contains(event));
        let round: Vec<_> = waiting.take(*round_size).collect();
        if round.is_empty() {
            // The pool catches an assertion that fails in a job, so that only shows here.
            let has = |event| log.events.contains(&event);
            let all_ran = (0..jobs.len()).all(|job| has(Accepted(job)) == has(Finish(job)));
            assert!(all_ran, "a job was lost, or could wait for its own pool without a panic");
            return;
        }
        log.waiting.retain(|event| !round.contains(&event));
        world.released.notify_all();
    }
}

/// Does everything that the caller of one job does.
fn call(world: &Arc<World>, index: usize, pool: Pool) {
    let Job { method, handle: ending, is_polled, panics, is_nested } = world.program.jobs[index];
    let nested_job = world.program.jobs.get(index + 1).filter(|job| job.is_nested);
    let clone = nested_job.map(|_| pool.clone());
    let shared = Arc::clone(world);
    let job = move || {
        shared.record(Start(index));
        if let Some(pool) = clone {
            call(&shared, index + 1, pool);
        }
        shared.record(Finish(index));
        if panics { resume_unwind(Box::new(panic_of(index))) } else { index }
    };

    world.record(Call(index));
    let reply = catch_unwind(AssertUnwindSafe(|| match method {
        Method::Execute => {
            pool.execute(move || _ = job());
            Ok(None)
        }
        Method::Submit => Ok(Some(pool.submit(job))),
        Method::TrySubmit => pool.try_submit(job).map(Some),
    }));
    let could_deadlock = is_nested && method != Method::TrySubmit;
    assert_eq!(reply.is_err(), could_deadlock, "only a job of the pool panics in `submit`");
    let accepted = reply.ok().and_then(Result::ok);
    world.record(if accepted.is_some() { Accepted(index) } else { Refused(index) });

    world.record(DropPool(index));
    drop(pool);
    world.record(Dropped(index));

    let Some(mut handle) = accepted.flatten() else { return };
    let poll = AssertUnwindSafe(|| tokio_test::task::spawn(&mut handle).poll().is_ready());
    let poll = || catch_unwind(poll).expect("a handle must return its job's result or panic");
    if is_polled && thread::scope(|scope| scope.spawn(poll).join().unwrap()) {
        return;
    }
    world.record(Wait(index));
    let result = match ending {
        Handle::Drop => return world.record(Joined(index)),
        Handle::Join => catch_unwind(AssertUnwindSafe(|| handle.join())),
        Handle::Await => catch_unwind(AssertUnwindSafe(|| block_on(handle))),
    };
    assert_eq!(result.is_err(), is_nested, "a handle must return even a panic, except to a job");
    if let Ok(result) = result {
        let result = result.map_err(|payload| *payload.downcast().unwrap());
        let expected = if panics { Err(panic_of(index)) } else { Ok(index) };
        assert_eq!(result, expected, "a handle returns the result or the panic of its job");
    }
    world.record(Joined(index));
}

/// Waits until all other threads are blocked, and checks the log.
fn check(world: &World) {
    interleave::until_others_wait();
    let events = world.log.lock().events.clone();
    let Program { limits, jobs, .. } = &world.program;
    // An event that has not happened yet is later than all that have.
    let time = |event| events.iter().position(|other| *other == event).unwrap_or(usize::MAX);
    let has = |event| events.contains(&event);
    let count =
        |condition: &dyn Fn(usize) -> bool| (0..jobs.len()).filter(|&job| condition(job)).count();

    let running = count(&|job| has(Start(job)) && !has(Finish(job)));
    let waiting = count(&|job| has(Accepted(job)) && !has(Start(job)));
    assert!(running <= limits.workers, "too many jobs run at once");
    assert!(waiting <= limits.capacity, "more jobs wait than the capacity");
    assert!(waiting == 0 || running == limits.workers, "a job waits although a worker is idle");

    for (job, &Job { method, is_nested, .. }) in jobs.iter().enumerate() {
        let is_blocked = has(Call(job)) && !has(Accepted(job)) && !has(Refused(job));
        let may_block = method != Method::TrySubmit && !is_nested && waiting == limits.capacity;
        assert!(!is_blocked || may_block, "the caller of job {job} is blocked");
        assert!(!has(Start(job)) || has(Accepted(job)), "job {job} runs without being accepted");
        let is_due = has(Wait(job)) && (has(Finish(job)) || is_nested);
        assert!(!is_due || has(Joined(job)), "the result of job {job} is not delivered");

        let overtaken = count(&|earlier| {
            // Several workers take jobs in order, but can start them in any order.
            let is_late = if limits.workers == 1 {
                time(Start(job)) < time(Start(earlier))
            } else {
                has(Start(job)) && !has(Start(earlier))
            };
            time(Accepted(earlier)) < time(Call(job)) && is_late
        });
        assert_eq!(overtaken, 0, "job {job} has overtaken another");

        // These jobs may have been in the queue at some point during the call.
        let rivals = count(&|other| {
            has(Accepted(other))
                && time(Call(other)) < time(Refused(job))
                && time(Start(other)) > time(Call(job))
        });
        let was_full = method == Method::TrySubmit && has(Refused(job));
        assert!(!was_full || rivals >= limits.capacity, "job {job} is refused without a reason");
    }

    // A nested job's clone exists once the job that holds it has been accepted.
    let owners = (0..jobs.len()).filter(|&job| !jobs[job].is_nested || has(Accepted(job - 1)));
    let last_drop = owners.map(|job| time(DropPool(job))).max().unwrap();
    let is_draining = last_drop < usize::MAX && running > 0;
    // If a job may have dropped the last clone, no thread has to wait.
    let by_own_job =
        count(&|job| jobs[job].is_nested && has(Dropped(job)) && time(Dropped(job)) > last_drop);
    let blocked = count(&|job| has(DropPool(job)) && !has(Dropped(job)));
    assert!(blocked <= usize::from(is_draining), "dropping a clone blocks");
    assert!(blocked == 1 || !is_draining || by_own_job > 0, "dropping the pool does not wait");
}

/// Returns the payload of a job's panic, which becomes the test's message if it ends a thread.
fn panic_of(index: usize) -> String {
    format!("job {index} panics on purpose, and its worker must survive that")
}
