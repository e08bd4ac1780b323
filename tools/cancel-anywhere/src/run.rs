//! Runs the test once, and cancels or stalls its marked futures where a [`Plan`] says so.
//!
//! Every run has a new runtime on a new thread. The calling thread only waits for it, and so it can
//! report a hang even if the test blocks its thread.

use std::cell::OnceCell;
use std::future::poll_fn;
use std::io::{self, Write};
use std::panic::{self, AssertUnwindSafe, PanicHookInfo};
use std::pin::pin;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::sync::{Arc, Mutex, MutexGuard, Once};
use std::task::Poll;
use std::thread;
use std::time::Duration;

use tokio::runtime::Builder;
use tokio::sync::Notify;

use crate::plan::{Plan, Stop};
use crate::record::{Action, Event, Problem, Record};
use crate::stack::{self, Stack};
use crate::trace;
use crate::waker::{Observer, observe};

/// A paused clock jumps to this deadline as soon as no task can run and no other timer is set.
const IDLE_DEADLINE: Duration = Duration::from_hours(365 * 24);

/// How long a run has to end after its timeout. If it takes longer, its thread is blocked.
const GRACE_PERIOD: Duration = Duration::from_secs(1);

thread_local! {
    static CURRENT: OnceCell<Arc<Run>> = const { OnceCell::new() };
}

/// What the marked futures, the panic hook and the calling thread share during a run.
pub(crate) struct Run {
    plan: Plan,
    record: Mutex<Record>,
    failed: Notify,
}

/// Runs the test, and returns once it has ended or `timeout` has passed.
pub(crate) fn execute(
    test: Arc<impl AsyncFn() + Send + Sync + 'static>,
    plan: Plan,
    paused: bool,
    timeout: Duration,
) -> Record {
    install_panic_hook();
    let record = Mutex::new(Record { paused, ..Record::default() });
    let run = Arc::new(Run { plan, record, failed: Notify::new() });

    // Nothing is sent. The channel disconnects when the thread is done.
    let (running, done) = mpsc::sync_channel::<()>(0);
    let shared = Arc::clone(&run);
    thread::spawn(move || {
        let _running = running;
        let run = CURRENT.with(|current| Arc::clone(current.get_or_init(|| shared)));
        let result = panic::catch_unwind(AssertUnwindSafe(|| run.block_on(&*test, paused)));
        // The hook has usually recorded the panic, but `resume_unwind` bypasses it.
        if let Err(payload) = result {
            let text = payload.downcast_ref::<&str>().map(ToString::to_string);
            let message = text.or_else(|| payload.downcast_ref().cloned()).unwrap_or_default();
            run.fail(Problem::Panic { location: String::new(), message });
        }
    });

    if done.recv_timeout(timeout) == Err(RecvTimeoutError::Timeout) {
        run.fail(Problem::Timeout(timeout));
        let is_blocked = done.recv_timeout(GRACE_PERIOD) == Err(RecvTimeoutError::Timeout);
        let mut record = run.record();
        if is_blocked && matches!(record.problem, Some(Problem::Timeout(_))) {
            record.problem = Some(Problem::BlockedThread(timeout));
        }
    }
    run.record().clone()
}

impl Run {
    pub(crate) fn current() -> Option<Arc<Self>> {
        CURRENT.try_with(|current| current.get().cloned()).ok().flatten()
    }

    pub(crate) fn next_step(&self) -> usize {
        let mut record = self.record();
        record.steps += 1;
        record.steps
    }

    pub(crate) fn planned(&self, step: usize) -> Option<Stop> {
        self.plan.stops.iter().find(|stop| stop.step == step).copied()
    }

    /// Records a stop that would have been possible, so that a later run can try it.
    pub(crate) fn offer(&self, stop: Stop) {
        self.update(|record| record.offered.push(stop));
    }

    pub(crate) fn begin_stop(&self, stop: Stop, stacks: Vec<Stack>) {
        self.update(|record| record.events.push(Event { stop, stacks, action: None }));
    }

    pub(crate) fn finish_stop(&self, stop: Stop, action: Action) {
        self.update(|record| {
            for event in record.events.iter_mut().filter(|event| event.stop.step == stop.step) {
                event.action = Some(action);
            }
        });
    }

    /// Polls the test on a new runtime until it finishes or the run fails.
    fn block_on(&self, test: &impl AsyncFn(), paused: bool) {
        let runtime = Builder::new_current_thread().enable_all().start_paused(paused).build();
        runtime.expect("cannot start a tokio runtime").block_on(async {
            let mut test = pin!(test());
            let mut failed = pin!(self.failed.notified());
            #[expect(clippy::disallowed_methods, reason = "detects that the runtime is idle")]
            let mut idle = pin!(tokio::time::sleep(IDLE_DEADLINE));
            let mut last_observer: Option<Arc<Observer>> = None;

            // Check for a failure before each poll of the test. `tokio::time::timeout` would poll
            // the test once more at the deadline, which hides a lost wakeup.
            poll_fn(|cx| {
                if idle.as_mut().poll(cx).is_ready() {
                    self.fail(Problem::Idle);
                }
                if failed.as_mut().poll(cx).is_ready() {
                    return Poll::Ready(());
                }
                let mut poll = || observe(test.as_mut(), cx.waker());
                let observed = match &last_observer {
                    Some(observer) => observer.while_replaced(poll),
                    None => poll(),
                };
                last_observer = Some(observed.observer);
                self.update(|record| record.waiting_at = observed.stacks);
                observed.poll
            })
            .await;
        });
    }

    fn fail(&self, problem: Problem) {
        self.update(|record| record.problem = Some(problem));
        self.failed.notify_one();
    }

    /// Changes the record, unless the run has failed. A trace ends with the first problem.
    fn update(&self, change: impl FnOnce(&mut Record)) {
        let mut record = self.record();
        if record.problem.is_none() {
            change(&mut record);
        }
    }

    fn record(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap()
    }

    fn on_panic(&self, info: &PanicHookInfo<'_>) {
        let message = info.payload_as_str().unwrap_or_default().to_owned();
        if message == "panic in a destructor during cleanup" {
            // The process is about to abort. `eprintln!` would go to the test harness and be lost.
            let trace = trace::render(&self.record().clone());
            let _ = writeln!(io::stderr(), "{trace}\nThen a destructor panicked too.");
        }
        let location = info.location().map(|at| stack::location(at.file(), at.line()));
        self.fail(Problem::Panic { location: location.unwrap_or_default(), message });
    }
}

/// Makes a panic in any task fail its run. tokio would otherwise catch it and carry on.
fn install_panic_hook() {
    static INSTALL: Once = Once::new();
    INSTALL.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| match Run::current() {
            Some(run) => run.on_panic(info),
            None => previous(info),
        }));
    });
}
