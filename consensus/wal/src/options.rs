//! The settings of a log.

const MIN_SEGMENT_BYTES: u64 = 4 << 10;
pub(crate) const MAX_SEGMENT_BYTES: u64 = 1 << 30;
const MAX_RECORD_BYTES: usize = 1 << 28;

/// The settings of a log. Create them with [`Options::new`], then change fields.
#[derive(Debug, Clone)]
pub struct Options {
    /// Identifies the log. Opening a directory that contains a log with another ID fails.
    pub id: u64,
    /// The size of a segment, from 4 KiB to 1 GiB. The first segments are smaller, and a commit that
    /// does not fit gets a larger one.
    pub segment_bytes: u64,
    /// The limit on the size of a record's body, at most 256 MiB.
    pub max_record: usize,
}

impl Options {
    /// Returns the default settings: segments of 16 MiB, and records of up to 4 MiB.
    pub const fn new(id: u64) -> Self {
        Self { id, segment_bytes: 16 << 20, max_record: 4 << 20 }
    }

    #[track_caller]
    pub(crate) fn assert_valid(&self) {
        assert!(
            (MIN_SEGMENT_BYTES..=MAX_SEGMENT_BYTES).contains(&self.segment_bytes),
            "segment_bytes must be between 4 KiB and 1 GiB"
        );
        assert!(self.max_record <= MAX_RECORD_BYTES, "max_record must be at most 256 MiB");
    }
}
