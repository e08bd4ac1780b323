//! The program as its users run it, with receivers that behave badly. On SQLite, and on PostgreSQL if there is one.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use hmac::{Hmac, KeyInit as _, Mac as _};
use job_queue_long_tests::{execute, for_each_backend};
use lapin::options::{BasicPublishOptions, QueueDeclareOptions, QueueDeleteOptions};
use lapin::types::{AMQPValue, FieldTable};
use lapin::{BasicProperties, Connection, ConnectionProperties};
use reqwest::{Client, Method, Response};
use sha2::Sha256;
use tempfile::tempdir;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tokio::sync::mpsc::{Receiver, channel};
use tokio::time::timeout;

/// Far more than anything here takes.
const PATIENCE: Duration = Duration::from_mins(1);
const TOKEN: &str = "hunter2 hunter2 hunter2";

/// Each test has a runtime of its own, so no connection is kept.
static CLIENT: LazyLock<Client> =
    LazyLock::new(|| Client::builder().pool_max_idle_per_host(0).build().unwrap());

struct Program {
    child: Child,
    url: String,
}

impl Program {
    /// `receivers` is the rest of the configuration.
    fn start(folder: &Path, listen: &str, store: &str, receivers: &str) -> Self {
        let config =
            format!("listen = '{listen}'\ntoken = '{TOKEN}'\nstore = '{store}'\n{receivers}");
        fs::write(folder.join("courier.toml"), config).unwrap();
        let run = format!("exec {} courier.toml 2>>errors", env!("CARGO_BIN_EXE_courier"));
        let mut command = Command::new("sh");
        command.args(["-c", &run]).current_dir(folder).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        assert!(line.starts_with("http"), "{}", fs::read_to_string(folder.join("errors")).unwrap());
        Self { child, url: line.trim().to_owned() }
    }

    fn address(&self) -> &str {
        self.url.trim_start_matches("http://").trim_end_matches('/')
    }

    async fn ask(&self, method: Method, path: &str) -> Response {
        let request = CLIENT.request(method, format!("{}{path}", self.url));
        request.bearer_auth(TOKEN).send().await.unwrap()
    }

    async fn page(&self, path: &str) -> String {
        self.ask(Method::GET, path).await.text().await.unwrap()
    }

    /// Until the page has these words.
    async fn sees(&self, path: &str, words: &str) -> String {
        let end = Instant::now() + PATIENCE;
        loop {
            let page = self.page(path).await;
            if page.contains(words) {
                return page;
            }
            assert!(Instant::now() < end, "no {words:?} in {page}");
            let _ = timeout(Duration::from_millis(50), std::future::pending::<()>()).await;
        }
    }

    fn signal(&mut self, signal: &str) -> ExitStatus {
        let kill = format!("kill -{signal} {}", self.child.id());
        assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
        self.child.wait().unwrap()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

async fn send(
    url: &str,
    topic: &str,
    body: &str,
    headers: &[(&str, &str)],
) -> reqwest::Result<StatusCode> {
    let mut request = CLIENT.post(format!("{url}send/{topic}")).basic_auth("", Some(TOKEN));
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    Ok(request.body(body.to_owned()).send().await?.status())
}

struct Got {
    headers: HeaderMap,
    body: String,
}

impl Got {
    fn header(&self, name: &str) -> &str {
        self.headers[name].to_str().unwrap()
    }
}

/// A receiver on loopback. What it answers with 200 can be received here.
async fn hook(
    answer: impl Fn(&Got) -> u16 + Clone + Send + Sync + 'static,
) -> (String, Receiver<Got>) {
    let (tell, told) = channel(10_000);
    let hook = move |headers: HeaderMap, body: String| async move {
        let got = Got { headers, body };
        let status = answer(&got);
        if status == 200 {
            tell.send(got).await.unwrap();
        }
        StatusCode::from_u16(status).unwrap()
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("http://{}/hook?secret=hunter2", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, Router::new().fallback(hook)).await });
    (address, told)
}

async fn next(told: &mut Receiver<Got>) -> Got {
    timeout(PATIENCE, told.recv()).await.expect("it never came").unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_answered_with_202_arrives_whenever_the_program_is_killed() {
    const COUNT: usize = 200;
    for_each_backend("courier_killed", async |url| {
        let folder = tempdir().unwrap();
        let (folder, store) = (folder.path(), url.trim_start_matches("sqlite:"));
        let fails = AtomicUsize::new(0);
        let fails = Arc::new(fails);
        let (hook, mut told) =
            hook(move |_| if fails.fetch_add(1, SeqCst).is_multiple_of(10) { 500 } else { 200 })
                .await;
        let receivers = format!(
            "[[receiver]]\nname = 'shop'\nurl = '{hook}'\npauses = [0.1, 0.1, 0.1, 0.1, 0.1, 0.1]"
        );
        let mut program = Program::start(folder, "127.0.0.1:0", store, &receivers);
        let (url, accepted) = (program.url.clone(), Arc::new(AtomicUsize::new(0)));
        let senders = (0..8).map(|sender| {
            let (url, accepted) = (url.clone(), Arc::clone(&accepted));
            tokio::spawn(async move {
                for number in (sender..COUNT).step_by(8) {
                    let key = number.to_string();
                    while send(&url, "order", &key, &[("idempotency-key", &key)]).await.ok()
                        != Some(StatusCode::ACCEPTED)
                    {
                        tokio::task::yield_now().await;
                    }
                    accepted.fetch_add(1, SeqCst);
                }
            })
        });
        let senders: Vec<_> = senders.collect();
        for count in [40, 90, 140] {
            while accepted.load(SeqCst) < count {
                tokio::task::yield_now().await;
            }
            program.signal("KILL");
            program = Program::start(folder, program.address(), store, &receivers);
        }
        for sender in senders {
            timeout(PATIENCE, sender).await.expect("not all were taken").unwrap();
        }
        let (mut arrived, mut twice) = (BTreeSet::new(), 0);
        while arrived.len() < COUNT {
            let got = next(&mut told).await;
            twice += usize::from(!arrived.insert((got.header("webhook-id").to_owned(), got.body)));
        }
        println!("COUNT courier_killed: {COUNT} messages, {twice} came twice");
        program.sees("", "All messages have arrived").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_receiver_rests_and_holds_up_nobody() {
    for_each_backend("courier_dead_receiver", async |url| {
        let folder = tempdir().unwrap();
        let (folder, store) = (folder.path(), url.trim_start_matches("sqlite:"));
        let up = Arc::new(AtomicBool::new(false));
        let (is_up, tries) = (Arc::clone(&up), Arc::new(AtomicUsize::new(0)));
        let count = Arc::clone(&tries);
        let (dead, mut late) = hook(move |_| {
            count.fetch_add(1, SeqCst);
            if is_up.load(SeqCst) { 200 } else { 503 }
        })
        .await;
        let (good, mut told) = hook(|_| 200).await;
        let receivers = format!(
            "[[receiver]]\nname = 'dead'\nurl = '{dead}'\ntopics = ['order']\nrest = 1\npauses = [0.1, 3600, 3600]
             [[receiver]]\nname = 'good'\nurl = '{good}'\ntopics = ['order', 'courier.*']"
        );
        let program = Program::start(folder, "127.0.0.1:0", store, &receivers);
        let start = Instant::now();
        for number in 0..100 {
            assert_eq!(send(&program.url, "order", &number.to_string(), &[]).await.unwrap(), 202);
        }
        let mut bodies = BTreeSet::new();
        while bodies.len() < 101 {
            bodies.insert(next(&mut told).await.body);
        }
        assert!(bodies.iter().any(|it| it.contains("dead does not answer")), "nobody was told");
        program.sees("", "dead does not answer").await;
        // At first some at once, and then one each time that its rest is over.
        let most = 30 + start.elapsed().as_secs() as usize;
        assert!(tries.load(SeqCst) < most, "it gets no rest: {tries:?}");
        up.store(true, SeqCst);
        let mut bodies = BTreeSet::new();
        while bodies.len() < 100 {
            bodies.insert(next(&mut late).await.body);
        }
        assert!(next(&mut told).await.body.contains("dead is back"));
        program.sees("", "All messages have arrived").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_of_a_line_arrive_in_order_though_some_fail() {
    for_each_backend("courier_lines", async |url| {
        let folder = tempdir().unwrap();
        let (folder, store) = (folder.path(), url.trim_start_matches("sqlite:"));
        // Each message once, or one might fail at each of its tries.
        let refused = Arc::new(std::sync::Mutex::new(std::collections::BTreeSet::new()));
        let (hook, mut told) =
            hook(
                move |got| {
                    if refused.lock().unwrap().insert(got.body.clone()) { 400 } else { 200 }
                },
            )
            .await;
        let receivers = format!(
            "[[receiver]]\nname = 'shop'\nurl = '{hook}'\npauses = [0.05, 0.05, 0.05, 0.05]"
        );
        let program = Program::start(folder, "127.0.0.1:0", store, &receivers);
        for number in 0..30 {
            let line = ["Anna", "Ben"][number % 2];
            let sent =
                send(&program.url, "order", &number.to_string(), &[("courier-line", line)]).await;
            assert_eq!(sent.unwrap(), 202);
        }
        let mut lines = BTreeMap::<_, Vec<usize>>::new();
        for _ in 0..30 {
            let number = next(&mut told).await.body.parse().unwrap();
            lines.entry(number % 2).or_default().push(number);
        }
        assert!(lines.values().all(|it| it.is_sorted()), "{lines:?}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_lines_of_a_rate_limited_receiver_do_not_delay_another_receiver() {
    for_each_backend("courier_many_lines", async |url| {
        let folder = tempdir().unwrap();
        let store = url.trim_start_matches("sqlite:");
        let (slow_url, slow) = hook(|_| 200).await;
        let (fast_url, mut fast) = hook(|_| 200).await;
        let receivers = format!(
            "[[receiver]]\nname = 'slow'\nurl = '{slow_url}'\ntopics = ['slow']\nlimit = 1
             [[receiver]]\nname = 'fast'\nurl = '{fast_url}'\ntopics = ['fast']"
        );
        let program = Program::start(folder.path(), "127.0.0.1:0", store, &receivers);
        let rows: Vec<_> = (0..200).map(|line| format!("('slow', '0', '{line}')")).collect();
        let insert = format!("INSERT INTO outbox (topic, body, line) VALUES {}", rows.join(", "));
        execute(&url, &insert).await;
        assert_eq!(send(&program.url, "fast", "1", &[]).await.unwrap(), 202);

        // If every line could occupy one of the 96 workers, over 100 messages would go first.
        next(&mut fast).await;
        assert!(slow.len() < 100);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn send_now_ends_the_pause_of_an_ordered_message_and_keeps_the_order() {
    for_each_backend("courier_send_now", async |url| {
        let folder = tempdir().unwrap();
        let store = url.trim_start_matches("sqlite:");
        let has_failed = Arc::new(AtomicBool::new(false));
        let (hook, mut told) =
            hook(move |_| if has_failed.swap(true, SeqCst) { 200 } else { 500 }).await;
        let receivers = format!("[[receiver]]\nname = 'shop'\nurl = '{hook}'\npauses = [3600]");
        let program = Program::start(folder.path(), "127.0.0.1:0", store, &receivers);
        let rows = "('order', '1', 'Anna'), ('order', '2', 'Anna')";
        execute(&url, &format!("INSERT INTO outbox (topic, body, line) VALUES {rows}")).await;
        program.sees("", "500 Internal Server Error").await;

        program.ask(Method::POST, "again/2").await;
        program.ask(Method::POST, "again/1").await;
        assert_eq!(next(&mut told).await.body, "1");
        assert_eq!(next(&mut told).await.body, "2");
    })
    .await;
}

/// As Standard Webhooks says, with the key of its own example.
fn sign(id: &str, at: &str, body: &str) -> String {
    let key = BASE64_STANDARD.decode("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
    let mac = Hmac::<Sha256>::new_from_slice(&key).unwrap();
    let mac = mac.chain_update(format!("{id}.{at}.{body}")).finalize();
    format!("v1,{}", BASE64_STANDARD.encode(mac.into_bytes()))
}

#[test]
fn the_judge_signs_as_the_standards_own_example() {
    let signed = sign("msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", r#"{"test": 2432232314}"#);
    assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_try_is_shown_and_what_has_failed_can_be_sent_again() {
    for_each_backend("courier_again", async |url| {
        let folder = tempdir().unwrap();
        let (folder, store) = (folder.path(), url.trim_start_matches("sqlite:"));
        let answer = Arc::new(AtomicUsize::new(500));
        let now = Arc::clone(&answer);
        let (hook, mut told) = hook(move |_| now.load(SeqCst) as u16).await;
        let keys =
            "['whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw', 'whsec_hunter2hunter2hunter2hunter2hunt']";
        let receivers =
            format!("[[receiver]]\nname = 'shop'\nurl = '{hook}'\npauses = [0.1]\nkeys = {keys}");
        let mut program = Program::start(folder, "127.0.0.1:0", store, &receivers);
        for number in ["1", "2", "2"] {
            let sent = send(&program.url, "order", number, &[("idempotency-key", number)]).await;
            assert_eq!(sent.unwrap(), 202);
        }
        let page = program.sees("?failed", "2 messages failed").await;
        assert_eq!(page.matches("500 Internal Server Error").count(), 4, "{page}");
        answer.store(200, SeqCst);
        let number = page.split("action=\"again/").nth(1).unwrap().split('"').next().unwrap();
        program.ask(Method::POST, &format!("again/{number}")).await;
        let got = next(&mut told).await;
        let (id, at) = (got.header("webhook-id"), got.header("webhook-timestamp"));
        let signatures: Vec<_> = got.header("webhook-signature").split(' ').collect();
        assert_eq!((signatures[0], signatures.len()), (&*sign(id, at, &got.body), 2));
        program.sees("", "1 message failed").await;
        program.ask(Method::POST, "failed/1").await;
        assert_ne!(next(&mut told).await.body, got.body);
        let page = program.sees("", "All messages have arrived").await;
        for shown in [
            page,
            program.page("metrics").await,
            fs::read_to_string(folder.join("errors")).unwrap(),
        ] {
            assert!(!shown.contains("hunter2"), "{shown}");
        }
        assert!(program.signal("TERM").success());
        assert!(told.try_recv().is_err(), "one came twice");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_others_put_into_the_outbox_is_sent_too() {
    for_each_backend("courier_outbox", async |url| {
        let folder = tempdir().unwrap();
        let (folder, store) = (folder.path(), url.trim_start_matches("sqlite:"));
        let (hook, mut told) = hook(|_| 200).await;
        let receivers = format!("[[receiver]]\nname = 'shop'\nurl = '{hook}'\ntopics = ['order']");
        let program = Program::start(folder, "127.0.0.1:0", store, &receivers);
        execute(&url, "INSERT INTO outbox (topic, body) VALUES ('order', '7'), ('ordre', '8')")
            .await;
        assert_eq!(next(&mut told).await.body, "7");
        program.sees("", "the configuration has no such receiver").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_get_nothing_and_mistakes_get_an_answer() {
    let folder = tempdir().unwrap();
    let receivers = "[[receiver]]\nname = 'shop'\nurl = 'http://127.0.0.1:1'\ntopics = ['order']";
    let program = Program::start(folder.path(), "127.0.0.1:0", "courier.db", receivers);
    let url = &program.url;
    for path in ["", "events", "metrics", "?failed"] {
        assert_eq!(CLIENT.get(format!("{url}{path}")).send().await.unwrap().status(), 401);
    }
    let stranger = CLIENT.post(format!("{url}send/order")).bearer_auth("guess").body("1");
    assert_eq!(stranger.send().await.unwrap().status(), 401);
    let long = format!("\"{}\"", "x".repeat(300_000));
    for (topic, body, headers, status) in [
        ("order", "1", &[("origin", "https://evil.example")][..], 403),
        ("order", "1", &[("sec-fetch-site", "cross-site")], 403),
        ("order", "{", &[], 400),
        ("order", "1", &[("courier-line", "")], 400),
        ("ordre", "1", &[], 404),
        ("order", &long, &[], 413),
        ("order", "1", &[("sec-fetch-site", "same-origin")], 202),
    ] {
        assert_eq!(send(url, topic, body, headers).await.unwrap(), status, "{topic} {headers:?}");
    }
    assert_eq!(CLIENT.get(format!("{url}health")).send().await.unwrap().status(), 200);
}

/// A relay that answers each recipient with these words.
async fn relay(
    answer: impl Fn(&str) -> &'static str + Clone + Send + 'static,
) -> (String, Receiver<String>) {
    let (tell, told) = channel(100);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = format!("smtp://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let (answer, tell) = (answer.clone(), tell.clone());
            tokio::spawn(async move {
                let (read, mut write) = stream.split();
                let (mut lines, mut mail) = (tokio::io::BufReader::new(read).lines(), None);
                let mut say = "220 relay";
                loop {
                    write.write_all(format!("{say}\r\n").as_bytes()).await.unwrap();
                    let Ok(Some(line)) = lines.next_line().await else { return };
                    say = match line.split([' ', ':']).next() {
                        Some("RCPT") => answer(&line),
                        Some("DATA") => "354 go on",
                        _ => "250 yes",
                    };
                    if say.starts_with("354") {
                        write.write_all(b"354 go on\r\n").await.unwrap();
                        let text = mail.insert(String::new());
                        while let Ok(Some(line)) = lines.next_line().await
                            && line != "."
                        {
                            *text += &(line + "\n");
                        }
                        tell.send(mail.take().unwrap()).await.unwrap();
                        say = "250 taken";
                    }
                }
            });
        }
    });
    (address, told)
}

#[tokio::test(flavor = "multi_thread")]
async fn mail_that_is_refused_for_now_is_tried_again_and_else_it_is_not() {
    let tries = Arc::new(AtomicUsize::new(0));
    let (relay, mut told) = relay(move |to| match tries.fetch_add(1, SeqCst) {
        _ if to.contains("nobody") => "550 no such person",
        0 => "451 greylisted",
        _ => "250 yes",
    })
    .await;
    let folder = tempdir().unwrap();
    let receivers = format!("[[receiver]]\nname = 'post'\nurl = '{relay}'\npauses = [0.1]");
    let program = Program::start(folder.path(), "127.0.0.1:0", "courier.db", &receivers);
    for to in ["anna", "nobody"] {
        let mail = format!(
            r#"{{"from": "Shop <shop@example.org>", "to": "{to}@example.org", "subject": "Welcome", "text": "Hello"}}"#
        );
        assert_eq!(send(&program.url, "mail", &mail, &[]).await.unwrap(), 202);
        if to == "anna" {
            let mail = timeout(PATIENCE, told.recv()).await.unwrap().unwrap();
            assert!(
                mail.contains("Subject: Welcome\n") && mail.contains("Message-ID: <msg_"),
                "{mail}"
            );
        }
    }
    let page = program.sees("", "1 message failed").await;
    assert_eq!(page.matches("no such person").count(), 1, "{page}");
    assert!(page.contains("greylisted"), "{page}");
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_of_rabbitmq_arrive_in_order_and_leave_its_queue() {
    let Ok(url) = std::env::var("AMQP_URL") else {
        return eprintln!("AMQP_URL is not set: RabbitMQ is left out");
    };
    let (hook, mut told) = hook(|_| 200).await;
    let (folder, queue) = (tempdir().unwrap(), format!("courier-{:x}", fastrand::u64(..)));
    let config = format!(
        "rabbit = {{ url = '{url}', queue = '{queue}' }}\n[[receiver]]\nname = 'shop'\nurl = '{hook}'"
    );
    let _program = Program::start(folder.path(), "127.0.0.1:0", "courier.db", &config);
    let link = Connection::connect(&url, ConnectionProperties::default()).await.unwrap();
    let channel = link.create_channel().await.unwrap();
    let declare = async || {
        let (durable, table) = (QueueDeclareOptions::durable(), FieldTable::default());
        channel.queue_declare(queue.as_str().into(), durable, table).await.unwrap()
    };
    declare().await;
    let mut line = FieldTable::default();
    line.insert("courier-line".into(), AMQPValue::LongString("Anna".into()));
    for number in 0..50 {
        let properties = BasicProperties::default().with_headers(line.clone());
        let (options, body) = (BasicPublishOptions::default(), format!("{number}"));
        let sent = channel.basic_publish(
            "".into(),
            queue.as_str().into(),
            options,
            body.as_bytes(),
            properties,
        );
        sent.await.unwrap();
    }
    for number in 0..50 {
        assert_eq!(next(&mut told).await.body, number.to_string());
    }
    assert_eq!(declare().await.message_count(), 0);
    let options = QueueDeleteOptions::default();
    channel.queue_delete(queue.as_str().into(), options).await.unwrap();
}

#[test]
fn a_mistake_in_the_configuration_is_named_with_its_line_and_without_secrets() {
    let folder = tempdir().unwrap();
    for (lines, words) in [
        ("url = 'hunter2'", "line 4: this is no address"),
        ("url = 'ftp://me:hunter2@shop'", "line 4: an address begins with"),
        ("url = 'http://a'\nkeys = ['whsec_hunter2']", "line 5: a key is whsec_"),
        ("url = 'http://a'\nkeys = 'hunter2'", "line 5: invalid type: string .., expected"),
        ("url = 'http://a'\nheaders = { 'a b' = 'hunter2' }", "line 5: no header"),
        ("url = 'http://a'\nlimits = 9", "line 5: unknown field `limits`"),
        ("url = 'http://a'\npauses = [0]", "shop: a pause is 0.01 to"),
        ("url = 'http://a'\n[[receiver]]\nname = 'shop'\nurl = 'http://b'", "two receivers are"),
    ] {
        let text = format!("token = '{TOKEN}'\n[[receiver]]\nname = 'shop'\n{lines}");
        fs::write(folder.path().join("courier.toml"), text).unwrap();
        let mut program = Command::new(env!("CARGO_BIN_EXE_courier"));
        let ended = program.arg("courier.toml").current_dir(&folder).output().unwrap();
        let said = String::from_utf8(ended.stderr).unwrap();
        assert!(!ended.status.success() && said.contains(words), "{lines}: {said}");
        assert!(!said.contains("hunter2"), "{said}");
    }
}
