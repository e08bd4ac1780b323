//! Starts a coordinator in a temporary folder, and talks to it as a client or as a worker.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use jpeg_encoder::{ColorType, Encoder};
use reqwest::{Client, Method, RequestBuilder, Response, StatusCode};
use serde_json::Value;
use tempfile::TempDir;
use test_support::{Process, free_port, wait_until};

pub(crate) const TOKEN: &str = "hunter2-hunter2-hunter2";

/// A coordinator, whose store outlives its restarts.
pub(crate) struct Program {
    process: Option<Process>,
    folder: TempDir,
    port: u16,
    /// What follows `photos serve`, as words of the shell.
    pub(crate) options: String,
    pub(crate) variables: Vec<(&'static str, String)>,
    pub(crate) client: Client,
}

impl Program {
    /// Prepares the folder without starting the program.
    pub(crate) fn prepare(options: &str) -> Self {
        // A pooled connection could lead to a process that has been killed.
        let client = Client::builder().pool_max_idle_per_host(0).timeout(Duration::from_mins(2));
        Self {
            process: None,
            folder: TempDir::new().unwrap(),
            port: free_port(),
            options: options.to_owned(),
            variables: vec![("PHOTOS_TOKEN", TOKEN.to_owned())],
            client: client.no_proxy().build().unwrap(),
        }
    }

    pub(crate) fn start(options: &str) -> Self {
        let mut program = Self::prepare(options);
        program.restart();
        program
    }

    /// Kills the program if it is running, and starts it again.
    pub(crate) fn restart(&mut self) {
        // Dropping a `Process` kills it.
        self.process = None;
        self.process = Some(self.spawn_coordinator());
        self.process().word_after("curl -u");
    }

    /// Checks that the program refuses to start, and returns what it says.
    pub(crate) async fn refusal(&self) -> String {
        let mut process = self.spawn_coordinator();
        let line = process.next_line().await.unwrap();
        assert!(!line.starts_with("Open"), "the program has started");
        assert!(!process.exit_status().success());
        line
    }

    pub(crate) fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("the program is running")
    }

    /// Starts `photos work`, as another machine would.
    pub(crate) fn spawn_worker(&self) -> Process {
        self.spawn(&format!("work --threads 1 {}", self.url("")))
    }

    pub(crate) fn store(&self) -> PathBuf {
        self.folder.path().join("store")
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

    pub(crate) fn upload_request(&self, picture: Vec<u8>) -> RequestBuilder {
        self.request(Method::PUT, "upload/photo.jpg").body(picture)
    }

    /// Uploads a picture, and returns its ID.
    pub(crate) async fn upload(&self, picture: Vec<u8>) -> String {
        let response = self.upload_request(picture).send().await.unwrap();
        assert_eq!(response.status(), StatusCode::ACCEPTED);
        response.text().await.unwrap().trim().to_owned()
    }

    pub(crate) async fn status(&self, id: &str) -> Value {
        let response = self.get(&format!("pictures/{id}")).await;
        assert_eq!(response.status(), StatusCode::OK, "{id} is lost");
        serde_json::from_slice(&response.bytes().await.unwrap()).unwrap()
    }

    /// Waits until a picture is finished, and returns its status.
    pub(crate) async fn outcome(&self, id: &str) -> Value {
        let is_finished = async || self.status(id).await["state"] != "unfinished";
        wait_until(&format!("{id} is finished"), is_finished).await;
        self.status(id).await
    }

    /// Waits until a picture is converted, and downloads its files.
    pub(crate) async fn files(&self, id: &str) -> Vec<Vec<u8>> {
        let outcome = self.outcome(id).await;
        assert_eq!(outcome["state"], "converted", "{outcome}");
        let mut files = Vec::new();
        for name in outcome["files"].as_array().unwrap() {
            let response = self.get(&format!("files/{}", name.as_str().unwrap())).await;
            assert_eq!(response.status(), StatusCode::OK, "{name} is missing");
            files.push(response.bytes().await.unwrap().to_vec());
        }
        files
    }

    pub(crate) async fn page(&self) -> String {
        self.get("").await.text().await.unwrap()
    }

    pub(crate) async fn wait_for_page(&self, text: &str) {
        let says_it = async || self.page().await.contains(text);
        wait_until(&format!("the page says {text:?}"), says_it).await;
    }

    fn spawn_coordinator(&self) -> Process {
        self.spawn(&format!("serve store --listen 127.0.0.1:{} {}", self.port, self.options))
    }

    fn spawn(&self, arguments: &str) -> Process {
        // Ignoring `SIGXFSZ` turns a write beyond the file size limit into an error.
        let script = format!("trap '' XFSZ; umask 022; exec \"$0\" {arguments} 2>&1");
        let mut command = Command::new("sh");
        command.args(["-c", &script, env!("CARGO_BIN_EXE_photos")]).current_dir(&self.folder);
        Process::spawn(command.envs(self.variables.clone()))
    }
}

/// Returns a small JPEG in one shade of gray.
pub(crate) fn gray(shade: u8) -> Vec<u8> {
    let mut jpeg = Vec::new();
    Encoder::new(&mut jpeg, 95).encode(&[shade; 16 * 16], 16, 16, ColorType::Luma).unwrap();
    jpeg
}

/// Returns the width, the height, and the first pixel's red value.
pub(crate) fn inspect(jpeg: &[u8]) -> (u16, u16, u8) {
    let mut decoder = zune_jpeg::JpegDecoder::new(std::io::Cursor::new(jpeg));
    let pixels = decoder.decode().unwrap();
    let info = decoder.info().unwrap();
    (info.width, info.height, pixels[0])
}
