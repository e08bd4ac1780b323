//! Fan-out inside the caller's task, like `joined.rs`, but without an allocation per item.
//!
//! `buffer_unordered` allocates a list node with its own waker for every future. The trick here is
//! to allocate `limit` slots once, each with space for one future and with one waker. When a future
//! finishes, the next item reuses its slot.
//!
//! A slot's waker adds the slot to a shared list and wakes the caller's task, which then polls only
//! the listed slots. A waker left over from a slot's previous future causes at most an extra poll,
//! which every future must tolerate.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker, ready};
use std::{mem, thread};

use futures_util::{Stream, StreamExt, stream};
use parking_lot::Mutex;

/// The stream yields to the runtime once in this many polls, even if the work never waits.
const POLLS_PER_YIELD: u32 = 128;

/// Runs `work` on every item, at most `limit` at a time, and returns the results in item order.
///
/// If the work panics for an item, the result of that item is an `Err` with the panic payload.
///
/// # Panics
///
/// If `limit` is 0.
///
/// # Cancel safety
///
/// Dropping the future drops the running work and discards all results.
pub async fn fan_out<I, F: Future>(
    items: impl IntoIterator<Item = I>,
    limit: usize,
    work: impl Fn(I) -> F,
) -> Vec<thread::Result<F::Output>> {
    let mut completed = as_completed(items, limit, work);

    // Storing each result at its index is cheaper than sorting afterwards.
    let mut results = Vec::new();
    while let Some((index, result)) = completed.next().await {
        if index >= results.len() {
            results.resize_with(index + 1, || None);
        }
        results[index] = Some(result);
    }
    results.into_iter().map(|result| result.expect("every item has a result")).collect()
}

/// Like [`fan_out`], but yields each result as soon as it is ready, with the index of its item.
///
/// The work makes progress only while the stream is polled, and dropping the stream cancels it.
/// Items are taken as they are needed, so the iterator may be infinite.
///
/// # Panics
///
/// If `limit` is 0.
///
/// # Cancel safety
///
/// Calling `next` on the stream is cancel safe. Dropping that future loses no result.
pub fn as_completed<I, F: Future>(
    items: impl IntoIterator<Item = I>,
    limit: usize,
    work: impl Fn(I) -> F,
) -> impl Stream<Item = (usize, thread::Result<F::Output>)> + Unpin {
    assert!(limit > 0, "the limit must be at least 1: use `usize::MAX` for no limit");

    let mut run = Run::new(items.into_iter().fuse().enumerate(), limit, work);
    stream::poll_fn(move |context| run.poll_next(context))
}

/// A fan-out in progress.
struct Run<Items, I, Work, F> {
    /// The items that have no slot yet, with their indices.
    items: Items,
    work: Work,
    slots: Vec<Slot<I, F>>,
    /// The number of slots that have an unfinished item.
    busy: usize,
    /// The slots to poll next. Only the caller's task uses this list, so it needs no lock.
    to_poll: VecDeque<usize>,
    /// The slots that have a new item. They wait until `to_poll` is empty, because otherwise items
    /// that finish at once would keep it from emptying, and woken slots would never be collected.
    refilled: VecDeque<usize>,
    wakeups: Arc<Mutex<Wakeups>>,
    polls_since_yield: u32,
}

/// Runs one item at a time.
struct Slot<I, F> {
    /// The index of the current item.
    index: usize,
    /// The current item, until its work starts.
    item: Option<I>,
    /// The work on the current item. The box is reused for the next one.
    future: Pin<Box<Option<F>>>,
    waker: Waker,
}

/// The state shared with the wakers, which may be called from any thread.
#[derive(Default)]
struct Wakeups {
    /// The slots that were woken since the task last collected them.
    woken: VecDeque<usize>,
    /// For each slot, whether it is in `woken`. This keeps duplicates out of the list.
    is_woken: Vec<bool>,
    /// The caller's task. The first wakeup takes it, so that the task is woken only once.
    task: Option<Waker>,
}

struct SlotWaker {
    slot: usize,
    wakeups: Arc<Mutex<Wakeups>>,
}

impl<Items, I, Work, F> Run<Items, I, Work, F>
where
    Items: Iterator<Item = (usize, I)>,
    Work: Fn(I) -> F,
    F: Future,
{
    fn new(mut items: Items, limit: usize, work: Work) -> Self {
        let wakeups = Arc::new(Mutex::new(Wakeups::default()));

        let mut slots = Vec::new();
        for (index, item) in items.by_ref().take(limit) {
            let waker = SlotWaker { slot: slots.len(), wakeups: Arc::clone(&wakeups) };
            let waker = Waker::from(Arc::new(waker));
            slots.push(Slot { index, item: Some(item), future: Box::pin(None), waker });
        }

        let busy = slots.len();
        wakeups.lock().is_woken = vec![false; busy];
        let to_poll = (0..busy).collect();
        let refilled = VecDeque::new();
        Self { items, work, slots, busy, to_poll, refilled, wakeups, polls_since_yield: 0 }
    }

    fn poll_next(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Option<(usize, thread::Result<F::Output>)>> {
        if self.busy == 0 {
            return Poll::Ready(None);
        }

        self.polls_since_yield += 1;
        if self.polls_since_yield == POLLS_PER_YIELD {
            self.polls_since_yield = 0;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }

        if let Poll::Ready(completed) = self.poll_slots() {
            return Poll::Ready(Some(completed));
        }

        // Returning `Pending` after this is safe: any later wakeup also wakes the task.
        self.collect_wakeups(context.waker());
        self.to_poll.append(&mut self.refilled);
        self.poll_slots().map(Some)
    }

    /// Polls the slots in `to_poll` until one of them finishes its item.
    fn poll_slots(&mut self) -> Poll<(usize, thread::Result<F::Output>)> {
        while let Some(slot) = self.to_poll.pop_front() {
            if let Poll::Ready(result) = self.slots[slot].poll(&self.work) {
                let index = self.slots[slot].index;
                self.refill(slot);
                return Poll::Ready((index, result));
            }
        }
        Poll::Pending
    }

    /// Gives a finished slot the next item, if there is one.
    fn refill(&mut self, slot: usize) {
        let Some((index, item)) = self.items.next() else {
            self.busy -= 1;
            return;
        };
        self.slots[slot].index = index;
        self.slots[slot].item = Some(item);
        self.refilled.push_back(slot);
    }

    /// Moves the woken slots to `to_poll`, which must be empty, and registers the task's waker.
    ///
    /// Both happen under one lock, so no wakeup can be lost in between.
    fn collect_wakeups(&mut self, task: &Waker) {
        let task = task.clone();

        let mut wakeups = self.wakeups.lock();
        mem::swap(&mut self.to_poll, &mut wakeups.woken);
        for &slot in &self.to_poll {
            wakeups.is_woken[slot] = false;
        }
        let previous_task = wakeups.task.replace(task);
        drop(wakeups);

        // Dropping a waker can run arbitrary code, so the lock is released first.
        drop(previous_task);
    }
}

impl<I, F: Future> Slot<I, F> {
    /// Polls the work, and turns a panic into a result.
    fn poll(&mut self, work: &impl Fn(I) -> F) -> Poll<thread::Result<F::Output>> {
        match catch_unwind(AssertUnwindSafe(|| self.poll_work(work))) {
            Ok(poll) => poll.map(Ok),
            Err(panic) => {
                self.future.set(None);
                Poll::Ready(Err(panic))
            }
        }
    }

    fn poll_work(&mut self, work: &impl Fn(I) -> F) -> Poll<F::Output> {
        if let Some(item) = self.item.take() {
            self.future.set(Some(work(item)));
        }

        // The slot is empty if it was woken after its last future had finished.
        let Some(future) = self.future.as_mut().as_pin_mut() else { return Poll::Pending };

        let output = ready!(future.poll(&mut Context::from_waker(&self.waker)));
        self.future.set(None);
        Poll::Ready(output)
    }
}

impl Wake for SlotWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut wakeups = self.wakeups.lock();
        if wakeups.is_woken[self.slot] {
            return;
        }
        wakeups.is_woken[self.slot] = true;
        wakeups.woken.push_back(self.slot);
        let task = wakeups.task.take();
        drop(wakeups);

        if let Some(task) = task {
            task.wake();
        }
    }
}
