//! The TOML configuration file, with its defaults and its validation. Every setting is optional.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use serde::{Deserialize, Serialize};

use crate::picture::Step;

#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    pub(crate) listen: String,
    /// The password for uploads and workers. Without one, a random one is printed at startup.
    pub(crate) token: Option<String>,
    /// The folder for the originals, the databases and, by default, the converted files.
    pub(crate) store: PathBuf,
    /// An `s3://` URL for the converted files.
    pub(crate) output: Option<String>,
    /// The address below which the website serves `files`.
    pub(crate) url: Option<String>,
    /// The number of concurrent conversions on this machine. The default is one per core.
    pub(crate) workers: Option<usize>,
    pub(crate) picture: Plan,
}

/// Which files are made from a picture, and what that may cost.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Plan {
    widths: Vec<u32>,
    /// The maximum width for AVIF, which is slow to encode.
    avif: u32,
    pub(crate) quality: u8,
    /// The memory limit of one conversion, in megabytes.
    pub(crate) memory: u64,
    /// The CPU time limit of one conversion.
    pub(crate) seconds: u64,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            listen: "127.0.0.1:8060".to_owned(),
            token: None,
            store: "photos".into(),
            output: None,
            url: None,
            workers: None,
            picture: Plan::default(),
        }
    }
}

impl Default for Plan {
    fn default() -> Self {
        let widths = vec![400, 800, 1600, 2400];
        Self { widths, avif: 1600, quality: 80, memory: 1_000, seconds: 120 }
    }
}

impl Config {
    pub(crate) fn read(file: &Path) -> Result<Self> {
        live_page::read_config(file, Self::validate)
    }

    /// The settings for a run without a configuration file, on any free port.
    pub(crate) fn temporary(store: &Path) -> Self {
        Self { listen: "127.0.0.1:0".to_owned(), store: store.to_owned(), ..Self::default() }
    }

    fn validate(&self) -> Result<()> {
        if let Some(output) = &self.output {
            ensure!(output.starts_with("s3://"), "`output` must look like s3://bucket/prefix");
            // The URL is stored and printed, so it must not contain a secret.
            ensure!(!output.contains('@'), "S3 credentials belong in AWS_* variables");
        }
        if let Some(url) = &self.url {
            ensure!(url.is_empty() || url.ends_with('/'), "`url` must end with a slash");
        }

        let Plan { widths, avif, quality, memory, seconds } = &self.picture;
        let is_width = |width: &u32| (16..=10_000).contains(width);
        let are_widths = !widths.is_empty() && widths.iter().all(is_width);
        ensure!(are_widths, "`widths` must be numbers from 16 to 10000");
        ensure!(is_width(avif), "`avif` must be a width from 16 to 10000");
        ensure!((1..=100).contains(quality), "`quality` must be from 1 to 100");
        ensure!((50..=1_000_000).contains(memory), "`memory` must be from 50 to 1000000");
        ensure!((1..=86_400).contains(seconds), "`seconds` must be from 1 to 86400");
        Ok(())
    }
}

impl Plan {
    /// Returns the widths for a step, in ascending order.
    pub(crate) fn widths(&self, step: Step) -> Vec<u32> {
        let limit = if step == Step::Avif { self.avif } else { u32::MAX };
        let mut widths: Vec<_> = self.widths.iter().map(|&width| width.min(limit)).collect();
        widths.sort_unstable();
        widths.dedup();
        widths
    }

    /// Describes the settings that affect the files. If it changes, all pictures are redone.
    pub(crate) fn fingerprint(&self) -> String {
        format!("widths {:?}, avif {}, quality {}", self.widths, self.avif, self.quality)
    }
}
