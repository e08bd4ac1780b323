//! [`cancel_anywhere`] and [`stall_anywhere`], which mark the futures that the checker may stop.
//!
//! To *stop* a future is to cancel it or to stall it. A marked future is polled as usual, and each
//! poll *offers* the stops that would have been possible there: it records them, so that later runs
//! of the test can try them. If the current run's plan has a stop for a poll, that poll is the
//! last.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use crate::budget;
use crate::plan::{Moment, Stop};
use crate::record::Action;
use crate::run::Run;
use crate::stack::Stack;
use crate::waker::{Observer, observe};

/// The number of yields before a stop at [`Moment::Late`]. Each lets all runnable tasks run.
const LATE_YIELDS: usize = 10;

/// Awaits the future, or drops it part of the way through and returns `None`.
///
/// The first run of a test cancels nothing, so the future must be able to finish. A test can mark
/// any number of futures, in any of its tasks. Pass the future by value, because dropping a
/// `&mut future` cancels nothing. That case is what [`stall_anywhere`] checks.
///
/// # Panics
///
/// If it is not polled by the runtime of [`holds`](crate::holds) or of a
/// [`Checker`](crate::Checker).
///
/// # Cancel safety
///
/// It is as cancel safe as the future that it is given.
pub async fn cancel_anywhere<F: IntoFuture>(future: F) -> Option<F::Output> {
    drive(pin!(future.into_future()), Action::Cancel).await
}

/// Awaits the future, or stops polling it part of the way through and returns `None`.
///
/// The future stays alive, as it does when another branch of a `select!` wins against
/// `&mut future`. If the test then hangs, it has a futurelock: it waits for something that only
/// the stalled future can release. The test may await the future again later.
///
/// # Panics
///
/// If it is not polled by the runtime of [`holds`](crate::holds) or of a
/// [`Checker`](crate::Checker).
///
/// # Cancel safety
///
/// Dropping it leaves the borrowed future as it is.
pub async fn stall_anywhere<F: Future + Unpin>(future: &mut F) -> Option<F::Output> {
    drive(Pin::new(future), Action::Stall).await
}

/// How the polling of a marked future ended.
enum Outcome<T> {
    Finished(T),
    Stopped(Stop, Arc<Observer>),
}

/// The step number and the time of a marked future's most recent poll.
#[derive(Clone, Copy)]
struct LastPoll {
    step: usize,
    time: Instant,
}

/// Polls the future until it finishes, or until the run's plan stops it, which returns `None`.
async fn drive<F: Future>(mut future: Pin<&mut F>, action: Action) -> Option<F::Output> {
    let run = Run::current().expect(
        "a marked future must run inside `holds` or `Checker::run`, and not on another thread",
    );

    let start = Stop { step: run.next_step(), moment: Moment::BeforeFirstPoll, budget: None };
    if run.planned(start.step).is_some_and(|stop| stop.moment == start.moment) {
        run.begin_stop(start, vec![Stack::capture()]);
        run.finish_stop(start, action);
        return None;
    }
    run.offer(start);

    let mut last_poll = None;
    let outcome = poll_fn(|cx| {
        let step = run.next_step();
        let previous = last_poll.replace(LastPoll { step, time: Instant::now() });
        if let Some(previous) = previous {
            offer_while_waiting(&run, previous);
        }
        poll_step(&run, step, future.as_mut(), cx)
    });
    let (stop, observer) = match outcome.await {
        Outcome::Finished(output) => return Some(output),
        Outcome::Stopped(stop, observer) => (stop, observer),
    };
    wait_for(stop.moment, &observer).await;
    run.finish_stop(stop, action);
    None
}

/// Lets the rest of the test run until the moment of a stop, without polling the stopped future.
async fn wait_for(moment: Moment, observer: &Observer) {
    match moment {
        Moment::BeforeFirstPoll | Moment::Pending => {}
        Moment::Waiting(time) => {
            if !time.is_zero() {
                #[expect(clippy::disallowed_methods, reason = "the plan names a time")]
                sleep(time).await;
            }
            yield_now().await;
        }
        Moment::Woken => observer.woken().await,
        Moment::Late => {
            observer.woken().await;
            for _ in 0..LATE_YIELDS {
                yield_now().await;
            }
        }
    }
}

/// Offers two stops between `poll` and the current poll: near the start and the end of the wait.
///
/// At those moments the future has not been woken yet, but other tasks may have queued behind it,
/// for example on a lock.
fn offer_while_waiting(run: &Run, poll: LastPoll) {
    let offer = |time| {
        run.offer(Stop { step: poll.step, moment: Moment::Waiting(time), budget: None });
    };
    offer(Duration::ZERO);

    // tokio's timers count whole milliseconds.
    let waited = poll.time.elapsed().as_millis() as u64;
    if waited > 1 {
        offer(Duration::from_millis(waited - 1));
    }
}

/// Polls the future once, and begins to stop it if the plan has a stop for this step.
fn poll_step<F: Future>(
    run: &Run,
    step: usize,
    future: Pin<&mut F>,
    cx: &mut Context<'_>,
) -> Poll<Outcome<F::Output>> {
    let Some(stop) = run.planned(step).filter(|stop| stop.moment != Moment::BeforeFirstPoll) else {
        return poll_and_offer(run, step, future, cx).map(Outcome::Finished);
    };

    let observed = match stop.budget {
        Some(limit) => budget::limited(limit, || observe(future, cx.waker())),
        None => observe(future, cx.waker()),
    };
    if observed.poll.is_ready() {
        return observed.poll.map(Outcome::Finished);
    }
    run.begin_stop(stop, observed.stacks);
    Poll::Ready(Outcome::Stopped(stop, observed.observer))
}

/// Polls the future undisturbed, and offers every way to stop it in this poll to later runs.
fn poll_and_offer<F: Future>(
    run: &Run,
    step: usize,
    future: Pin<&mut F>,
    cx: &mut Context<'_>,
) -> Poll<F::Output> {
    let budget_before = budget::remaining();
    let poll = future.poll(cx);
    let operations = budget_before.saturating_sub(budget::remaining());

    // A later run can force a yield after any number of this poll's operations, by lowering tokio's
    // budget to that number. The range includes its end because an await can need budget without
    // using any up, as `select!` does, and a lock that has to wait.
    let forced = (0..=operations).map(Some);
    // If the future returned `Pending` by itself, it can also be stopped without a budget limit.
    let unforced = poll.is_pending().then_some(None);
    for budget in unforced.into_iter().chain(forced) {
        for moment in [Moment::Pending, Moment::Woken, Moment::Late] {
            run.offer(Stop { step, moment, budget });
        }
    }
    poll
}
