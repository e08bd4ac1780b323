//! The errors of a log.

use std::io;
use std::path::{Path, PathBuf};

/// A disk operation has failed, and the log accepts no more records.
///
/// After a failed fsync the contents of the disk are unknown: the operating system may have dropped
/// the data, and a second fsync would then succeed. Reopen the log instead of retrying. It still
/// contains every acknowledged record.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}; the log accepts no more records until you fix the cause and reopen it")]
pub struct Failed {
    message: String,
}

impl Failed {
    /// `action` completes the phrase "cannot .. PATH", as `write to` does.
    pub(crate) fn new(action: &str, path: &Path, error: &io::Error) -> Self {
        Self { message: format!("cannot {action} {}: {error}", path.display()) }
    }

    pub(crate) fn panicked() -> Self {
        Self { message: "the thread that wrote to the disk panicked".to_owned() }
    }
}

/// Why a log could not be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum OpenError {
    /// Another `Wal`, in this process or another one, has the directory open.
    #[error("{} is already in use; close the other log or process first", .0.display())]
    InUse(PathBuf),
    /// The directory contains a log with a different ID.
    #[error("{file} belongs to log {found:#x}, not to {wanted:#x}; check the directory's path")]
    OtherLog { file: String, found: u64, wanted: u64 },
    /// The log was written in an older or a newer format.
    #[error("{file} has format version {found}; open it with the program that wrote it")]
    OtherVersion { file: String, found: u32 },
    /// Durable data is corrupted or missing. No file was changed.
    #[error("{file} is damaged at byte {offset}: {reason}; acknowledged records may be lost")]
    Corrupt { file: String, offset: usize, reason: &'static str },
    /// A disk operation failed.
    #[error(transparent)]
    Failed(#[from] Failed),
}

/// Why records could not be appended.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AppendError {
    /// A record, or all records of the call together, exceed the limit. Nothing was appended.
    #[error("{bytes} bytes exceed the limit of {limit}; append less at once, or raise max_record")]
    TooLarge { bytes: usize, limit: usize },
    /// The records may or may not be in the log when it is reopened.
    #[error(transparent)]
    Failed(#[from] Failed),
}
