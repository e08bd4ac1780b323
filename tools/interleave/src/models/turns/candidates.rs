//! What one step of a run chooses among, and what each choice costs.

/// The threads that may run next, or the possible results of [`choose`](super::choose).
#[derive(Debug, Default)]
pub(crate) struct Candidates {
    /// The first is the default. The free choices come before the preemptions, and the ready threads
    /// before those that need a spurious wakeup or an early timeout.
    pub(crate) options: Vec<usize>,
    /// How many of `options` can be chosen without a preemption.
    pub(super) free: usize,
    /// How many of `options` are ready.
    pub(super) ready: usize,
    pub(crate) point: Point,
    /// A ready thread whose time slice has come. It runs unless the schedule says otherwise.
    pub(crate) starving: Option<usize>,
}

/// The kind of switch point at which a step takes place.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) enum Point {
    /// The current thread is about to perform an operation, or has blocked or ended.
    #[default]
    Operation,
    /// It has just performed an atomic operation.
    AfterAtomic,
    /// It could continue, but lets the others run first.
    Yield,
    /// It asks for a value, so the options are values instead of threads.
    Value,
}

impl Candidates {
    /// Returns the candidates of a step that chooses a value instead of a thread.
    pub(crate) fn values(count: usize) -> Self {
        let options = (0..count).collect();
        Self { options, free: 1, ready: count, point: Point::Value, starving: None }
    }

    pub(crate) fn default_choice(&self) -> usize {
        self.options[0]
    }

    /// Returns what a run chooses if its plan does not mention this step.
    pub(crate) fn unplanned_choice(&self) -> usize {
        self.starving.unwrap_or(self.default_choice())
    }

    pub(crate) fn is_preemption(&self, choice: usize) -> bool {
        !self.options[..self.free].contains(&choice)
    }

    /// Returns how much of its bound a systematic search spends on this choice.
    ///
    /// A preemption after an atomic operation usually has the same effect as one before the next
    /// operation. It counts twice, so that these near duplicates do not multiply the schedules.
    /// The end of a time slice is a preemption too, but every schedule has those, so it is free.
    pub(crate) fn cost(&self, choice: usize) -> usize {
        if let Some(starving) = self.starving {
            return usize::from(choice != starving);
        }
        match self.point {
            _ if !self.is_preemption(choice) => 0,
            Point::AfterAtomic => 2,
            _ => 1,
        }
    }

    pub(crate) fn ready(&self) -> &[usize] {
        &self.options[..self.ready]
    }

    /// Removes all candidates but the default.
    pub(crate) fn keep_default(&mut self) {
        self.options.truncate(1);
        self.free = 1;
        self.ready = 1;
    }
}
