//! Email, through a minimal SMTP server.
//!
//! SMTP reports a temporary failure with a 4xx code and a permanent one with a 5xx code. Courier
//! must retry the former, and also a missing login, which is not the fault of the message.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::harness::{Program, Store, TIMEOUT};

const OK: &str = "250 ok\r\n";

#[tokio::test(flavor = "multi_thread")]
async fn a_temporary_refusal_is_retried_and_a_permanent_one_is_not() {
    let (sender, mut inbox) = mpsc::channel(10);
    let address = start_relay(sender).await;
    let store = Store::sqlite();
    let relay =
        format!("[[receiver]]\nname = 'post'\nurl = 'smtp://{address}'\nretry_delays = [0.1]");
    let program = Program::start(&store, &relay);

    for to in ["anna@example.org", "nobody@example.org", "boss@example.org"] {
        let email = json!({
            "from": "Shop <shop@example.org>",
            "to": to,
            "subject": "Hi",
            "text": "Hello",
        });
        program.api.send("mail", &email.to_string(), &[]).await;
    }
    let email = timeout(TIMEOUT, inbox.recv()).await.unwrap().unwrap();
    assert!(email.contains("Subject: Hi\n") && email.contains("Message-ID: <msg_"), "{email}");

    // The page lists every attempt: one for `nobody`, and two for `boss`.
    let page = program.api.wait_for("", "2 messages failed").await;
    assert_eq!(page.matches("no such person").count(), 1, "{page}");
    assert_eq!(page.matches("login required").count(), 2, "{page}");
    program.api.wait_for("", "greylisted").await;
}

/// Starts an SMTP server that passes the emails that it accepts to `inbox`.
async fn start_relay(inbox: mpsc::Sender<String>) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let is_first = Arc::new(AtomicBool::new(true));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve_smtp(stream, Arc::clone(&is_first), inbox.clone()));
        }
    });
    address
}

async fn serve_smtp(
    mut stream: TcpStream,
    is_first: Arc<AtomicBool>,
    inbox: mpsc::Sender<String>,
) -> io::Result<()> {
    let (reader, mut writer) = stream.split();
    let mut lines = BufReader::new(reader).lines();
    writer.write_all(b"220 relay\r\n").await?;
    while let Some(command) = lines.next_line().await? {
        if command == "DATA" {
            writer.write_all(b"354 go on\r\n").await?;
            let mut email = String::new();
            // A line with only a dot ends the email.
            while let Some(line) = lines.next_line().await?.filter(|line| line != ".") {
                email += &format!("{line}\n");
            }
            inbox.send(email).await.unwrap();
        }
        let is_recipient = command.starts_with("RCPT");
        let reply = if is_recipient { reply_to_recipient(&command, &is_first) } else { OK };
        writer.write_all(reply.as_bytes()).await?;
    }
    Ok(())
}

/// Refuses `nobody` permanently, wants a login for `boss`, and defers the first other recipient.
fn reply_to_recipient(command: &str, is_first: &AtomicBool) -> &'static str {
    if command.contains("nobody") {
        return "550 no such person\r\n";
    }
    if command.contains("boss") {
        return "530 login required\r\n";
    }
    let is_greylisted = is_first.swap(false, SeqCst);
    if is_greylisted { "451 greylisted\r\n" } else { OK }
}
