//! Starts one node, runs its tasks, and shuts it down.

use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};

use anyhow::{Context as _, bail};
use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::middleware::from_fn_with_state;
use metrics::{Metrics, SECONDS};
use raft_cluster::service::{self, Call, Service, Tls};
use shutdown::{Shutdown, signal};
use tokio::net::TcpListener;
use tokio::select;
use tokio::sync::{Semaphore, mpsc};
use tokio::task::spawn_blocking;
use tokio_rustls::TlsAcceptor;
use tonic::service::Routes;
use tracing_subscriber::filter::LevelFilter;

use crate::admission::{self, Admission};
use crate::api::Api;
use crate::auth::User;
use crate::node::{Node, Replica};
use crate::options::Options;
use crate::proto::etcd::auth_server::AuthServer;
use crate::proto::etcd::cluster_server::ClusterServer;
use crate::proto::etcd::kv_server::KvServer;
use crate::proto::etcd::lease_server::LeaseServer;
use crate::proto::etcd::maintenance_server::MaintenanceServer;
use crate::proto::etcd::watch_server::WatchServer;
use crate::{backup, gateway, lease, server, watch};

/// How long requests in progress may take to finish at shutdown.
const GRACE_PERIOD: Duration = Duration::from_secs(6);
/// A node counts as cut off when it has had no leader for this many election timeouts.
const ELECTIONS_UNTIL_CUT_OFF: u32 = 4;
/// The number of heartbeats that a leader sends within one election timeout.
const HEARTBEATS_PER_ELECTION: u32 = 4;
// Admission does not read the bodies of gRPC streams, so their messages are limited separately.
const MAX_WATCH_MESSAGE_BYTES: usize = 64 << 10;
const MAX_LEASE_MESSAGE_BYTES: usize = 1 << 10;

/// Runs until a signal arrives. It is an error if the node stops by itself.
pub(crate) async fn run(options: Options) -> anyhow::Result<()> {
    let level = if options.quiet { LevelFilter::ERROR } else { LevelFilter::INFO };
    tracing_subscriber::fmt().with_max_level(level).with_writer(io::stderr).with_ansi(false).init();
    // Everything that a typo can break comes before the first write to the folder.
    let user = options.user_file.as_deref().map(User::read).transpose()?;
    let tls = client_tls(&options)?;
    let listener = TcpListener::bind(options.client).await;
    let listener = listener.with_context(|| format!("cannot listen on {}", options.client))?;
    let scheme = if tls.is_some() { "https" } else { "http" };
    let address = options.advertise_client.clone().unwrap_or(listener.local_addr()?.to_string());
    let client_url = format!("{scheme}://{address}");

    let (calls, lease_calls) = mpsc::channel(lease::BATCH);
    let node = Arc::new(start_node(&options, client_url, user, calls)?);
    println!("Node {} serves clients at {}", options.id, node.client_url);

    let serve_clients = async {
        select! {
            () = server::serve(listener, tls, router(&node), &node) => {}
            () = signal() => {}
            () = stdin_closed(), if options.child => {}
        }
        node.shutdown.finish(GRACE_PERIOD).await;
    };
    select! {
        () = serve_clients => {}
        () = lease::run_clock(&node, lease_calls) => {}
        () = count_leader_changes(&node) => {}
        reason = node.raft.stopped() => bail!("node {} has stopped: {reason}", options.id),
    }
    // A leader hands over to another node, so that clients do not wait for an election.
    node.raft.shutdown().await;
    Ok(())
}

/// Starts Raft with an empty store. Calls to the leader, which are about leases, go to `calls`.
fn start_node(
    options: &Options,
    client_url: String,
    user: Option<User>,
    calls: mpsc::Sender<Call>,
) -> anyhow::Result<Node> {
    let metrics = Metrics::default();
    let mut raft = raft_options(options, &metrics)?;
    raft.info.clone_from(&client_url);
    raft.calls = Some(calls);
    let replica = Replica::new();
    Ok(Node {
        stores: replica.subscribe(),
        cut_off_after: raft.raft.election * ELECTIONS_UNTIL_CUT_OFF,
        raft: Service::start(raft, replica)?,
        client_url,
        user,
        quota_bytes: (options.quota as usize) << 20,
        watches: Semaphore::new(watch::MAX_WATCHES),
        backups: Arc::new(Semaphore::new(backup::MAX_BACKUPS)),
        metrics,
        shutdown: Shutdown::new(),
    })
}

/// Returns `None` if clients are served without TLS.
fn client_tls(options: &Options) -> anyhow::Result<Option<TlsAcceptor>> {
    let Some(cert) = &options.client_tls_cert else { return Ok(None) };
    let Some(key) = &options.client_tls_key else { return Ok(None) };
    server::tls(cert, key, options.client_tls_ca.as_deref()).map(Some)
}

fn raft_options(options: &Options, metrics: &Metrics) -> anyhow::Result<service::Options> {
    let mut raft = service::Options::new(options.id, &options.data, options.listen);
    raft.founders = options.founders();
    raft.initial_snapshot = options.restore.as_deref().map(backup::read).transpose()?;
    raft.raft.election = Duration::from_millis(options.election);
    raft.raft.heartbeat = raft.raft.election / HEARTBEATS_PER_ELECTION;
    raft.raft.snapshot_after = (options.snapshot_after as usize) << 10;
    if let (Some(cert), Some(key), Some(ca)) =
        (&options.tls_cert, &options.tls_key, &options.tls_ca)
    {
        raft.tls = Some(Tls::from_pem(&read(cert)?, &read(key)?, &read(ca)?)?);
    }
    let disk = metrics.histogram("raft_disk_seconds", &[], &SECONDS);
    raft.on_disk_write = Some(Box::new(move |took| disk.observe(took.as_secs_f64())));
    Ok(raft)
}

fn router(node: &Arc<Node>) -> Router {
    let api = Api { node: Arc::clone(node) };
    let grpc = Routes::new(KvServer::new(api.clone()))
        .add_service(
            WatchServer::new(api.clone()).max_decoding_message_size(MAX_WATCH_MESSAGE_BYTES),
        )
        .add_service(
            LeaseServer::new(api.clone()).max_decoding_message_size(MAX_LEASE_MESSAGE_BYTES),
        )
        .add_service(ClusterServer::new(api.clone()))
        .add_service(MaintenanceServer::new(api.clone()))
        .add_service(AuthServer::new(api.clone()));
    let admission = Arc::new(Admission::new(Arc::clone(node)));
    grpc.into_axum_router()
        .merge(gateway::calls(api.clone()))
        .layer(DefaultBodyLimit::disable())
        .layer(from_fn_with_state(admission, admission::admit))
        .merge(gateway::monitoring(api))
}

async fn count_leader_changes(node: &Node) {
    let changes = node.metrics.counter("raft_leader_changes_total", &[]);
    let mut leadership = node.raft.leadership();
    let mut last = None;
    while let Ok(now) = leadership.wait_for(|now| now.leader.is_some() && now.leader != last).await
    {
        // The first leader that this node sees is not a change.
        if last.is_some() {
            changes.add(1);
        }
        last = now.leader;
    }
    // Raft has stopped, and `run` reports why.
    pending::<()>().await;
}

async fn stdin_closed() {
    let _ = spawn_blocking(|| io::copy(&mut io::stdin(), &mut io::sink())).await;
}

fn read(file: &Path) -> anyhow::Result<Vec<u8>> {
    fs::read(file).with_context(|| format!("cannot read {}", file.display()))
}
