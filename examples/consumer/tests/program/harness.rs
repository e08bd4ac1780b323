//! Starts consumers whose command keeps a journal, and waits or fails when the test says so.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;

use tempfile::TempDir;
use test_support::{Process, wait_until};

/// A command that outlives its consumer records nothing, so only redelivery can finish its message.
const SCRIPT: &str = r#"
    read -r body
    if [ -e "hold $KEY $body" ]; then echo $PPID >holder; fi
    echo "start $KEY $body" >>journal
    while [ -e "hold $KEY $body" ] && kill -0 $PPID 2>/dev/null; do sleep 0.1; done
    if [ -e "fail $KEY $body" ]; then exit 3; fi
    if [ -e slow ]; then sleep "0.$(($$ % 3))"; fi
    kill -0 $PPID 2>/dev/null && echo "done $KEY $body" >>journal
"#;

/// A queue or topic that belongs to one test.
pub(crate) trait Source {
    /// Returns the arguments that make the program consume it.
    fn arguments(&self) -> Vec<&str>;

    /// Publishes a message such as "alice 1", which is a key and a body, and waits for the broker.
    async fn publish(&self, message: &str);

    async fn publish_all(&self, messages: &[&str]) {
        for message in messages {
            self.publish(message).await;
        }
    }
}

/// The folder in which the commands of all consumers of a test run.
pub(crate) struct Folder(TempDir);

impl Folder {
    pub(crate) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub(crate) fn start(&self, source: &impl Source, options: &[&str]) -> Consumer {
        self.start_command(source, options, &["sh", "-c", SCRIPT])
    }

    pub(crate) fn start_command(
        &self,
        source: &impl Source,
        options: &[&str],
        words: &[&str],
    ) -> Consumer {
        let log = self.0.path().join(format!("log-{}", fastrand::u64(..)));
        let mut command = Command::new(env!("CARGO_BIN_EXE_consumer"));
        // A held command must not time out on a slow machine.
        if !options.contains(&"--timeout") {
            command.args(["--timeout", "120"]);
        }
        command.args(source.arguments()).args(options).arg("--").args(words);
        command.current_dir(&self.0).stderr(File::create(&log).unwrap());
        Consumer { process: Process::spawn(&mut command), log }
    }

    /// Creates a file that the script looks for, such as "hold alice 1".
    pub(crate) fn set(&self, flag: &str) {
        File::create(self.0.path().join(flag)).unwrap();
    }

    pub(crate) fn clear(&self, flag: &str) {
        fs::remove_file(self.0.path().join(flag)).unwrap();
    }

    /// Returns the process ID of the last consumer that started a held message.
    #[cfg(feature = "kafka")]
    pub(crate) fn holder(&self) -> u32 {
        fs::read_to_string(self.0.path().join("holder")).unwrap().trim().parse().unwrap()
    }

    pub(crate) fn journal(&self) -> Vec<String> {
        let text = fs::read_to_string(self.0.path().join("journal")).unwrap_or_default();
        text.lines().map(String::from).collect()
    }

    /// Returns how often a line such as "start alice 1" is in the journal.
    pub(crate) fn count(&self, entry: &str) -> usize {
        self.journal().iter().filter(|line| *line == entry).count()
    }

    pub(crate) async fn wait_for(&self, entry: &str) {
        wait_until(&format!("the journal has {entry:?}"), async || self.count(entry) > 0).await;
    }
}

/// A running consumer. Dropping it is `kill -9`.
pub(crate) struct Consumer {
    pub(crate) process: Process,
    log: PathBuf,
}

impl Consumer {
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }

    pub(crate) async fn wait_for_log(&self, text: &str) {
        wait_until(&format!("the log has {text:?}"), async || self.log().contains(text)).await;
    }

    #[track_caller]
    pub(crate) fn stop(mut self) {
        self.process.signal("TERM");
        assert!(self.process.exit_status().success(), "{}", self.log());
    }

    #[track_caller]
    pub(crate) fn assert_fails_with(mut self, text: &str) {
        assert_eq!(self.process.exit_status().code(), Some(1), "{}", self.log());
        assert!(self.log().contains(text), "{}", self.log());
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("The consumer's log:\n{}", self.log());
        }
    }
}
