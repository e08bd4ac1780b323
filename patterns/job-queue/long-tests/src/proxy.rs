//! A TCP proxy whose connections can hang, as they do when a network cable is pulled.

use std::future::pending;
use std::net::Ipv4Addr;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::servers::{Postgres, postgres_url};

/// Forwards connections to a PostgreSQL server. Dropping it closes them and refuses new ones.
#[derive(Debug)]
pub struct Proxy {
    port: u16,
    hang: watch::Sender<()>,
    _acceptor: JoinSet<()>,
}

impl Proxy {
    /// Starts listening on a free port.
    pub async fn start(postgres: &Postgres) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let hang = watch::Sender::new(());

        let mut acceptor = JoinSet::new();
        acceptor.spawn(accept(listener, postgres.port, hang.clone()));
        Self { port, hang, _acceptor: acceptor }
    }

    /// Returns the URL that reaches the server through the proxy.
    pub fn url(&self) -> String {
        postgres_url(self.port)
    }

    /// Stops forwarding on all open connections, without closing them. New connections work.
    pub fn hang_connections(&self) {
        self.hang.send_replace(());
    }
}

async fn accept(listener: TcpListener, server_port: u16, hang: watch::Sender<()>) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        let Ok(server) = TcpStream::connect((Ipv4Addr::LOCALHOST, server_port)).await else {
            continue;
        };
        connections.spawn(forward(client, server, hang.subscribe()));
    }
}

async fn forward(mut client: TcpStream, mut server: TcpStream, mut hang: watch::Receiver<()>) {
    tokio::select! {
        biased;
        _ = hang.changed() => pending().await,
        _ = copy_bidirectional(&mut client, &mut server) => {}
    }
}
