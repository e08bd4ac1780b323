//! Email, through a minimal SMTP server.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::harness::{Program, Store, TIMEOUT};

/// Refuses the very first recipient for now and `nobody` for good, and wants a login for `boss`.
async fn serve_smtp(
    mut stream: TcpStream,
    is_first: Arc<AtomicBool>,
    inbox: mpsc::Sender<String>,
) -> io::Result<()> {
    let (reader, mut writer) = stream.split();
    let mut lines = BufReader::new(reader).lines();
    writer.write_all(b"220 relay\r\n").await?;
    while let Some(line) = lines.next_line().await? {
        let mut reply = "250 ok\r\n";
        if line.starts_with("RCPT") && line.contains("nobody") {
            reply = "550 no such person\r\n";
        } else if line.starts_with("RCPT") && line.contains("boss") {
            reply = "530 login required\r\n";
        } else if line.starts_with("RCPT") && is_first.swap(false, SeqCst) {
            reply = "451 greylisted\r\n";
        } else if line == "DATA" {
            writer.write_all(b"354 go on\r\n").await?;
            let mut email = String::new();
            while let Some(line) = lines.next_line().await?.filter(|line| line != ".") {
                email += &format!("{line}\n");
            }
            inbox.send(email).await.unwrap();
        }
        writer.write_all(reply.as_bytes()).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_temporary_refusal_is_retried_and_a_permanent_one_is_not() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, mut inbox) = mpsc::channel(10);
    let is_first = Arc::new(AtomicBool::new(true));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve_smtp(stream, Arc::clone(&is_first), sender.clone()));
        }
    });
    let store = Store::sqlite();
    let relay =
        format!("[[receiver]]\nname = 'post'\nurl = 'smtp://{address}'\nretry_delays = [0.1]");
    let program = Program::start(&store, &relay);

    for to in ["anna@example.org", "nobody@example.org", "boss@example.org"] {
        let email = json!({ "from": "Shop <shop@example.org>", "to": to, "subject": "Hi", "text": "Hello" });
        program.api.send("mail", &email.to_string(), &[]).await;
    }
    let email = timeout(TIMEOUT, inbox.recv()).await.unwrap().unwrap();
    assert!(email.contains("Subject: Hi\n") && email.contains("Message-ID: <msg_"), "{email}");
    let page = program.api.wait_for("", "2 messages failed").await;
    assert_eq!(page.matches("no such person").count(), 1, "{page}");
    assert_eq!(page.matches("login required").count(), 2, "{page}");
    program.api.wait_for("", "greylisted").await;
}
