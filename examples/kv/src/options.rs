//! The command line of one node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::value_parser;
use raft_cluster::NodeId;

#[derive(clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
pub(crate) struct Options {
    /// The ID of this node, from 1
    #[arg(long, value_parser = value_parser!(u64).range(1..))]
    pub(crate) id: NodeId,
    /// The folder for this node's log; created if it is missing
    #[arg(long, value_name = "DIR")]
    pub(crate) data: PathBuf,
    /// The address on which to listen for other nodes
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) listen: SocketAddr,
    /// The address on which to listen for clients
    #[arg(long, value_name = "IP:PORT")]
    pub(crate) client: SocketAddr,
    /// The address at which clients reach this node, if it differs from --client
    ///
    /// It appears in the member list. Without TLS, HTTP requests for any other host name except
    /// localhost are refused, so that web pages cannot reach the store through DNS rebinding.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) advertise_client: Option<String>,

    /// The nodes that found the cluster, including this one: 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT
    ///
    /// The cluster starts once all of them have been running together. Later a majority is enough.
    #[arg(long, value_delimiter = ',', value_parser = parse_peer)]
    #[arg(required_unless_present = "join", conflicts_with = "join")]
    pub(crate) peers: Vec<(NodeId, String)>,
    /// Join a running cluster, with the ID that `etcdctl member add` printed in hexadecimal
    #[arg(long)]
    pub(crate) join: bool,
    /// Found the cluster from a backup that `etcdctl snapshot save` or `kv export` wrote
    ///
    /// All founders need the same file and an empty folder.
    #[arg(long, value_name = "FILE", requires = "peers")]
    pub(crate) restore: Option<PathBuf>,

    /// The certificate with which this node identifies itself to other nodes, for the name node-ID
    #[arg(long, value_name = "PEM", requires_all = ["tls_key", "tls_ca"])]
    pub(crate) tls_cert: Option<PathBuf>,
    /// The private key of --tls-cert
    #[arg(long, value_name = "PEM", requires = "tls_cert")]
    pub(crate) tls_key: Option<PathBuf>,
    /// The authority that signed the certificates of all nodes
    #[arg(long, value_name = "PEM", requires = "tls_cert")]
    pub(crate) tls_ca: Option<PathBuf>,

    /// Serve clients over TLS, with this certificate
    #[arg(long, value_name = "PEM", requires = "client_tls_key")]
    pub(crate) client_tls_cert: Option<PathBuf>,
    /// The private key of --client-tls-cert
    #[arg(long, value_name = "PEM", requires = "client_tls_cert")]
    pub(crate) client_tls_key: Option<PathBuf>,
    /// Accept only clients with a certificate that this authority signed
    #[arg(long, value_name = "PEM", requires = "client_tls_cert")]
    pub(crate) client_tls_ca: Option<PathBuf>,
    /// Require clients to log in. The file has one line, NAME:PASSWORD, and is the same on all nodes
    #[arg(long, value_name = "FILE")]
    pub(crate) user_file: Option<PathBuf>,
    /// Listen on addresses that other machines can reach, without encryption or authentication
    #[arg(long)]
    pub(crate) insecure_remote: bool,

    /// Refuse puts and new leases while the keys and leases take more memory than this
    #[arg(long, value_name = "MIB", default_value_t = 1024, value_parser = value_parser!(u32).range(1..))]
    pub(crate) quota: u32,
    /// Elect a new leader when the current one is silent for this long; the same on all nodes
    #[arg(long, value_name = "MS", default_value_t = 500, value_parser = value_parser!(u64).range(10..=60_000))]
    pub(crate) election: u64,
    /// Take a snapshot and shorten the log when the log has grown by this much
    #[arg(long, value_name = "KIB", default_value_t = 64 << 10, value_parser = value_parser!(u32).range(1..))]
    pub(crate) snapshot_after: u32,
    /// Log only errors, and not elections, snapshots and lost connections
    #[arg(long)]
    pub(crate) quiet: bool,
    /// Exit when stdin is closed, so that the node does not outlive the program that started it
    #[arg(long, hide = true)]
    pub(crate) child: bool,
}

impl Options {
    pub(crate) fn founders(&self) -> BTreeMap<NodeId, String> {
        self.peers.iter().cloned().collect()
    }

    /// Checks the rules that clap cannot express.
    pub(crate) fn check(&self) -> Result<(), String> {
        let founders = self.founders();
        if founders.len() < self.peers.len() {
            return Err("--peers has the same ID twice".to_owned());
        }
        if !self.join && !founders.contains_key(&self.id) {
            return Err(format!("--peers lacks this node: add {}={}", self.id, self.listen));
        }
        if self.insecure_remote {
            return Ok(());
        }
        if !self.listen.ip().is_loopback() && self.tls_cert.is_none() {
            return Err(exposed("--listen", "--tls-cert"));
        }
        let authenticates = self.client_tls_ca.is_some() || self.user_file.is_some();
        let is_protected = self.client_tls_cert.is_some() && authenticates;
        if !self.client.ip().is_loopback() && !is_protected {
            return Err(exposed(
                "--client",
                "--client-tls-cert with --client-tls-ca or --user-file",
            ));
        }
        Ok(())
    }
}

fn exposed(flag: &str, protection: &str) -> String {
    format!("other machines can reach the {flag} address: add {protection}, or --insecure-remote")
}

fn parse_peer(text: &str) -> Result<(NodeId, String), &'static str> {
    const FORMAT: &str = "write each node as ID=HOST:PORT, such as 1=127.0.0.1:2380";
    let (id, address) = text.trim().split_once('=').ok_or(FORMAT)?;
    let (_, port) = address.rsplit_once(':').ok_or(FORMAT)?;
    match (id.parse(), port.parse::<u16>()) {
        (Ok(id @ 1..), Ok(1..)) => Ok((id, address.to_owned())),
        _ => Err(FORMAT),
    }
}
