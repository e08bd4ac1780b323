//! Runs courier as a child process, between a database and webhooks that the test controls.
//!
//! A test starts a [`Hook`] for each receiver, and a [`Program`] on an empty [`Store`]. It then
//! sends messages through the program's [`Api`] or inserts them into the outbox table, and checks
//! what arrives at the hooks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::process::Command;
use std::sync::atomic::{AtomicU16, Ordering::SeqCst};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use std::{env, thread};

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use reqwest::{Client, Method, RequestBuilder};
use sqlx::any::{AnyRow, install_default_drivers};
use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Executor as _, Row as _};
use tempfile::TempDir;
use test_support::{Process, sleep};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Every secret in these tests contains `hunter2`, so that a test can search the output for leaks.
pub(crate) const TOKEN: &str = "hunter2hunter2hunter2";
pub(crate) const TIMEOUT: Duration = Duration::from_mins(2);
/// What [`Api::try_send`] returns in place of a status if the connection failed.
pub(crate) const NO_RESPONSE: u16 = 0;
/// More requests than any test sends, so that a hook never has to drop one.
const HOOK_CAPACITY: usize = 1_000_000;

/// Each test has a runtime of its own, so connections must not be reused.
pub(crate) static CLIENT: LazyLock<Client> = LazyLock::new(|| {
    Client::builder().no_proxy().pool_max_idle_per_host(0).timeout(TIMEOUT).build().unwrap()
});

/// An empty database.
pub(crate) struct Store {
    /// The path of a SQLite file, or the URL of a PostgreSQL database.
    location: String,
    _folder: Option<TempDir>,
}

/// Runs a test on SQLite, and at the same time in a new schema of the server at `POSTGRES_URL`.
pub(crate) async fn on_each_store(test: impl AsyncFn(&Store)) {
    let on_postgres = async {
        let Ok(url) = env::var("POSTGRES_URL") else {
            eprintln!("SKIP courier on PostgreSQL: POSTGRES_URL is not set");
            return;
        };
        let server = Store::postgres(&url);
        let schema = format!("test_{:x}", fastrand::u64(..));
        server.execute(&format!("CREATE SCHEMA {schema}")).await;
        test(&Store::postgres(&format!("{url}?options[search_path]={schema}"))).await;
        server.execute(&format!("DROP SCHEMA {schema} CASCADE")).await;
    };
    let sqlite = Store::sqlite();
    tokio::join!(Box::pin(test(&sqlite)), Box::pin(on_postgres));
}

impl Store {
    pub(crate) fn sqlite() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let location = folder.path().join("courier.db").display().to_string();
        Self { location, _folder: Some(folder) }
    }

    pub(crate) fn postgres(url: &str) -> Self {
        Self { location: url.to_owned(), _folder: None }
    }

    /// Runs SQL on a new connection, and returns the rows.
    pub(crate) async fn execute(&self, statement: &str) -> Vec<AnyRow> {
        install_default_drivers();
        let mut url = self.location.clone();
        let mut statement = statement.to_owned();
        if !url.starts_with("postgres") {
            url = format!("sqlite:{url}?mode=rwc");
            statement = format!("PRAGMA busy_timeout = 120000; {statement}");
        }
        let mut connection = AnyConnection::connect(&url).await.unwrap();
        let rows = connection.fetch_all(sqlx::raw_sql(AssertSqlSafe(statement))).await.unwrap();
        connection.close().await.unwrap();
        rows
    }

    /// Counts the rows of `source`, which is a table with an optional `WHERE` clause.
    pub(crate) async fn count(&self, source: &str) -> i64 {
        let rows = self.execute(&format!("SELECT count(*) FROM {source}")).await;
        // On SQLite, the first row is the result of setting the busy timeout.
        rows.last().unwrap().get(0)
    }

    /// Inserts `count` rows into a table. The expressions in `values` can use `n`, from 1 up.
    pub(crate) async fn fill(&self, table: &str, values: &str, count: usize) {
        let numbers = format!(
            "numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {count})"
        );
        let insert = format!("INSERT INTO {table} SELECT {values} FROM numbers");
        self.execute(&format!("WITH RECURSIVE {numbers} {insert}")).await;
    }

    /// Returns a configuration file with this store and further settings.
    pub(crate) fn config(&self, settings: &str) -> String {
        format!(
            "listen = '127.0.0.1:0'\ntoken = '{TOKEN}'\nstore = '{}'\n{settings}",
            self.location
        )
    }
}

/// A running courier. If the test fails, its log is printed.
pub(crate) struct Program {
    pub(crate) process: Process,
    pub(crate) api: Api,
    command: Command,
    folder: TempDir,
}

/// A client that follows the program to its new port when it is restarted.
#[derive(Clone)]
pub(crate) struct Api {
    port: Arc<Mutex<String>>,
}

impl Program {
    pub(crate) fn start(store: &Store, settings: &str) -> Self {
        Self::start_with(&store.config(settings), &[])
    }

    /// Starts the program with a complete configuration file and extra environment variables.
    pub(crate) fn start_with(config: &str, variables: &[(&str, &str)]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("courier.toml"), config).unwrap();
        let log = File::options().create(true).append(true).open(folder.path().join("log"));
        // With `SIGXFSZ` ignored, a write beyond the file size limit fails as on a full disk.
        let script = r#"trap '' XFSZ; exec "$0" courier.toml"#;
        let mut command = Command::new("sh");
        command.args(["-c", script, env!("CARGO_BIN_EXE_courier")]).current_dir(&folder);
        command.envs(variables.iter().copied()).stderr(log.unwrap());

        let process = Process::spawn(&mut command);
        let mut program = Self { process, api: Api { port: Arc::default() }, command, folder };
        program.read_port();
        program
    }

    pub(crate) async fn kill_and_restart(&mut self) {
        self.process.kill().await;
        self.process = Process::spawn(&mut self.command);
        self.read_port();
    }

    /// Makes every write to a file fail, or work again.
    pub(crate) fn set_disk_full(&self, is_full: bool) {
        let limit = if is_full { "--fsize=0:" } else { "--fsize=unlimited:" };
        let pid = format!("--pid={}", self.process.id());
        let status = Command::new("prlimit").args([limit, &pid]).status().unwrap();
        assert!(status.success());
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(self.folder.path().join("log")).unwrap()
    }

    fn read_port(&mut self) {
        let port = self.process.word_after("127.0.0.1:");
        *self.api.port.lock() = port;
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("courier's log:\n{}", self.log());
        }
    }
}

/// Runs the program with a configuration that it must refuse, and returns its error message.
pub(crate) fn refusal(config: &str) -> String {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("courier.toml"), config).unwrap();
    let log = folder.path().join("log");
    let mut command = Command::new(env!("CARGO_BIN_EXE_courier"));
    command.arg("courier.toml").current_dir(&folder).stderr(File::create(&log).unwrap());
    assert!(!Process::spawn(&mut command).exit_status().success());
    fs::read_to_string(log).unwrap()
}

impl Api {
    pub(crate) fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}/{path}", self.port.lock())
    }

    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        CLIENT.request(method, self.url(path)).basic_auth("", Some(TOKEN))
    }

    /// Submits a message, and returns the HTTP status or [`NO_RESPONSE`].
    pub(crate) async fn try_send(&self, topic: &str, body: &str, headers: &[(&str, &str)]) -> u16 {
        let mut request = self.request(Method::POST, &format!("send/{topic}"));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = request.body(body.to_owned()).send().await;
        response.map_or(NO_RESPONSE, |response| response.status().as_u16())
    }

    /// Submits a message, and checks that it is accepted.
    pub(crate) async fn send(&self, topic: &str, body: &str, headers: &[(&str, &str)]) {
        assert_eq!(self.try_send(topic, body, headers).await, 202);
    }

    /// Sends the request that a button on the page would send. `button` is the request's path.
    pub(crate) async fn press(&self, button: &str) {
        let response = self.request(Method::POST, button).send().await.unwrap();
        assert_eq!(response.status(), 200);
    }

    pub(crate) async fn get(&self, path: &str) -> String {
        self.request(Method::GET, path).send().await.unwrap().text().await.unwrap()
    }

    /// Waits until the response contains `text`, and returns the response.
    pub(crate) async fn wait_for(&self, path: &str, text: &str) -> String {
        let start = Instant::now();
        loop {
            let response = self.get(path).await;
            if response.contains(text) {
                return response;
            }
            assert!(start.elapsed() < TIMEOUT, "{text:?} is not in {response}");
            sleep(Duration::from_millis(100)).await;
        }
    }
}

/// A request that has arrived at a [`Hook`].
pub(crate) struct Request {
    pub(crate) headers: HeaderMap,
    pub(crate) body: String,
    pub(crate) arrived_at: Instant,
}

impl Request {
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers[name].to_str().unwrap()
    }
}

/// A receiver of webhooks. The test gets the requests to which it responded with 200.
pub(crate) struct Hook {
    url: String,
    pub(crate) delivered: mpsc::Receiver<Request>,
}

/// The status that a hook responds with.
pub(crate) struct Switch(Arc<AtomicU16>);

impl Switch {
    pub(crate) fn set(&self, status: u16) {
        self.0.store(status, SeqCst);
    }
}

impl Hook {
    /// Starts a hook that accepts every request.
    pub(crate) async fn working() -> Self {
        Self::new(|_| 200).await
    }

    /// Starts a hook that responds with `status` until the switch is set to another one.
    pub(crate) async fn with_switch(status: u16) -> (Self, Switch) {
        let status = Arc::new(AtomicU16::new(status));
        let switch = Switch(Arc::clone(&status));
        (Self::new(move |_| status.load(SeqCst)).await, switch)
    }

    /// Starts a hook that fails the first attempt of each message.
    pub(crate) async fn failing_once() -> Self {
        let seen = Mutex::new(BTreeSet::new());
        let respond = move |request: &Request| {
            let is_first_attempt = seen.lock().insert(request.body.clone());
            if is_first_attempt { 400 } else { 200 }
        };
        Self::new(respond).await
    }

    /// Starts a hook that responds with the status that `respond` returns.
    pub(crate) async fn new(respond: impl Fn(&Request) -> u16 + Send + Sync + 'static) -> Self {
        Self::slow(Duration::ZERO, respond).await
    }

    /// Like [`new`](Self::new), but delays each response. The test sees the request at once.
    pub(crate) async fn slow(
        delay: Duration,
        respond: impl Fn(&Request) -> u16 + Send + Sync + 'static,
    ) -> Self {
        let (sender, delivered) = mpsc::channel(HOOK_CAPACITY);
        let respond = Arc::new(respond);
        let handler = async move |headers: HeaderMap, body: String| {
            let request = Request { headers, body, arrived_at: Instant::now() };
            let status = respond(&request);
            if status == 200 {
                let _ = sender.try_send(request);
            }
            if !delay.is_zero() {
                sleep(delay).await;
            }
            StatusCode::from_u16(status).unwrap()
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/hook?secret=hunter2", listener.local_addr().unwrap());
        tokio::spawn(async { axum::serve(listener, Router::new().fallback(handler)).await });
        Self { url, delivered }
    }

    /// Returns the configuration of a receiver with this hook's URL.
    pub(crate) fn receiver(&self, name: &str, settings: &str) -> String {
        format!("[[receiver]]\nname = '{name}'\nurl = '{}'\n{settings}\n", self.url)
    }

    /// Waits for the next request that the hook accepts.
    pub(crate) async fn next(&mut self) -> Request {
        timeout(TIMEOUT, self.delivered.recv()).await.expect("no message arrived").unwrap()
    }

    /// Waits for `count` different bodies, and returns them in the order of their first arrival.
    ///
    /// Delivery is at least once, so duplicates are allowed, but they must have the same ID.
    pub(crate) async fn distinct(&mut self, count: usize) -> Vec<String> {
        let mut id_by_body = BTreeMap::new();
        let mut bodies = Vec::new();
        while bodies.len() < count {
            let request = self.next().await;
            let id = request.header("webhook-id").to_owned();
            let earlier_id = id_by_body.insert(request.body.clone(), id.clone());
            match earlier_id {
                Some(earlier_id) => assert_eq!(earlier_id, id, "a duplicate has a different ID"),
                None => bodies.push(request.body),
            }
        }
        bodies
    }
}

/// Groups bodies of the form `[stream, number]` by their stream.
pub(crate) fn streams(bodies: &[String]) -> BTreeMap<usize, Vec<usize>> {
    let mut streams = BTreeMap::<_, Vec<_>>::new();
    for body in bodies {
        let [stream, number]: [usize; 2] = serde_json::from_str(body).unwrap();
        streams.entry(stream).or_default().push(number);
    }
    streams
}
