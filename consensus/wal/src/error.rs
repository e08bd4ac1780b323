//! What can go wrong.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The disk refused something, and the log takes nothing more.
///
/// It is final. After a failed fsync nobody knows what is on the disk: the system may have dropped what was
/// written, and a second fsync would return without an error. Open the log again instead: what was
/// acknowledged is there.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{what}; the log takes nothing more: mend the cause and open it again")]
pub struct Failed {
    what: String,
    error: Option<Arc<io::Error>>,
}

impl Failed {
    /// `action` is a verb with what it needs, such as `write to`.
    pub(crate) fn new(action: &str, path: &Path, error: io::Error) -> Self {
        let what = format!("cannot {action} {}: {error}", path.display());
        Self { what, error: Some(Arc::new(error)) }
    }

    pub(crate) fn panicked() -> Self {
        Self { what: "the thread that wrote to the disk panicked".to_owned(), error: None }
    }

    /// What the system said, such as [`io::ErrorKind::StorageFull`]; `None` after a panic.
    pub fn io_error(&self) -> Option<&io::Error> {
        self.error.as_deref()
    }
}

/// The log was not opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error("{} is open already: one log has one owner; close the other first", .0.display())]
    InUse(PathBuf),
    #[error(
        "{file} belongs to log {found:#x}, not to {wanted:#x}: give the folder of the right one"
    )]
    OtherLog { file: String, found: u64, wanted: u64 },
    #[error(
        "{file} has format version {found}, which this program does not know: upgrade the program"
    )]
    LaterVersion { file: String, found: u32 },
    /// What was safe on the disk is damaged. Nothing was changed.
    #[error(
        "{file} is damaged at byte {offset}: {why}; nothing is opened, for records that were safe may be lost"
    )]
    Corrupt { file: String, offset: usize, why: &'static str },
    #[error(transparent)]
    Failed(#[from] Failed),
}

/// Records were not appended.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AppendError {
    #[error(
        "{bytes} bytes are over the limit of {limit}: append less at once, or raise max_record"
    )]
    TooLarge { bytes: usize, limit: usize },
    /// Whether they are in the log shows when it is opened again.
    #[error(transparent)]
    Failed(#[from] Failed),
}
