//! A cancelled request leaves its reply on a shared connection, where the next caller reads it.
//!
//! `request_fixed` takes the connection out of the client and puts it back only after a complete
//! exchange, so a cancellation closes it.
//!
//! `assert_found` requires the check to fail with `TRACE`, at the end of this file. A trace lists
//! the chain of awaits, outermost first, and then what went wrong.

use cancel_anywhere::{Checker, Coverage, Failure, cancel_anywhere};
use tokio::io::{self, AsyncBufReadExt, AsyncWriteExt, BufReader, DuplexStream};

type Connection = BufReader<DuplexStream>;

struct Client {
    idle: Option<Connection>,
}

impl Client {
    async fn request(&mut self, line: &str) -> String {
        let connection = self.idle.get_or_insert_with(connect);
        exchange(connection, line).await
    }

    async fn request_fixed(&mut self, line: &str) -> String {
        let mut connection = self.idle.take().unwrap_or_else(connect);
        let reply = exchange(&mut connection, line).await;
        self.idle = Some(connection);
        reply
    }
}

async fn exchange(connection: &mut Connection, line: &str) -> String {
    connection.write_all(line.as_bytes()).await.unwrap();
    let mut reply = String::new();
    connection.read_line(&mut reply).await.unwrap();
    reply
}

/// Connects to a server that echoes what it receives.
fn connect() -> Connection {
    let (client, server) = io::duplex(64);
    let (mut reader, mut writer) = io::split(server);
    tokio::spawn(async move { io::copy(&mut reader, &mut writer).await });
    BufReader::new(client)
}

/// Cancels Alice's request at every await, and checks that Bob then gets his own reply.
fn check(
    request: impl AsyncFn(&mut Client, &str) -> String + Send + Sync + 'static,
) -> Result<Coverage, Failure> {
    Checker::new().run(async move || {
        let mut client = Client { idle: None };
        cancel_anywhere(request(&mut client, "alice\n")).await;
        let reply = request(&mut client, "bob\n").await;
        assert!(reply == "bob\n", "bob got the reply {reply:?}");
    })
}

#[test]
fn the_bug_is_found() {
    crate::assert_found(check(Client::request), TRACE);
}

#[test]
fn the_fix_passes() {
    check(Client::request_fixed).unwrap();
}

const TRACE: &str = r#"
unread_reply.rs:53  cancel_anywhere(request(&mut client, "alice\n")).await;
unread_reply.rs:21  exchange(connection, line).await
unread_reply.rs:35  connection.read_line(&mut reply).await.unwrap();
                    ---- cancelled here ----
unread_reply.rs:55  panicked: bob got the reply "alice\n"
"#;
