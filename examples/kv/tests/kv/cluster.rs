//! Starts and stops the processes of a cluster. Nodes are numbered from 1, like their IDs.
//!
//! Each cluster has a temporary folder and a loopback address of its own, so tests can run in
//! parallel with fixed ports. The founders are the three nodes that a cluster starts with.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use serde_json::json;
use tempfile::TempDir;

use crate::client::{Client, items, number};
use crate::faults::{Network, build_hanging_fsync};

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_kv");
pub(crate) const FOUNDERS: [u16; 3] = [1, 2, 3];

// A node's port is one of these plus its ID.
const CLIENT_PORT_BASE: u16 = 11_000;
const PEER_PORT_BASE: u16 = 12_000;
const PROXY_PORT_BASE: u16 = 13_000;

const WAIT_TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL_MILLIS: u64 = 20;
/// How much of each node's output is printed when a test fails.
const LINES_ON_FAILURE: usize = 20;

/// The processes and the files of a cluster. Dropping it kills all nodes.
pub(crate) struct Cluster {
    pub(crate) folder: TempDir,
    pub(crate) ip: Ipv4Addr,
    /// Added to each node's command line. `{id}` is replaced, and paths are relative to `folder`.
    pub(crate) flags: String,
    /// If this is set, nodes reach each other through proxies, and their disks can hang.
    network: Option<Network>,
    processes: BTreeMap<u16, Child>,
}

impl Cluster {
    /// Prepares a cluster without starting a node.
    pub(crate) fn new(flags: &str) -> Self {
        let folder = TempDir::new().unwrap();
        let flags = flags.to_owned();
        Self { folder, ip: private_loopback(), flags, network: None, processes: BTreeMap::new() }
    }

    /// Starts three nodes, and writes the key `first`.
    pub(crate) fn start(flags: &str) -> Self {
        Self::new(flags).found()
    }

    /// Enables [`Self::network`] and [`Self::hang_disk`]. Call this before starting a node.
    pub(crate) fn with_faults(mut self) -> Self {
        build_hanging_fsync(self.folder.path());
        self.network = Some(Network::default());
        self
    }

    /// Starts the founders, and waits until all of them have the key `first`.
    pub(crate) fn found(mut self) -> Self {
        self.start_nodes(&FOUNDERS);
        self.client(1).put("first", "1");
        until("all nodes have the first key", || {
            FOUNDERS.iter().all(|id| self.client(*id).has("first"))
        });
        self
    }

    pub(crate) fn client(&self, id: u16) -> Client {
        Client::new((self.ip, CLIENT_PORT_BASE + id).into())
    }

    fn listen_address(&self, id: u16) -> SocketAddr {
        (self.ip, PEER_PORT_BASE + id).into()
    }

    /// Where the other nodes reach a node.
    pub(crate) fn peer_address(&self, id: u16) -> SocketAddr {
        if self.network.is_some() {
            (self.ip, PROXY_PORT_BASE + id).into()
        } else {
            self.listen_address(id)
        }
    }

    pub(crate) fn network(&self) -> &Network {
        self.network.as_ref().expect("the cluster was built with faults")
    }

    /// Returns the data folder of a node.
    pub(crate) fn data(&self, id: u16) -> PathBuf {
        self.folder.path().join(id.to_string())
    }

    pub(crate) fn start_nodes(&mut self, ids: &[u16]) {
        for id in ids {
            let child = self.command(*id).spawn().unwrap();
            let previous = self.processes.insert(*id, child);
            assert!(previous.is_none(), "node {id} was running");
        }
    }

    fn command(&self, id: u16) -> Command {
        // With XFSZ ignored, a file that may not grow is an error instead of a fatal signal.
        let mut command = Command::new("sh");
        command.args(["-c", "trap '' XFSZ; exec \"$0\" \"$@\"", PROGRAM, "node", "--child"]);
        command.args(["--id", &id.to_string(), "--data", &id.to_string()]);
        command.args(["--client", &self.client(id).address.to_string()]);
        command.args(["--listen", &self.listen_address(id).to_string()]);
        if FOUNDERS.contains(&id) {
            let peers = FOUNDERS.map(|id| format!("{id}={}", self.peer_address(id)));
            command.args(["--peers", &peers.join(",")]);
        } else {
            command.arg("--join");
        }
        command.args(self.flags.replace("{id}", &id.to_string()).split_whitespace());
        if let Some(network) = &self.network {
            network.proxy(id, self.peer_address(id), self.listen_address(id));
            command.env("LD_PRELOAD", self.folder.path().join("hangs.so"));
            command.env("HANGS", self.data(id).with_extension("hangs"));
        }
        let output = self.data(id).with_extension("out");
        let output = File::options().create(true).append(true).open(output).unwrap();
        command.stdin(Stdio::piped()).stdout(output.try_clone().unwrap()).stderr(output);
        command.current_dir(&self.folder);
        command
    }

    pub(crate) fn kill(&mut self, ids: &[u16]) {
        for id in ids {
            let mut child = self.processes.remove(id).unwrap();
            child.kill().unwrap();
            child.wait().unwrap();
        }
    }

    pub(crate) fn pid(&self, id: u16) -> u32 {
        self.processes[&id].id()
    }

    /// Stops a node with SIGTERM, and asserts that it exits successfully.
    pub(crate) fn terminate(&mut self, id: u16) {
        signal(self.pid(id), "-TERM");
        assert!(self.wait(id).success(), "{}", self.output(id));
    }

    pub(crate) fn has_exited(&mut self, id: u16) -> bool {
        self.processes.get_mut(&id).unwrap().try_wait().unwrap().is_some()
    }

    /// Waits until a node exits by itself.
    pub(crate) fn wait(&mut self, id: u16) -> ExitStatus {
        until("the node exits", || self.has_exited(id));
        self.processes.remove(&id).unwrap().wait().unwrap()
    }

    /// Kills a node, deletes its log, and asserts that it then refuses to start.
    pub(crate) fn lose_log(&mut self, id: u16) {
        self.kill(&[id]);
        fs::remove_dir_all(self.data(id).join("log")).unwrap();
        self.assert_must_be_replaced(id);
    }

    /// Starts a node, and asserts that it exits and says how to replace it.
    pub(crate) fn assert_must_be_replaced(&mut self, id: u16) {
        self.start_nodes(&[id]);
        until("the node exits or serves", || self.has_exited(id) || self.client(id).has("first"));
        assert!(self.has_exited(id), "node {id} serves although it has lost data");
        assert_eq!(self.wait(id).code(), Some(1));
        let output = self.output(id);
        assert!(output.contains("add a node with a new ID"), "{output}");
    }

    /// Makes a node's `fsync` calls block, or lets them continue. See `hangs.c`.
    pub(crate) fn hang_disk(&self, id: u16, hangs: bool) {
        let file = self.data(id).with_extension("hangs");
        if hangs { fs::write(file, "").unwrap() } else { fs::remove_file(file).unwrap() }
    }

    /// Returns what a node has printed.
    pub(crate) fn output(&self, id: u16) -> String {
        fs::read_to_string(self.data(id).with_extension("out")).unwrap()
    }

    /// Waits until a running node says that it is the leader.
    pub(crate) fn leader(&self) -> u16 {
        wait_for("a leader", || {
            self.processes.keys().copied().find(|id| self.client(*id).is_leader())
        })
    }

    /// Adds a member through another node, and starts it.
    pub(crate) fn join(&mut self, id: u16, through: u16) {
        self.add_member(id, through);
        self.start_nodes(&[id]);
    }

    pub(crate) fn add_member(&self, id: u16, through: u16) {
        let request = json!({ "peerURLs": [format!("http://{}", self.peer_address(id))] });
        // If an attempt succeeds but times out, the next one fails. The list tells the truth.
        let result = self.client(through).retry("cluster/member/add", request.clone());
        let list = self.client(through).retry("cluster/member/list", json!({})).unwrap();
        let added =
            items(&list["members"]).iter().find(|member| member["peerURLs"] == request["peerURLs"]);
        assert_eq!(added.map(|member| number(&member["ID"])), Some(id.into()), "{result:?}");
    }

    pub(crate) fn remove_member(&self, id: u16, through: u16) {
        let result = self.client(through).retry("cluster/member/remove", json!({ "ID": id }));
        // An earlier attempt may have succeeded although it timed out.
        if let Err(failure) = result {
            assert_eq!(failure.message, "etcdserver: member not found");
        }
    }

    /// Writes `ca.pem`, and `NAME.pem` and `NAME.key` for each name. They are also valid for the IP.
    pub(crate) fn issue_certificates(&self, names: impl IntoIterator<Item = String>) {
        let write =
            |file: String, text: String| fs::write(self.folder.path().join(file), text).unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "authority");
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        write("ca.pem".to_owned(), authority.pem());
        for name in names {
            let key = KeyPair::generate().unwrap();
            let params = CertificateParams::new([name.clone(), self.ip.to_string()]).unwrap();
            write(format!("{name}.pem"), params.signed_by(&key, &authority).unwrap().pem());
            write(format!("{name}.key"), key.serialize_pem());
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let running: Vec<_> = self.processes.keys().copied().collect();
        self.kill(&running);
        if !thread::panicking() {
            return;
        }
        for id in running {
            let output = self.output(id);
            let lines: Vec<_> = output.lines().collect();
            let start = lines.len().saturating_sub(LINES_ON_FAILURE);
            eprintln!("node {id}:\n{}", lines[start..].join("\n"));
        }
    }
}

/// Returns the two founders other than `id`.
pub(crate) fn others(id: u16) -> [u16; 2] {
    match id {
        1 => [2, 3],
        2 => [3, 1],
        3 => [1, 2],
        _ => panic!("node {id} is not a founder"),
    }
}

/// Returns a loopback address that nothing else uses, so its ports stay free while a node is down.
pub(crate) fn private_loopback() -> Ipv4Addr {
    Ipv4Addr::new(127, fastrand::u8(2..255), fastrand::u8(..), fastrand::u8(1..255))
}

pub(crate) fn signal(pid: u32, signal: &str) {
    let status = Command::new("kill").args([signal, &pid.to_string()]).status().unwrap();
    assert!(status.success());
}

/// Returns the resident memory of a process in MiB.
pub(crate) fn memory(pid: u32) -> f64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().trim_end_matches(" kB").parse::<f64>().unwrap() / 1024.0
}

/// Reports a skipped test if a program is missing.
pub(crate) fn is_installed(program: &str) -> bool {
    let found = Command::new(program).arg("--help").output().is_ok();
    if !found {
        // What a passing test prints with `println!` is discarded.
        writeln!(io::stderr(), "SKIP {program} is not installed").expect("stderr is open");
    }
    found
}

/// Reads a number from an environment variable.
pub(crate) fn setting(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().map(|value| value.parse().expect(variable))
}

pub(crate) fn pause(milliseconds: u64) {
    #[expect(clippy::disallowed_methods, reason = "other processes can only be polled")]
    thread::sleep(Duration::from_millis(milliseconds));
}

/// Polls until `attempt` returns a value. Panics after a timeout, naming `what` was awaited.
pub(crate) fn wait_for<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(value) = attempt() {
            return value;
        }
        assert!(start.elapsed() < WAIT_TIMEOUT, "timed out waiting for: {what}");
        pause(POLL_INTERVAL_MILLIS);
    }
}

/// Polls until the condition holds, like [`wait_for`].
pub(crate) fn until(what: &str, mut condition: impl FnMut() -> bool) {
    wait_for(what, || condition().then_some(()));
}
