//! The shared state, and the calls that are made on it.

use std::hint::black_box;
use std::sync::LazyLock;
use std::time::Instant;

use benches::is_in_percent;

/// What the callers do. Every contender of a comparison gets the same workload.
#[derive(Clone, Copy)]
pub(crate) struct Workload {
    pub(crate) callers: usize,
    /// The length of the critical section in nanoseconds.
    pub(crate) section: usize,
    pub(crate) read_percent: usize,
    /// Whether a caller waits for an owner's reply. The caller of a lock always has the result.
    pub(crate) waits_for_reply: bool,
}

impl Workload {
    /// Returns the critical section as a number of steps for [`compute`].
    pub(crate) fn steps(self) -> u64 {
        (self.section as f64 / *NANOSECONDS_PER_STEP).round() as u64
    }

    /// Returns a function that says what a caller's nth call is.
    pub(crate) fn requests(self) -> impl Fn(u64) -> Request + Copy + Send + Sync {
        let steps = self.steps();
        move |call| Request { is_read: is_in_percent(call, self.read_percent), steps }
    }

    /// Checks that no write was lost, if all calls were writes.
    pub(crate) fn check(self, calls: u64, writes: u64) {
        assert!(self.read_percent > 0 || writes == calls, "{calls} calls made {writes} writes");
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Request {
    pub(crate) is_read: bool,
    steps: u64,
}

impl Request {
    /// A read that costs nothing. Its reply shows that an owner has handled all earlier requests.
    pub(crate) const FLUSH: Self = Self { is_read: true, steps: 0 };
}

/// Every request is answered with the number of writes so far.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) writes: u64,
}

impl State {
    pub(crate) fn read(&self, request: Request) -> u64 {
        black_box(compute(self.writes, request.steps));
        self.writes
    }

    pub(crate) fn handle(&mut self, request: Request) -> u64 {
        if !request.is_read {
            self.writes += 1;
        }
        self.read(request)
    }
}

/// Does arithmetic in which each step depends on the previous one, so its speed is steady.
#[inline(never)]
pub(crate) fn compute(seed: u64, steps: u64) -> u64 {
    (0..steps).fold(seed, |word, _| (word ^ (word >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd))
}

static NANOSECONDS_PER_STEP: LazyLock<f64> = LazyLock::new(|| {
    const STEPS: u64 = 100_000;
    let measure = |seed| {
        let start = Instant::now();
        black_box(compute(black_box(seed), black_box(STEPS)));
        start.elapsed().as_nanos() as f64 / STEPS as f64
    };
    (1..=50).map(measure).fold(f64::INFINITY, f64::min)
});
