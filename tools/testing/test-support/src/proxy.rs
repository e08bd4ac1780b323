//! A TCP proxy that can move to another server, and whose connections can hang.

use std::future::pending;
use std::net::Ipv4Addr;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Forwards connections to a server. Dropping it closes them and refuses new ones.
#[derive(Debug)]
pub struct Proxy {
    port: u16,
    server_port: watch::Sender<u16>,
    /// Each connection subscribes when it opens, so a signal reaches only those that are open.
    hang: watch::Sender<()>,
    /// Dropping the set aborts the task that accepts connections and owns them.
    _acceptor: JoinSet<()>,
}

impl Proxy {
    /// Starts forwarding from a free port to a server on this machine.
    pub async fn start(server_port: u16) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let server_port = watch::Sender::new(server_port);
        let hang = watch::Sender::new(());

        let mut acceptor = JoinSet::new();
        acceptor.spawn(accept(listener, server_port.subscribe(), hang.clone()));
        Self { port, server_port, hang, _acceptor: acceptor }
    }

    /// Returns the port that the proxy listens on.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Sends new connections to another server. Open ones stay, as they do when DNS changes.
    pub fn redirect(&self, server_port: u16) {
        self.server_port.send_replace(server_port);
    }

    /// Stops forwarding on all open connections, without closing them. New connections work.
    pub fn hang_connections(&self) {
        self.hang.send_replace(());
    }
}

async fn accept(listener: TcpListener, server_port: watch::Receiver<u16>, hang: watch::Sender<()>) {
    let mut connections = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        // Finished tasks stay in the set until they are joined.
        while connections.try_join_next().is_some() {}

        let port = *server_port.borrow();
        let Ok(server) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await else {
            continue;
        };
        connections.spawn(forward(client, server, hang.subscribe()));
    }
}

/// Copies bytes in both directions. After a `hang` signal, it only keeps the sockets open.
async fn forward(mut client: TcpStream, mut server: TcpStream, mut hang: watch::Receiver<()>) {
    let _ = client.set_nodelay(true);
    let _ = server.set_nodelay(true);
    tokio::select! {
        biased;
        _ = hang.changed() => pending().await,
        _ = copy_bidirectional(&mut client, &mut server) => {}
    }
}
