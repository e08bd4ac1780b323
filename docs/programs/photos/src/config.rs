//! What `photos.toml` says. A mistake in it is an error that names the line.

use std::path::{Path, PathBuf};

use anyhow::ensure;
use live_page::read_config;
use serde::{Deserialize, Serialize};

use crate::store::Step;

#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    pub(crate) listen: String,
    /// The password for uploads and workers. Without one, a random one is printed at the start.
    pub(crate) token: Option<String>,
    /// The folder with everything.
    pub(crate) store: PathBuf,
    /// Where visitors of a site find that folder's `files`.
    pub(crate) url: Option<String>,
    /// So many pictures are in work here at the same time. None: one for each core.
    pub(crate) workers: Option<usize>,
    pub(crate) picture: Plan,
}

/// What is made of a picture, and what that may cost.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Plan {
    widths: Vec<u32>,
    /// The widest.
    avif: u32,
    pub(crate) quality: u8,
    /// Megabytes, and seconds of the processor's time, for each picture in work.
    pub(crate) memory: u64,
    pub(crate) seconds: u64,
}

impl Default for Config {
    fn default() -> Self {
        let (listen, store) = ("127.0.0.1:8060".into(), "photos".into());
        Self { listen, token: None, store, url: None, workers: None, picture: Plan::default() }
    }
}

impl Default for Plan {
    fn default() -> Self {
        let widths = vec![400, 800, 1600, 2400];
        Self { widths, avif: 1600, quality: 80, memory: 1_000, seconds: 120 }
    }
}

impl Config {
    pub(crate) fn read(file: &Path) -> anyhow::Result<Self> {
        read_config(file, |Self { picture, token, .. }| {
            let Plan { widths, quality, memory, .. } = picture;
            let is_safe = token.as_ref().is_none_or(|it| it.len() >= 16);
            ensure!(is_safe, "a `token` has 16 characters at least");
            let are_widths =
                widths.iter().all(|it| (16..=10_000).contains(it)) && !widths.is_empty();
            ensure!(are_widths, "`widths` are numbers from 16 to 10000");
            ensure!((1..=100).contains(quality), "`quality` is a number from 1 to 100");
            ensure!((50..=1 << 20).contains(memory), "`memory` is 50 megabytes at least");
            Ok(())
        })
    }
}

impl Plan {
    pub(crate) fn widths(&self, step: Step) -> Vec<u32> {
        let most = if step == Step::Avif { self.avif } else { u32::MAX };
        self.widths.iter().map(|it| *it.min(&most)).collect()
    }

    /// What was made by a plan of another name is made again.
    pub(crate) fn name(&self) -> String {
        format!("{:?} up to {} at {}", self.widths, self.avif, self.quality)
    }
}
