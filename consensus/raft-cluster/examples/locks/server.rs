//! One node of the lock service. Clients send one request per line:
//!
//! | request | reply |
//! |---|---|
//! | `lock NAME OWNER MILLISECONDS` | `granted TOKEN` or `held OWNER TOKEN` |
//! | `unlock NAME TOKEN` | `ok` |
//! | `holder NAME` | `held OWNER TOKEN` or `free` |
//! | `leader` | the leader's ID, or 0 |
//!
//! Any request can also get `failed REASON` if it had no effect, or `unknown` if it may have had one.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use raft_cluster::service::{Error, Options, Service};
use raft_cluster::{NodeId, Term};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::select;
use tokio::time::{Instant, interval};

use super::table::{Command, Table};

const MAX_LINE_BYTES: u64 = 1024;

pub(crate) fn client_address(base_port: u16, id: NodeId) -> SocketAddr {
    ([127, 0, 0, 1], base_port + id as u16).into()
}

pub(crate) fn peer_address(base_port: u16, id: NodeId) -> SocketAddr {
    client_address(base_port + 3, id)
}

/// Runs node `id` of three, until it fails.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(id: NodeId, base_port: u16, folder: &Path) -> io::Result<()> {
    let listener = TcpListener::bind(client_address(base_port, id)).await?;
    let mut options = Options::new(id, folder.join(id.to_string()), peer_address(base_port, id));
    options.founders = (1..=3).map(|id| (id, peer_address(base_port, id).to_string())).collect();
    // Far below the default, so that a short run also takes snapshots.
    options.raft.snapshot_after = 16 << 10;
    let service = Arc::new(Service::start(options, Table::default()).map_err(io::Error::other)?);

    tokio::spawn(expire_locks(Arc::clone(&service)));
    loop {
        let (socket, _) = select! {
            accepted = listener.accept() => accepted?,
            reason = service.stopped() => return Err(io::Error::other(reason)),
        };
        tokio::spawn(serve_client(Arc::clone(&service), socket));
    }
}

async fn serve_client(service: Arc<Service<Table>>, socket: TcpStream) -> io::Result<()> {
    let mut socket = BufReader::new(socket);
    loop {
        let mut line = String::new();
        (&mut socket).take(MAX_LINE_BYTES).read_line(&mut line).await?;
        if !line.ends_with('\n') {
            return Ok(());
        }
        let reply = match execute(&service, &line).await {
            Ok(reply) => reply,
            Err(Error::Unknown) => "unknown".to_owned(),
            Err(error) => format!("failed {error}"),
        };
        socket.write_all(format!("{reply}\n").as_bytes()).await?;
    }
}

async fn execute(service: &Service<Table>, line: &str) -> Result<String, Error> {
    let words: Vec<_> = line.split_whitespace().collect();
    let command = match words[..] {
        ["lock", name, owner, ttl] => {
            let lock = |ttl_ms| Command::Lock { name: name.into(), owner: owner.into(), ttl_ms };
            ttl.parse().ok().map(lock)
        }
        ["unlock", name, token] => {
            token.parse().ok().map(|token| Command::Unlock { name: name.into(), token })
        }
        ["holder", name] => {
            let name = name.to_owned();
            let lock = service.read(move |table| table.locks.get(&name).cloned()).await?;
            return Ok(
                lock.map_or("free".into(), |lock| format!("held {} {}", lock.owner, lock.token))
            );
        }
        ["leader"] => return Ok(service.leadership().borrow().leader.unwrap_or(0).to_string()),
        _ => None,
    };
    match command {
        Some(command) => service.propose(&command.to_bytes()).await,
        None => Ok("invalid request".to_owned()),
    }
}

/// Runs the timers whenever this node is the leader.
async fn expire_locks(service: Arc<Service<Table>>) {
    let mut leadership = service.leadership();
    loop {
        let current = *leadership.borrow_and_update();
        select! {
            () = run_timers(&service, current.term), if current.leader == Some(service.id()) => {}
            _ = leadership.changed() => {}
        }
    }
}

/// A lock's timer starts when this leader first sees its latest renewal. That is always after the
/// client sent the request, so a lock may expire late, but never early.
async fn run_timers(service: &Service<Table>, term: Term) {
    let mut first_seen = BTreeMap::new();
    let mut ticks = interval(Duration::from_millis(50));
    loop {
        ticks.tick().await;
        let Ok(locks) = service.read_stale(|table| table.locks.clone()).await else { continue };
        let previous = std::mem::take(&mut first_seen);
        for (name, lock) in locks {
            let since = previous.get(&lock.renewed_at).copied().unwrap_or_else(Instant::now);
            first_seen.insert(lock.renewed_at, since);
            if since.elapsed() >= Duration::from_millis(lock.ttl_ms.into()) {
                let expire = Command::Expire { name, renewed_at: lock.renewed_at };
                // If this fails, the next tick or the next leader tries again.
                let _ = service.propose_as_leader(term, &expire.to_bytes()).await;
            }
        }
    }
}
