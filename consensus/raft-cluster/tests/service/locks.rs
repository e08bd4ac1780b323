//! Checks that the example lock service never gives a lock to two clients at once.
//!
//! Three nodes run as child processes, and are killed and restarted while clients compete for one
//! lock. The clients record the span of time in which they could rely on each grant. They share a
//! clock, so the test can check afterwards that spans with different fencing tokens do not overlap.

#[path = "../../examples/locks/processes.rs"]
mod processes;
#[path = "../../examples/locks/server.rs"]
mod server;
#[path = "../../examples/locks/table.rs"]
mod table;

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};
use std::{env, thread};

use parking_lot::Mutex;
use raft_cluster::NodeId;

use crate::TIMEOUT;
use processes::{Processes, exit_with_parent, free_base_port, pause, request};

const NODES: NodeId = 3;
const CLIENTS: u64 = 3;
/// The lock expires after this time, unless its holder renews it.
const TTL: Duration = Duration::from_millis(400);
/// The test runs at least this many rounds of kills. `CHAOS_SECONDS` makes it run for longer.
const MIN_ROUNDS: u32 = 6;
/// The next round of kills starts once the lock has been granted this many more times.
const GRANTS_PER_ROUND: usize = 8;
/// With fewer usable grants than this, the test would prove too little.
const MIN_USABLE_GRANTS: usize = 10;
/// The environment variable that passes `ID BASE_PORT FOLDER` to a child process.
const NODE_ARGUMENTS: &str = "LOCKS_NODE";

#[test]
fn a_lock_never_has_two_holders_while_nodes_are_killed() {
    let min_seconds = env::var("CHAOS_SECONDS").map_or(0, |seconds| seconds.parse().unwrap());
    let folder = tempfile::tempdir().unwrap();
    let base_port = free_base_port();
    let mut processes = Processes::default();
    let clients = Clients::new(base_port);
    let start = Instant::now();
    let mut rounds = 0;

    thread::scope(|scope| {
        // The scope waits for the clients, so they must also stop if an assertion fails.
        scopeguard::defer! { clients.stop() }
        for client in 0..CLIENTS {
            let clients = &clients;
            scope.spawn(move || clients.compete(client));
        }

        // No node is running yet, so the first round only starts them.
        let mut victims = all_nodes();
        while rounds < MIN_ROUNDS || start.elapsed().as_secs() < min_seconds {
            restart(&mut processes, &victims, base_port, folder.path());
            clients.wait_for_more_grants(GRANTS_PER_ROUND);
            rounds += 1;
            victims = choose_victims(rounds, current_leader(base_port));
        }
    });

    let mut grants = clients.grants.into_inner();
    let total = grants.len();
    grants.retain(Grant::was_usable);
    let usable = grants.len();
    assert_one_holder_at_a_time(grants);
    assert!(usable >= MIN_USABLE_GRANTS, "only {usable} of {total} grants arrived in time");
    println!("{usable} grants in {rounds} rounds of kills");
}

#[test]
#[ignore = "the other test in this file runs it as a child process"]
fn node() {
    let Ok(arguments) = env::var(NODE_ARGUMENTS) else { return };
    exit_with_parent();

    let (id, rest) = arguments.split_once(' ').unwrap();
    let (base_port, folder) = rest.split_once(' ').unwrap();
    server::run(id.parse().unwrap(), base_port.parse().unwrap(), Path::new(folder)).unwrap();
}

/// The state that the client threads share with the test.
struct Clients {
    base_port: u16,
    grants: Mutex<Vec<Grant>>,
    should_stop: AtomicBool,
}

/// The span of time in which a client could rely on holding the lock.
#[derive(Debug)]
struct Grant {
    client: u64,
    /// The fencing token. It stays the same when the lock is renewed, and grows with each holder.
    token: u64,
    from: Instant,
    until: Instant,
}

/// What a client does after it has been granted the lock.
enum NextStep {
    LetExpire,
    Renew,
    Release,
}

impl Clients {
    fn new(base_port: u16) -> Self {
        Self { base_port, grants: Mutex::new(Vec::new()), should_stop: AtomicBool::new(false) }
    }

    /// Runs one client, which acquires the lock again and again until it is told to stop.
    fn compete(&self, client: u64) {
        // The same owner name renews the lock. With a new name, the client has to wait its turn.
        let mut attempt = 0;
        while !self.should_stop.load(SeqCst) {
            let Some(mut grant) = self.try_lock(client, attempt) else { continue };
            match NextStep::random() {
                NextStep::LetExpire => attempt += 1,
                NextStep::Renew => {}
                NextStep::Release => {
                    self.release(&mut grant);
                    attempt += 1;
                }
            }
            self.grants.lock().push(grant);
        }
    }

    /// Asks for the lock under the owner name `CLIENT-ATTEMPT`. Returns `None` if it is taken.
    fn try_lock(&self, client: u64, attempt: u32) -> Option<Grant> {
        let sent_at = Instant::now();
        let reply = self.request(&format!("lock door {client}-{attempt} {}", TTL.as_millis()));
        let received_at = Instant::now();
        // The client spends this time holding the lock, or waiting to ask again.
        pause();

        let token = reply.strip_prefix("granted ")?.parse().unwrap();
        // The service's timer may have started at any time after the request was sent.
        Some(Grant { client, token, from: received_at, until: sent_at + TTL })
    }

    /// Ends a grant and the earlier grants that it has renewed, and then unlocks the lock.
    fn release(&self, grant: &mut Grant) {
        grant.until = grant.until.min(Instant::now());
        for earlier in self.grants.lock().iter_mut().filter(|other| other.token == grant.token) {
            earlier.until = earlier.until.min(grant.until);
        }
        self.request(&format!("unlock door {}", grant.token));
    }

    /// Sends a request to the service, starting with a random node.
    fn request(&self, line: &str) -> String {
        let first_node = fastrand::u64(1..=NODES);
        request(self.base_port, first_node, line)
    }

    fn wait_for_more_grants(&self, count: usize) {
        let target = self.grants.lock().len() + count;
        let start = Instant::now();
        while self.grants.lock().len() < target {
            assert!(start.elapsed() < TIMEOUT, "the lock is no longer granted");
            pause();
        }
    }

    fn stop(&self) {
        self.should_stop.store(true, SeqCst);
    }
}

impl Grant {
    /// Returns `false` if the grant had already expired when its reply arrived.
    fn was_usable(&self) -> bool {
        self.from < self.until
    }
}

impl NextStep {
    /// Usually chooses to release the lock, because waiting for it to expire is slow.
    fn random() -> Self {
        match fastrand::u8(0..8) {
            0 => Self::LetExpire,
            1 | 2 => Self::Renew,
            _ => Self::Release,
        }
    }
}

/// Checks that a token has only one client, whose grants end before those of the next token begin.
fn assert_one_holder_at_a_time(mut grants: Vec<Grant>) {
    grants.sort_by_key(|grant| (grant.token, grant.until));
    let by_token: Vec<&[Grant]> = grants.chunk_by(|one, other| one.token == other.token).collect();

    for same_token in &by_token {
        let client = same_token[0].client;
        let has_one_client = same_token.iter().all(|grant| grant.client == client);
        assert!(has_one_client, "two clients got the same token: {same_token:?}");
    }
    for pair in by_token.array_windows::<2>() {
        let [earlier, later] = pair;
        let last = earlier.last().unwrap();
        assert!(later.iter().all(|grant| grant.from >= last.until), "two holders: {pair:?}");
    }
}

/// Returns the nodes to kill next: in turn the leader, a majority, the leader, and all nodes.
fn choose_victims(finished_rounds: u32, leader: NodeId) -> Vec<NodeId> {
    let follower = leader % NODES + 1;
    match finished_rounds % 4 {
        0 => all_nodes(),
        2 => vec![leader, follower],
        _ => vec![leader],
    }
}

fn all_nodes() -> Vec<NodeId> {
    (1..=NODES).collect()
}

/// Asks the service for its leader. During an election it answers 0, and this returns node 1.
fn current_leader(base_port: u16) -> NodeId {
    let leader: NodeId = request(base_port, 1, "leader").parse().unwrap();
    leader.max(1)
}

/// Kills all of the victims before it starts any of them, so that they are down at the same time.
fn restart(processes: &mut Processes, victims: &[NodeId], base_port: u16, folder: &Path) {
    for &id in victims {
        processes.kill(id);
    }
    for &id in victims {
        processes.start(id, node_command(id, base_port, folder)).unwrap();
    }
}

/// Returns a command that runs [`node`] in a new copy of this test binary.
fn node_command(id: NodeId, base_port: u16, folder: &Path) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--exact", "locks::node", "--ignored", "--nocapture"]).stdout(Stdio::null());
    command.env(NODE_ARGUMENTS, format!("{id} {base_port} {}", folder.display()));
    command
}
