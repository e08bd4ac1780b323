//! Sends 40 emails through a queue and four workers. The local server rejects every tenth recipient
//! twice with a temporary error, as greylisting spam filters do. One address does not exist, and is
//! not retried.
//!
//! A worker makes only one attempt. Each email has a task of its own that waits out the backoff and
//! queues it again, so a worker never sleeps and never blocks on its own full queue.
//!
//! `cargo run -p retry --example mail`

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use lettre::transport::smtp::{self, response::Response};
use lettre::{AsyncSmtpTransport, AsyncTransport, Message, Tokio1Executor};
use retry::{Next, Policy, Retry};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex as AsyncMutex, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::timeout;

type Mailer = AsyncSmtpTransport<Tokio1Executor>;
type Outcome = Result<Response, Box<dyn Error + Send + Sync>>;

const EMAILS: usize = 40;
const WORKERS: usize = 4;
/// Limits the emails that are queued, being sent or backing off, however long the mailing list is.
/// It is far above `WORKERS`, or a few greylisted recipients would hold up all the others.
const MAX_UNFINISHED: usize = 1_000;
/// The mailer's own timeout covers only connecting, so a server that vanishes would block a worker.
const SEND_TIMEOUT: Duration = Duration::from_mins(1);

/// Asks a worker to send an email once.
struct Attempt {
    email: Message,
    reply: oneshot::Sender<Outcome>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let port = start_server().await?;
    let mailer = Mailer::builder_dangerous("127.0.0.1").port(port).build();
    // A server may defer every email, which would exhaust a smaller budget and lose most of them.
    // The load is already limited by `WORKERS`.
    let retry = Retry::new(Policy { budget_percent: 100, ..Policy::default() });

    let (queue, attempts) = mpsc::channel(WORKERS);
    let attempts = Arc::new(AsyncMutex::new(attempts));
    let mut workers = JoinSet::new();
    for number in 1..=WORKERS {
        workers.spawn(work(number, mailer.clone(), Arc::clone(&attempts)));
    }

    let readers = (1..EMAILS).map(|number| format!("reader{number}@localhost"));
    let mut deliveries = JoinSet::new();
    let mut outcomes = Vec::new();
    for recipient in readers.chain(["unknown@localhost".to_owned()]) {
        if deliveries.len() == MAX_UNFINISHED {
            outcomes.push(deliveries.join_next().await.expect("the set is full")?);
        }
        deliveries.spawn(deliver(queue.clone(), retry.clone(), newsletter(&recipient)?));
    }
    // Each delivery has its own sender, so the queue stays open until the last retry is done.
    drop(queue);
    outcomes.extend(deliveries.join_all().await);
    let attempts_made: usize = workers.join_all().await.iter().sum();

    let delivered = outcomes.iter().filter(|outcome| outcome.is_ok()).count();
    println!("{delivered} of {EMAILS} emails delivered, in {attempts_made} attempts");
    assert_eq!(delivered, EMAILS - 1);
    assert_eq!(attempts_made, EMAILS + 2 * (delivered / 10));
    Ok(())
}

/// Queues an email, and queues it again after each temporary error.
async fn deliver(queue: mpsc::Sender<Attempt>, retry: Retry, email: Message) -> Outcome {
    let attempt = || async {
        let (reply, result) = oneshot::channel();
        queue.send(Attempt { email: email.clone(), reply }).await.expect("the workers are running");
        result.await.expect("a worker replies to every attempt")
    };
    retry.run(attempt, classify).await
}

/// Sends emails until the queue is closed and empty, and returns the number of attempts.
async fn work(
    number: usize,
    mailer: Mailer,
    queue: Arc<AsyncMutex<mpsc::Receiver<Attempt>>>,
) -> usize {
    let mut attempts = 0;
    loop {
        // A `while let` would hold the lock during the whole body, and only one worker could send.
        let next = queue.lock().await.recv().await;
        let Some(Attempt { email, reply }) = next else { return attempts };
        attempts += 1;

        let recipient = email.envelope().to()[0].clone();
        let result: Outcome = match timeout(SEND_TIMEOUT, mailer.send(email)).await {
            Ok(result) => result.map_err(Into::into),
            Err(elapsed) => Err(elapsed.into()),
        };
        match &result {
            Ok(_) => println!("worker {number}, {recipient}: delivered"),
            Err(error) => println!("worker {number}, {recipient}: {error}"),
        }
        let _ = reply.send(result);
    }
}

/// Retries every error except a permanent one, which SMTP reports with a 5xx code.
fn classify(result: &Outcome) -> Next {
    match result {
        Err(error) if !error.downcast_ref().is_some_and(smtp::Error::is_permanent) => Next::Retry,
        _ => Next::Return,
    }
}

fn newsletter(recipient: &str) -> Result<Message, Box<dyn Error>> {
    let email = Message::builder()
        // If a response is lost, the email arrives twice. Its ID lets the recipient detect that.
        .message_id(None)
        .from("news@localhost".parse()?)
        .to(recipient.parse()?)
        .subject("Newsletter")
        .body("Hello".to_owned())?;
    Ok(email)
}

/// Starts a minimal SMTP server on loopback, and returns its port.
async fn start_server() -> io::Result<u16> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let port = listener.local_addr()?.port();
    tokio::spawn(async move {
        while let Ok((connection, _)) = listener.accept().await {
            tokio::spawn(serve(connection));
        }
    });
    Ok(port)
}

/// Speaks just enough SMTP to accept or reject an email. A line with a single dot ends its body.
async fn serve(mut connection: TcpStream) -> io::Result<()> {
    let (reader, mut writer) = connection.split();
    let mut lines = BufReader::new(reader).lines();
    writer.write_all(b"220 ready\r\n").await?;

    let mut in_body = false;
    while let Some(line) = lines.next_line().await? {
        let reply = match line.as_str() {
            "." => "250 delivered",
            _ if in_body => continue,
            "DATA" => "354 go ahead",
            "RCPT TO:<unknown@localhost>" => "550 no such address",
            command if command.ends_with("0@localhost>") => greylist(command),
            _ => "250 ok",
        };
        in_body = line == "DATA";
        writer.write_all(format!("{reply}\r\n").as_bytes()).await?;
    }
    Ok(())
}

/// Rejects the first two attempts for a recipient.
fn greylist(recipient: &str) -> &'static str {
    static ATTEMPTS: Mutex<BTreeMap<String, u32>> = Mutex::new(BTreeMap::new());

    let mut attempts = ATTEMPTS.lock().unwrap();
    let count = attempts.entry(recipient.to_owned()).or_default();
    *count += 1;
    if *count <= 2 { "451 try again later" } else { "250 ok" }
}
