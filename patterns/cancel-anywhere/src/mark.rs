//! The two functions that mark a future.
//!
//! A marked future is polled as usual, and after each poll the run is told how it could have been
//! stopped there. If the run's plan has a stop for a poll, that poll is the future's last.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::task::yield_now;
use tokio::time::{Instant, sleep};

use crate::budget;
use crate::plan::{Moment, Stop};
use crate::run::{Action, Run};
use crate::stack::Stack;
use crate::waker::{Observer, observe};

/// How often a task yields before a late stop. Every yield lets all runnable tasks run.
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

enum Outcome<T> {
    Finished(T),
    Stopped(Stop, Arc<Observer>),
}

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

/// Offers stops early and late in the wait that has just ended.
///
/// By then other callers may be queued behind the future, and it has not been given its turn yet.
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

    // The range includes its end because an await can need budget without using any up, as
    // `select!` does, and a lock that has to wait.
    let forced = (0..=operations).map(Some);
    let unforced = poll.is_pending().then_some(None);
    for budget in unforced.into_iter().chain(forced) {
        for moment in [Moment::Pending, Moment::Woken, Moment::Late] {
            run.offer(Stop { step, moment, budget });
        }
    }
    poll
}
