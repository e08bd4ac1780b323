//! The configuration file, and the demo that runs without one.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;
use live_page::token_or_generate;
use serde::Deserialize;

#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Config {
    /// The password for the page.
    pub(crate) token: String,
    pub(crate) listen: String,
    pub(crate) store: PathBuf,
    /// The maximum size of the compressed lines, in megabytes.
    pub(crate) keep: u32,
    /// The maximum age of the compressed lines, in days.
    pub(crate) days: u32,
    /// Files, or folders with everything in them.
    pub(crate) files: Vec<PathBuf>,
    pub(crate) journal: bool,
    /// The address on which syslog is received.
    pub(crate) syslog: Option<String>,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            token: String::new(),
            listen: "127.0.0.1:8070".to_owned(),
            store: "logs".into(),
            keep: 1_000,
            days: 30,
            files: Vec::new(),
            journal: false,
            syslog: None,
        }
    }
}

impl Config {
    pub(crate) fn read(file: &Path) -> anyhow::Result<Self> {
        live_page::read_config(file, |config: &Self| {
            token_or_generate(Some(&config.token))?;
            ensure!(config.keep >= 5, "`keep` must be at least 5 megabytes");
            ensure!(config.days >= 1, "`days` must be at least 1");
            Ok(())
        })
    }

    /// The settings for a run without a configuration file, with the store inside `folder`.
    ///
    /// The token is random, so that other users of this machine cannot read the lines.
    pub(crate) fn temporary(folder: &Path) -> anyhow::Result<Self> {
        let token = token_or_generate(None)?;
        Ok(Self { token, store: folder.join("logs"), ..Self::default() })
    }

    /// Reads this machine's logs, and those of a made-up shop if the machine is quiet.
    pub(crate) fn demo(folder: &Path) -> anyhow::Result<Self> {
        let shop = folder.join("shop");
        fs::create_dir(&shop)?;
        // The script writes the shop's logs in the background. It is not waited for, because it
        // exits by itself when this program ends.
        Command::new("sh").args(["-c", include_str!("../demo.sh")]).current_dir(&shop).spawn()?;
        let has_journal = Path::new("/run/systemd/journal/socket").exists();
        // Where a syslog file exists, it has a copy of the journal, so only the file is read.
        let journal = has_journal && !Path::new("/var/log/syslog").exists();
        Ok(Self { files: vec!["/var/log".into(), shop], journal, ..Self::temporary(folder)? })
    }
}
