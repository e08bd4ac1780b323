//! The calls and answers of a history in chronological order, as a doubly linked list.
//!
//! The search removes an operation when it tries it, and restores it when it backtracks. A removed
//! element keeps its own links, so both steps take constant time, provided that operations are
//! restored in the reverse order of their removal (Knuth's "dancing links").

use std::iter;
use std::time::Duration;

const WORD_BITS: usize = u64::BITS as usize;

/// When an operation was called and answered.
pub(super) struct Interval {
    pub(super) called: Duration,
    pub(super) answered: Option<Duration>,
}

/// The call or the answer of the operation with this index.
#[derive(Clone, Copy)]
pub(super) enum Event {
    Call(usize),
    Answer(usize),
}

/// A circular list of events.
pub(super) struct Timeline {
    /// Indexed by [`Event::slot`]. The last slot is the head of the list.
    links: Vec<Links>,
    /// The bit that represents each operation in `removed`.
    bits: Vec<Bit>,
    removed: OperationSet,
}

/// The slots of an element's neighbors.
#[derive(Clone, Copy)]
struct Links {
    previous: usize,
    next: usize,
}

/// A position in an [`OperationSet`]. Both kinds are numbered in the order of the calls.
#[derive(Clone, Copy)]
enum Bit {
    Answered(usize),
    Unanswered(usize),
}

/// A compact set of operations, of which the search stores one for every step.
///
/// Answered operations are added roughly in the order of their calls, so their bits are a long run
/// of ones, a short mixed window, and then zeros. Only the window is stored.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct OperationSet {
    /// The number of words before the window, in which all bits are set.
    full_words: usize,
    window: Vec<u64>,
    /// Unanswered operations may never be added, so they would keep the window from advancing.
    unanswered: Vec<u64>,
}

impl Event {
    fn slot(self) -> usize {
        match self {
            Self::Call(index) => 2 * index,
            Self::Answer(index) => 2 * index + 1,
        }
    }

    fn from_slot(slot: usize) -> Self {
        if slot.is_multiple_of(2) { Self::Call(slot / 2) } else { Self::Answer(slot / 2) }
    }
}

impl Timeline {
    pub(super) fn new(intervals: &[Interval]) -> Self {
        let events = sorted_events(intervals);
        let bits = assign_bits(intervals, &events);
        let unanswered = intervals.iter().filter(|interval| interval.answered.is_none()).count();
        let removed = OperationSet {
            full_words: 0,
            window: Vec::new(),
            unanswered: vec![0; unanswered.div_ceil(WORD_BITS)],
        };
        Self { links: link(&events), bits, removed }
    }

    /// Returns the earliest event. The result is meaningless if the list is empty.
    pub(super) fn first(&self) -> Event {
        let head = self.links.len() - 1;
        Event::from_slot(self.links[head].next)
    }

    /// Returns the event after a call. There always is one, because its answer is in the list.
    pub(super) fn after(&self, call: Event) -> Event {
        Event::from_slot(self.links[call.slot()].next)
    }

    pub(super) fn remove(&mut self, index: usize) {
        for slot in [Event::Call(index).slot(), Event::Answer(index).slot()] {
            let Links { previous, next } = self.links[slot];
            self.links[previous].next = next;
            self.links[next].previous = previous;
        }
        self.removed.toggle(self.bits[index]);
    }

    /// Undoes the most recent [`remove`](Self::remove).
    pub(super) fn restore(&mut self, index: usize) {
        // The answer was removed last, so it is restored first.
        for slot in [Event::Answer(index).slot(), Event::Call(index).slot()] {
            let Links { previous, next } = self.links[slot];
            self.links[previous].next = slot;
            self.links[next].previous = slot;
        }
        self.removed.toggle(self.bits[index]);
    }

    pub(super) fn removed(&self) -> OperationSet {
        self.removed.clone()
    }
}

impl OperationSet {
    fn toggle(&mut self, bit: Bit) {
        match bit {
            Bit::Answered(position) => self.toggle_answered(position),
            Bit::Unanswered(position) => {
                self.unanswered[position / WORD_BITS] ^= 1 << (position % WORD_BITS);
            }
        }
    }

    fn toggle_answered(&mut self, position: usize) {
        // Extend the window so that it contains the word.
        let word = position / WORD_BITS;
        if word < self.full_words {
            let reopened = iter::repeat_n(u64::MAX, self.full_words - word);
            self.window.splice(0..0, reopened);
            self.full_words = word;
        }
        let offset = word - self.full_words;
        if offset >= self.window.len() {
            self.window.resize(offset + 1, 0);
        }

        self.window[offset] ^= 1 << (position % WORD_BITS);
        self.shrink_window();
    }

    /// Makes the window as small as possible, so that equal sets have equal fields.
    fn shrink_window(&mut self) {
        let full = self.window.iter().take_while(|word| **word == u64::MAX).count();
        self.window.drain(..full);
        self.full_words += full;
        while self.window.last() == Some(&0) {
            self.window.pop();
        }
    }
}

/// Returns all calls and answers in chronological order. Missing answers come last.
fn sorted_events(intervals: &[Interval]) -> Vec<Event> {
    let mut events: Vec<Event> = (0..2 * intervals.len()).map(Event::from_slot).collect();
    events.sort_by_key(|event| {
        let time = match *event {
            Event::Call(index) => intervals[index].called,
            Event::Answer(index) => intervals[index].answered.unwrap_or(Duration::MAX),
        };
        // At equal times calls come first, so such operations overlap.
        let is_answer = matches!(event, Event::Answer(_));
        (time, is_answer)
    });
    events
}

/// Links the events into a circle that begins and ends at the head.
fn link(events: &[Event]) -> Vec<Links> {
    let head = events.len();
    let mut links = vec![Links { previous: head, next: head }; head + 1];
    let mut last = head;
    for slot in events.iter().copied().map(Event::slot) {
        links[last].next = slot;
        links[slot].previous = last;
        last = slot;
    }
    links[head].previous = last;
    links
}

/// Returns the bit of each operation, given all events in chronological order.
fn assign_bits(intervals: &[Interval], events: &[Event]) -> Vec<Bit> {
    let mut bits = vec![Bit::Unanswered(0); intervals.len()];
    let mut answered = 0;
    let mut unanswered = 0;
    for &event in events {
        let Event::Call(index) = event else { continue };
        if intervals[index].answered.is_some() {
            bits[index] = Bit::Answered(answered);
            answered += 1;
        } else {
            bits[index] = Bit::Unanswered(unanswered);
            unanswered += 1;
        }
    }
    bits
}
