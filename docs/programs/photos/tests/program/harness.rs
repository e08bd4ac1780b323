//! Starts the program in a temporary folder, and talks to it as a client or as a worker.
//!
//! The program is a coordinator that accepts uploads, and hands conversion jobs to workers over
//! HTTP. A test can start real workers, or play one with [`Program::take_job`] and
//! [`Program::report`] to control exactly when a result arrives.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use reqwest::{Client, Method, RequestBuilder, Response, StatusCode};
use serde_json::{Value, json};
use tempfile::TempDir;
use test_support::{Process, free_port, wait_until};

use crate::samples::hash;

pub(crate) const PHOTOS: &str = env!("CARGO_BIN_EXE_photos");
pub(crate) const TOKEN: &str = "hunter2-hunter2-hunter2";
/// The user and the password of a `minio` server without any configuration.
pub(crate) const S3_CREDENTIAL: &str = "minioadmin";
/// With these settings, a sample photo has two sizes in three formats.
pub(crate) const TWO_SIZES: &str = "[picture]\nwidths = [100, 200]";
/// The only file that [`Program::report`] claims to have made.
pub(crate) const FAKE_FILE: &[u8] = b"not even a picture";

/// A coordinator, whose store outlives its restarts.
pub(crate) struct Program {
    process: Option<Process>,
    folder: TempDir,
    pub(crate) port: u16,
    /// The end of the configuration file.
    pub(crate) settings: String,
    /// If this is set, the output goes to the bucket `photos` on that server.
    pub(crate) s3_endpoint: Option<String>,
    pub(crate) client: Client,
}

impl Program {
    /// Prepares the folder without starting the program.
    pub(crate) fn prepare(workers: usize, settings: &str) -> Self {
        Self::prepare_in(&std::env::temp_dir(), workers, settings)
    }

    pub(crate) fn prepare_in(parent: &Path, workers: usize, settings: &str) -> Self {
        // A pooled connection could lead to a process that has been killed.
        let client = Client::builder().pool_max_idle_per_host(0).timeout(Duration::from_mins(3));
        Self {
            process: None,
            folder: TempDir::with_prefix_in("test", parent).unwrap(),
            port: free_port(),
            settings: format!("workers = {workers}\n{settings}"),
            s3_endpoint: std::env::var("S3_ENDPOINT").ok(),
            client: client.no_proxy().build().unwrap(),
        }
    }

    /// Starts the program with this many local workers, and further lines of configuration.
    pub(crate) fn start(workers: usize, settings: &str) -> Self {
        let mut program = Self::prepare(workers, settings);
        program.restart();
        program
    }

    /// Kills the program if it is running, and starts it with the current settings.
    pub(crate) fn restart(&mut self) {
        self.restart_with_stderr("&1");
    }

    /// Like [`restart`](Self::restart), with `stderr` as the target of a shell redirection.
    pub(crate) fn restart_with_stderr(&mut self, stderr: &str) {
        self.kill();
        let mut config = format!("listen = '127.0.0.1:{}'\ntoken = '{TOKEN}'\n", self.port);
        // Ignoring `SIGXFSZ` turns a write beyond the file size limit into an error.
        let script = format!("trap '' XFSZ; exec \"$0\" photos.toml 2>{stderr}");
        let mut command = Command::new("sh");
        command.args(["-c", &script, PHOTOS]).current_dir(&self.folder);
        if let Some(endpoint) = &self.s3_endpoint {
            config += &format!("output = 's3://photos/{}'\n", self.s3_prefix());
            command.envs(s3_variables(endpoint));
        }
        fs::write(self.path("photos.toml"), config + &self.settings).unwrap();

        let mut process = Process::spawn(&mut command);
        // The program prints an example command once it is listening.
        process.word_after("curl -u");
        self.process = Some(process);
    }

    pub(crate) fn kill(&mut self) {
        // Dropping a `Process` kills it.
        self.process = None;
    }

    pub(crate) fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("the program is running")
    }

    /// Starts `photos work`, as another machine would.
    pub(crate) fn spawn_worker(&self) -> Process {
        let mut command = Command::new(PHOTOS);
        Process::spawn(command.args(["work", &self.url("")]).env("PHOTOS_TOKEN", TOKEN))
    }

    /// Makes writes beyond this offset in a file fail, as if the disk were full.
    pub(crate) fn limit_file_size(&mut self, bytes: &str) {
        let pid = self.process().id().to_string();
        let mut prlimit = Command::new("prlimit");
        prlimit.args(["--pid", &pid, &format!("--fsize={bytes}:")]);
        assert!(prlimit.status().unwrap().success());
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Returns a prefix that keeps this test's output apart from that of others in the bucket.
    pub(crate) fn s3_prefix(&self) -> String {
        self.folder.path().file_name().unwrap().display().to_string()
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}/{path}", self.port)
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        self.client.request(method, self.url(path)).bearer_auth(TOKEN)
    }

    pub(crate) async fn get(&self, path: &str) -> Response {
        self.request(Method::GET, path).send().await.unwrap()
    }

    pub(crate) async fn text(&self, path: &str) -> String {
        self.get(path).await.text().await.unwrap()
    }

    pub(crate) async fn post(&self, path: &str) -> StatusCode {
        self.request(Method::POST, path).send().await.unwrap().status()
    }

    /// Uploads a picture, and waits for its tag.
    pub(crate) async fn convert(&self, name: &str, picture: Vec<u8>) -> String {
        let response = self.request(Method::PUT, name).body(picture).send().await.unwrap();
        assert_eq!(response.status(), StatusCode::OK, "{}", response.text().await.unwrap());
        response.text().await.unwrap()
    }

    /// Prepares an upload that does not wait for the tag.
    pub(crate) fn upload_request(&self, picture: Vec<u8>) -> RequestBuilder {
        self.request(Method::PUT, "photo.jpg").header("prefer", "respond-async").body(picture)
    }

    /// Uploads a picture, and checks that it is accepted.
    pub(crate) async fn upload(&self, picture: Vec<u8>) {
        let response = self.upload_request(picture).send().await.unwrap();
        assert_eq!(response.status(), StatusCode::ACCEPTED);
    }

    /// Waits for a job from the queue `any` or `urgent`, as a worker does.
    pub(crate) async fn take_job(&self, queue: &str) -> Value {
        for _ in 0..10 {
            let request = self.request(Method::POST, &format!("v1/jobs/{queue}"));
            let response = request.send().await.unwrap();
            if response.status() == StatusCode::OK {
                return serde_json::from_slice(&response.bytes().await.unwrap()).unwrap();
            }
        }
        panic!("there is no job");
    }

    /// Reports a job as done, with `content` under the name of [`FAKE_FILE`].
    pub(crate) async fn report(&self, job: &Value, content: &[u8]) -> StatusCode {
        let name = format!("{}.webp", hash(FAKE_FILE));
        let bytes = content.len();
        let file =
            json!({ "name": name, "format": "webp", "width": 1, "height": 1, "bytes": bytes });
        let list = json!({ "width": 1, "height": 1, "colour": "#ffffff", "files": [file] });
        let body = [list.to_string().as_bytes(), b"\n", content].concat();
        let path = format!("v1/results/{}", job["ticket"].as_str().unwrap());
        self.request(Method::POST, &path).body(body).send().await.unwrap().status()
    }

    /// Waits until the response to `path` contains `expected`.
    pub(crate) async fn wait_for(&self, path: &str, expected: &str) {
        let description = format!("/{path} says {expected:?}");
        wait_until(&description, async || self.text(path).await.contains(expected)).await;
    }

    /// Returns the names of the files in the output, after checking that none is damaged.
    pub(crate) async fn files(&self) -> BTreeSet<String> {
        let mut files = self.read_output().await;
        // The program tests its output with hidden files, which come and go.
        files.retain(|name, _| !name.starts_with('.'));
        for (name, content) in &files {
            assert!(name.starts_with(&hash(content)), "{name} is damaged");
        }
        files.into_keys().collect()
    }

    async fn read_output(&self) -> BTreeMap<String, Vec<u8>> {
        #[cfg(feature = "s3")]
        if let Some(endpoint) = &self.s3_endpoint {
            return crate::s3::read_files(endpoint, &self.s3_prefix()).await;
        }
        let mut files = BTreeMap::new();
        for entry in fs::read_dir(self.path("photos/files")).unwrap() {
            let entry = entry.unwrap();
            // A hidden file may be gone already.
            if let Ok(content) = tokio::fs::read(entry.path()).await {
                files.insert(entry.file_name().into_string().unwrap(), content);
            }
        }
        files
    }
}

/// Returns the environment variables that give access to the `minio` server at `endpoint`.
pub(crate) fn s3_variables(endpoint: &str) -> [(&str, &str); 4] {
    [
        ("AWS_ENDPOINT", endpoint),
        ("AWS_ALLOW_HTTP", "true"),
        ("AWS_ACCESS_KEY_ID", S3_CREDENTIAL),
        ("AWS_SECRET_ACCESS_KEY", S3_CREDENTIAL),
    ]
}

/// Returns the names of the files that a tag or a page links to.
pub(crate) fn linked_files(html: &str) -> BTreeSet<String> {
    let is_in_name = |character: &char| character.is_ascii_alphanumeric() || *character == '.';
    let after_prefixes = html.split("files/").skip(1);
    after_prefixes.map(|rest| rest.chars().take_while(is_in_name).collect()).collect()
}

/// What a program has printed by the time it exits.
pub(crate) struct Exit {
    pub(crate) is_success: bool,
    /// Standard output and standard error.
    pub(crate) output: String,
}

/// Runs the program to its end.
pub(crate) async fn run(folder: &Path, argument: &str, variables: &[(&str, &str)]) -> Exit {
    let mut command = Command::new("sh");
    command.args(["-c", "exec \"$0\" \"$1\" 2>&1", PHOTOS, argument]);
    let mut process = Process::spawn(command.current_dir(folder).envs(variables.iter().copied()));
    let output = process.wait().await.join("\n");
    Exit { is_success: process.exit_status().success(), output }
}
