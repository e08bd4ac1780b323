//! Code that breaks when a socket splits or delays a message, and its tests.

use std::time::Duration;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

async fn write_once(mut socket: TcpStream, message: &[u8]) {
    _ = socket.write(message).await.unwrap();
}

/// Has a bug: a tick cancels `read_u32`, which then loses the bytes that it has read.
async fn read_between_ticks(mut socket: TcpStream) -> u32 {
    loop {
        tokio::select! {
            number = socket.read_u32() => return number.unwrap(),
            () = tokio::time::sleep(Duration::from_millis(20)) => {}
        }
    }
}

async fn pair() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (client, listener.accept().await.unwrap().0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn short_write() {
        let (client, mut server) = pair().await;
        write_once(client, b"hello").await;
        server.read_exact(&mut [0; 5]).await.unwrap();
    }

    #[tokio::test]
    async fn slow_read() {
        let (mut client, server) = pair().await;
        client.write_u32(7).await.unwrap();
        drop(client);
        assert_eq!(read_between_ticks(server).await, 7);
    }

    #[tokio::test]
    async fn own_read() {
        let (mut client, mut server) = pair().await;
        tokio::spawn(async move { client.write_all(b"hello").await.unwrap() });
        assert_eq!(server.read(&mut [0; 5]).await.unwrap(), 5);
    }
}
