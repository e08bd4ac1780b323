//! The messages between the coordinator, its workers and their child processes.
//!
//! A worker's URLs start with `v1/`, so a worker of an incompatible version gets no job.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use axum::body::Bytes;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use crate::config::Plan;
use crate::disk::short_hash;
use crate::picture::{Format, Rendition, Step};

/// A worker that is silent for this long loses its job.
pub(crate) const LEASE: Duration = Duration::from_secs(15);
/// How long an original or its results may take to cross a slow network.
pub(crate) const TRANSFER_TIMEOUT: Duration = Duration::from_mins(10);

/// One step of one picture's conversion.
#[derive(Serialize, Deserialize)]
pub(crate) struct Task {
    /// Identifies the worker's lease. It is valid for one report.
    pub(crate) ticket: String,
    pub(crate) hash: String,
    pub(crate) bytes: usize,
    pub(crate) step: Step,
    pub(crate) plan: Plan,
}

/// What a conversion has produced. It is sent as a line of JSON, followed by the files' contents.
#[derive(Serialize, Deserialize)]
pub(crate) struct Results {
    pub(crate) width: u32,
    pub(crate) height: u32,
    pub(crate) colour: String,
    pub(crate) files: Vec<Rendition>,
    /// The content of each of the files.
    #[serde(skip)]
    pub(crate) contents: Vec<Bytes>,
}

/// Why a conversion has produced nothing.
#[derive(Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) reason: String,
    /// Whether another attempt is certain to fail in the same way.
    pub(crate) is_permanent: bool,
}

impl Results {
    pub(crate) fn encode(&self) -> Result<Vec<u8>> {
        let mut message = serde_json::to_vec(self)?;
        message.push(b'\n');
        for content in &self.contents {
            message.extend_from_slice(content);
        }
        Ok(message)
    }

    /// Parses a message, and checks that every file has arrived intact.
    pub(crate) fn decode(mut message: Bytes) -> Result<Self> {
        let newline = message.iter().position(|&byte| byte == b'\n');
        let list = message.split_to(newline.context("the list of files is incomplete")? + 1);
        let mut results: Self = serde_json::from_slice(&list)?;
        ensure!(!results.files.is_empty(), "the list of files is empty");

        for file in &results.files {
            ensure!(file.bytes <= message.len(), "a file is incomplete");
            let content = message.split_to(file.bytes);
            ensure!(file.name == file_name(&content, file.format), "a file was damaged in transit");
            results.contents.push(content);
        }
        Ok(results)
    }
}

/// Names a converted file after its content.
pub(crate) fn file_name(content: &[u8], format: Format) -> String {
    format!("{}.{}", short_hash(Sha256::new_with_prefix(content)), format.extension())
}
