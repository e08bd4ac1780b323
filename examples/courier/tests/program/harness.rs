//! Runs courier as a child process, between a database and webhooks that the test controls.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering::SeqCst};
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use std::{env, future, thread};

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use reqwest::{Client, Method, RequestBuilder};
use sqlx::any::install_default_drivers;
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Executor as _};
use tempfile::TempDir;
use test_support::{Process, wait_until};
use tokio::net::TcpListener;

/// Every secret in these tests contains `hunter2`, so that a test can search the output for leaks.
pub(crate) const TOKEN: &str = "hunter2hunter2hunter2";
pub(crate) const ALL_ARRIVED: &str = "All messages have arrived";
/// In place of a status: the connection failed, or a hook never responds.
pub(crate) const NO_RESPONSE: u16 = 0;

/// Each test has a runtime of its own, so connections must not be reused.
static CLIENT: LazyLock<Client> = LazyLock::new(|| {
    let builder = Client::builder().no_proxy().pool_max_idle_per_host(0);
    builder.timeout(Duration::from_mins(2)).build().unwrap()
});

/// An empty place for queues.
pub(crate) struct Store {
    folder: TempDir,
    postgres_url: Option<String>,
}

/// Runs a test on SQLite, and at the same time in a new schema of the server at `POSTGRES_URL`.
pub(crate) async fn on_each_store(test: impl AsyncFn(&Store)) {
    let on_postgres = async {
        let Ok(url) = env::var("POSTGRES_URL") else {
            test_support::report_skip("courier on PostgreSQL: POSTGRES_URL is not set");
            return;
        };
        let schema = format!("test_{:x}", fastrand::u64(..));
        execute(&url, format!("CREATE SCHEMA {schema}")).await;
        let postgres_url = Some(format!("{url}?options[search_path]={schema}"));
        test(&Store { folder: tempfile::tempdir().unwrap(), postgres_url }).await;
        execute(&url, format!("DROP SCHEMA {schema} CASCADE")).await;
    };
    let sqlite = Store::sqlite();
    tokio::join!(Box::pin(test(&sqlite)), Box::pin(on_postgres));
}

impl Store {
    pub(crate) fn sqlite() -> Self {
        Self { folder: tempfile::tempdir().unwrap(), postgres_url: None }
    }

    /// Returns the folder that the program creates for its SQLite files.
    pub(crate) fn queues(&self) -> PathBuf {
        self.folder.path().join("queues")
    }

    /// Runs SQL in the database of a receiver, where `{table}` is the table of its queue.
    pub(crate) async fn execute(&self, receiver: &str, statement: &str) {
        let statement = statement.replace("{table}", &format!("courier_{receiver}_jobs"));
        if let Some(url) = &self.postgres_url {
            execute(url, statement).await;
        } else {
            let url = format!("sqlite:{}/{receiver}.db", self.queues().display());
            execute(&url, format!("PRAGMA busy_timeout = 120000; {statement}")).await;
        }
    }

    /// Returns a command that runs the program with this store and these receivers.
    pub(crate) fn command(&self, receivers: &str) -> Command {
        let queues = self.postgres_url.clone().unwrap_or(self.queues().display().to_string());
        let config =
            format!("listen = '127.0.0.1:0'\ntoken = '{TOKEN}'\nqueues = '{queues}'\n{receivers}");
        let file = self.folder.path().join(format!("{}.toml", fastrand::u64(..)));
        fs::write(&file, config).unwrap();

        // With `SIGXFSZ` ignored, a write beyond the file size limit fails as on a full disk.
        let script = r#"trap '' XFSZ; umask 022; exec "$0" "$1""#;
        let mut command = Command::new("sh");
        command
            .args(["-c", script, env!("CARGO_BIN_EXE_courier")])
            .arg(file)
            .stderr(self.log_file());
        command
    }

    fn log_file(&self) -> File {
        File::options().create(true).append(true).open(self.folder.path().join("log")).unwrap()
    }

    /// Returns what the programs on this store have logged.
    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("courier's log:\n{}", self.log());
        }
    }
}

async fn execute(url: &str, statement: String) {
    install_default_drivers();
    let mut connection = AnyConnection::connect(url).await.unwrap();
    connection.execute(sqlx::raw_sql(AssertSqlSafe(statement))).await.unwrap();
    connection.close().await.unwrap();
}

/// A running courier.
pub(crate) struct Program {
    pub(crate) process: Process,
    pub(crate) api: Api,
    command: Command,
}

/// A client that follows the program to its new port when it is restarted.
#[derive(Clone)]
pub(crate) struct Api {
    port: Arc<Mutex<String>>,
}

impl Program {
    pub(crate) fn start(store: &Store, receivers: &str) -> Self {
        let mut command = store.command(receivers);
        command.stderr(store.log_file());

        let (process, port) = Process::spawn_server(&mut command);
        Self { process, api: Api { port: Arc::new(Mutex::new(port)) }, command }
    }

    pub(crate) async fn kill_and_restart(&mut self) {
        self.process.kill().await;
        self.start_again();
    }

    /// Sends SIGTERM, and checks that the program exits cleanly.
    pub(crate) fn stop(&mut self) {
        self.process.signal("TERM");
        assert!(self.process.exit_status().success());
    }

    pub(crate) fn start_again(&mut self) {
        let (process, port) = Process::spawn_server(&mut self.command);
        self.process = process;
        *self.api.port.lock() = port;
    }

    /// Makes every write to a file fail, or work again.
    pub(crate) fn set_disk_full(&self, is_full: bool) {
        let limit = if is_full { "--fsize=0:" } else { "--fsize=unlimited:" };
        let pid = format!("--pid={}", self.process.id());
        assert!(Command::new("prlimit").args([limit, &pid]).status().unwrap().success());
    }
}

impl Api {
    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}/{path}", self.port.lock())
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        CLIENT.request(method, self.url(path)).basic_auth("", Some(TOKEN))
    }

    /// Submits a message, and returns the HTTP status or [`NO_RESPONSE`].
    pub(crate) async fn try_send(&self, to: &str, body: &str, headers: &[(&str, &str)]) -> u16 {
        let mut request = self.request(Method::POST, &format!("send/{to}"));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = request.body(body.to_owned()).send().await;
        response.map_or(NO_RESPONSE, |response| response.status().as_u16())
    }

    /// Submits a message, and checks that it is accepted.
    pub(crate) async fn send(&self, to: &str, body: &str, headers: &[(&str, &str)]) {
        assert_eq!(self.try_send(to, body, headers).await, 202);
    }

    /// Waits until the page contains `text`, and returns the page.
    pub(crate) async fn wait_for(&self, text: &str) -> String {
        let mut page = String::new();
        wait_until(&format!("the page says {text:?}"), async || {
            page = self.request(Method::GET, "").send().await.unwrap().text().await.unwrap();
            page.contains(text)
        })
        .await;
        page
    }
}

/// A request that has arrived at a [`Hook`].
#[derive(Clone)]
pub(crate) struct Request {
    pub(crate) id: String,
    pub(crate) body: String,
    pub(crate) status: u16,
}

/// A receiver of webhooks, which records every request.
pub(crate) struct Hook {
    url: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Hook {
    /// Starts a hook that responds with the status that `respond` returns for the body.
    ///
    /// The status 429 asks for a pause of an hour.
    pub(crate) async fn new(respond: impl Fn(&str) -> u16 + Send + Sync + 'static) -> Self {
        let requests = Arc::<Mutex<Vec<Request>>>::default();
        let recorded = Arc::clone(&requests);
        let respond = Arc::new(respond);
        let handler = async move |headers: HeaderMap, body: String| {
            let id = headers["webhook-id"].to_str().unwrap().to_owned();
            let status = respond(&body);
            recorded.lock().push(Request { id, body, status });
            if status == NO_RESPONSE {
                future::pending::<()>().await;
            }
            let retry_after = if status == 429 { "3600" } else { "0" };
            (StatusCode::from_u16(status).unwrap(), [("retry-after", retry_after)])
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/hook?secret=hunter2", listener.local_addr().unwrap());
        tokio::spawn(async { axum::serve(listener, Router::new().fallback(handler)).await });
        Self { url, requests }
    }

    /// Starts a hook that responds with `status` until the test stores another one.
    pub(crate) async fn with_switch(status: u16) -> (Self, Arc<AtomicU16>) {
        let status = Arc::new(AtomicU16::new(status));
        let switch = Arc::clone(&status);
        (Self::new(move |_| status.load(SeqCst)).await, switch)
    }

    /// Returns the configuration of a receiver with this hook's URL.
    pub(crate) fn receiver(&self, name: &str, settings: &str) -> String {
        format!("[[receiver]]\nname = '{name}'\nurl = '{}'\n{settings}\n", self.url)
    }

    pub(crate) fn requests(&self) -> Vec<Request> {
        self.requests.lock().clone()
    }

    pub(crate) async fn wait_for_requests(&self, count: usize) {
        let description = format!("{count} requests have arrived");
        wait_until(&description, async || self.requests.lock().len() >= count).await;
    }

    /// Waits until `count` different bodies were accepted, and returns them in order of arrival.
    pub(crate) async fn wait_for_bodies(&self, count: usize) -> Vec<String> {
        let description = format!("{count} messages have arrived");
        wait_until(&description, async || self.bodies().len() >= count).await;
        self.bodies()
    }

    /// Delivery is at least once, so duplicates are left out, but they must have the same ID.
    fn bodies(&self) -> Vec<String> {
        let mut id_by_body = BTreeMap::new();
        let mut bodies = Vec::new();
        for request in self.requests().into_iter().filter(|request| request.status == 200) {
            match id_by_body.insert(request.body.clone(), request.id.clone()) {
                Some(earlier) => assert_eq!(earlier, request.id, "a duplicate has another ID"),
                None => bodies.push(request.body),
            }
        }
        bodies
    }
}
