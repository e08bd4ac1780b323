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
/// Far below the default, so that a short run also takes snapshots.
const SNAPSHOT_AFTER_BYTES: usize = 16 << 10;
/// How often the leader looks for expired locks.
const EXPIRY_INTERVAL: Duration = Duration::from_millis(50);

pub(crate) fn client_address(base_port: u16, id: NodeId) -> SocketAddr {
    ([127, 0, 0, 1], base_port + id as u16).into()
}

/// The three peer ports follow the three client ports.
pub(crate) fn peer_address(base_port: u16, id: NodeId) -> SocketAddr {
    client_address(base_port + 3, id)
}

/// Runs node `id` of three, until it fails.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn run(id: NodeId, base_port: u16, folder: &Path) -> io::Result<()> {
    let listener = TcpListener::bind(client_address(base_port, id)).await?;
    let mut options = Options::new(id, folder.join(id.to_string()), peer_address(base_port, id));
    options.founders = (1..=3).map(|id| (id, peer_address(base_port, id).to_string())).collect();
    options.raft.snapshot_after = SNAPSHOT_AFTER_BYTES;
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

/// Executes one request, and returns the reply.
async fn execute(service: &Service<Table>, line: &str) -> Result<String, Error> {
    let words: Vec<_> = line.split_whitespace().collect();
    match words[..] {
        ["holder", name] => describe_holder(service, name.to_owned()).await,
        ["leader"] => Ok(service.leadership().borrow().leader.unwrap_or(0).to_string()),
        _ => match parse_command(&words) {
            Some(command) => service.propose(&command.to_bytes()).await,
            None => Ok("invalid request".to_owned()),
        },
    }
}

/// Parses a request that changes the table.
fn parse_command(words: &[&str]) -> Option<Command> {
    match *words {
        ["lock", name, owner, ttl_ms] => {
            let ttl_ms = ttl_ms.parse().ok()?;
            Some(Command::Lock { name: name.into(), owner: owner.into(), ttl_ms })
        }
        ["unlock", name, token] => {
            let token = token.parse().ok()?;
            Some(Command::Unlock { name: name.into(), token })
        }
        _ => None,
    }
}

async fn describe_holder(service: &Service<Table>, name: String) -> Result<String, Error> {
    let lock = service.read(move |table| table.locks.get(&name).cloned()).await?;
    match lock {
        Some(lock) => Ok(format!("held {} {}", lock.owner, lock.token)),
        None => Ok("free".to_owned()),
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
    let mut ticks = interval(EXPIRY_INTERVAL);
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
