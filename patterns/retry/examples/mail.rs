//! Sends 20 emails to a local server that rejects each recipient twice with a temporary error, as
//! greylisting spam filters do. One address does not exist, and is not retried.
//!
//! `cargo run -p retry --example mail`

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::sync::Mutex;
use std::time::Duration;

use lettre::transport::smtp::{self, response::Response};
use lettre::{AsyncSmtpTransport, AsyncTransport, Message, Tokio1Executor};
use retry::{Next, Policy, Retry};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

type Mailer = AsyncSmtpTransport<Tokio1Executor>;

#[derive(Debug, PartialEq)]
enum Outcome {
    Delivered { attempts: u32 },
    Failed { attempts: u32 },
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let port = start_server().await?;
    let mailer = Mailer::builder_dangerous("127.0.0.1").port(port).build();
    let retry = Retry::new(Policy {
        max_retries: 4,
        initial_backoff: Duration::from_millis(50),
        max_backoff: Duration::from_secs(1),
        budget_percent: 80, // It is normal for this server to refuse two attempts out of three.
    });

    let mut deliveries = JoinSet::new();
    for number in 1..20 {
        let email = newsletter(&format!("reader{number}@localhost"))?;
        deliveries.spawn(deliver(mailer.clone(), retry.clone(), email));
    }
    for outcome in deliveries.join_all().await {
        assert_eq!(outcome, Outcome::Delivered { attempts: 3 });
    }

    let outcome = deliver(mailer, retry, newsletter("unknown@localhost")?).await;
    assert_eq!(outcome, Outcome::Failed { attempts: 1 });
    Ok(())
}

/// Sends an email with retries, and prints the outcome.
async fn deliver(mailer: Mailer, retry: Retry, email: Message) -> Outcome {
    let mut attempts = 0;
    let send = || {
        attempts += 1;
        mailer.send(email.clone())
    };
    let result = retry.run(send, classify).await;

    let recipient = &email.envelope().to()[0];
    match result {
        Ok(_) => {
            println!("{recipient}: delivered on attempt {attempts}");
            Outcome::Delivered { attempts }
        }
        Err(error) => {
            println!("{recipient}: {error} on attempt {attempts}");
            Outcome::Failed { attempts }
        }
    }
}

/// Retries every error except a permanent one, which SMTP reports with a 5xx code.
fn classify(result: &Result<Response, smtp::Error>) -> Next {
    match result {
        Err(error) if !error.is_permanent() => Next::Retry,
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
            command if command.starts_with("RCPT") => greylist(command),
            _ => "250 ok",
        };
        in_body = line == "DATA";
        writer.write_all(format!("{reply}\r\n").as_bytes()).await?;
    }
    Ok(())
}

/// Rejects the first two attempts for each recipient.
fn greylist(recipient: &str) -> &'static str {
    static ATTEMPTS: Mutex<BTreeMap<String, u32>> = Mutex::new(BTreeMap::new());

    let mut attempts = ATTEMPTS.lock().unwrap();
    let count = attempts.entry(recipient.to_owned()).or_default();
    *count += 1;
    if *count <= 2 { "451 try again later" } else { "250 ok" }
}
