//! Starts the program in a temporary folder, and talks to it over HTTP.

use std::fs;
use std::process::Command;
use std::time::Duration;

use reqwest::Client;
use serde_json::Value;
use tempfile::TempDir;
use test_support::{Process, wait_until};

/// An installation of sitewatch, whose files outlive its restarts.
pub(crate) struct Program {
    /// Dropping the process kills it. Its output includes the log.
    pub(crate) process: Process,
    pub(crate) folder: TempDir,
    /// The address that the program listens on, which changes with every start.
    pub(crate) address: String,
    client: Client,
}

impl Program {
    pub(crate) fn start(config: &str) -> Self {
        Self::start_after("", config)
    }

    /// Starts the program after some shell commands.
    pub(crate) fn start_after(shell: &str, config: &str) -> Self {
        let folder = configure(config);
        let (process, port) = Process::spawn_server(&mut command(shell, &folder));
        let client = Client::builder().timeout(Duration::from_mins(2)).build().unwrap();
        Self { process, folder, address: format!("127.0.0.1:{port}"), client }
    }

    /// Starts the program again. The previous process must have ended.
    pub(crate) fn restart(&mut self) {
        let (process, port) = Process::spawn_server(&mut command("", &self.folder));
        self.process = process;
        self.address = format!("127.0.0.1:{port}");
    }

    /// Sends a signal, and checks that the program stops cleanly.
    pub(crate) async fn stop(&mut self, signal: &str) {
        self.process.signal(signal);
        let log = self.process.wait().await;
        assert!(self.process.exit_status().success(), "{log:?}");
    }

    /// Makes all further writes to files fail, and waits until the program has stopped for that.
    pub(crate) async fn break_disk(&mut self) {
        self.process.limit_file_size(Some(0));
        let log = self.process.wait().await.join("\n");
        assert!(log.contains("cannot write the history"), "{log}");
        assert_eq!(self.process.exit_status().code(), Some(1));
    }

    pub(crate) async fn request(&self, path: &str) -> reqwest::Response {
        let response = self.client.get(format!("http://{}{path}", self.address)).send().await;
        response.unwrap().error_for_status().unwrap()
    }

    pub(crate) async fn get(&self, path: &str) -> String {
        self.request(path).await.text().await.unwrap()
    }

    /// Waits until the response contains `expected`.
    pub(crate) async fn wait_for(&self, path: &str, expected: &str) {
        let description = format!("{path} contains `{expected}`");
        wait_until(&description, async || self.get(path).await.contains(expected)).await;
    }

    pub(crate) async fn history(&self, site: usize) -> Vec<Value> {
        serde_json::from_str(&self.get(&format!("/history/{site}")).await).unwrap()
    }

    pub(crate) async fn wait_for_checks(&self, site: usize, count: usize) {
        wait_until("the site is checked", async || self.history(site).await.len() >= count).await;
    }
}

/// Returns a new folder with a configuration file.
pub(crate) fn configure(config: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let config = format!("listen = '127.0.0.1:0'\n{config}");
    fs::write(folder.path().join("sites.toml"), config).unwrap();
    folder
}

/// Runs the program where it must refuse to start, and returns its error message.
pub(crate) async fn error_in(folder: &TempDir) -> String {
    error_after("", folder).await
}

/// Does the same after some shell commands.
pub(crate) async fn error_after(shell: &str, folder: &TempDir) -> String {
    let mut process = Process::spawn(&mut command(shell, folder));
    let log = process.wait().await.join("\n");
    assert_eq!(process.exit_status().code(), Some(1), "{log}");
    log
}

fn command(shell: &str, folder: &TempDir) -> Command {
    // With `SIGXFSZ` ignored, a write beyond the file size limit fails as on a full disk.
    let script = format!("trap '' XFSZ; {shell} exec \"$0\" sites.toml 2>&1");
    let mut command = Command::new("sh");
    command.args(["-c", &script, env!("CARGO_BIN_EXE_sitewatch")]).current_dir(folder);
    command
}
