//! The example lock service as three processes, which are killed while clients compete for a lock.

#[path = "../../../examples/locks/processes.rs"]
mod processes;
#[path = "../../../examples/locks/server.rs"]
mod server;
#[path = "../../../examples/locks/table.rs"]
mod table;

use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::time::{Duration, Instant};
use std::{env, thread};

use parking_lot::Mutex;

use crate::TIMEOUT;
use processes::{Processes, exit_with_parent, free_base_port, pause, request};

const TTL: Duration = Duration::from_millis(400);

/// A client was told that it holds the lock, and could rely on that for this span of time.
#[derive(Debug)]
struct Grant {
    client: u64,
    token: u64,
    from: Instant,
    until: Instant,
}

#[test]
#[ignore = "the other test in this file runs it as a child process"]
fn node() {
    let Ok(arguments) = env::var("LOCKS_NODE") else { return };
    let mut arguments = arguments.splitn(3, ' ');
    let mut next = || arguments.next().unwrap();
    exit_with_parent();
    server::run(next().parse().unwrap(), next().parse().unwrap(), Path::new(next())).unwrap();
}

fn node_command(id: u64, port: u16, folder: &Path) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--exact", "locks::node", "--ignored", "--nocapture"]).stdout(Stdio::null());
    command.env("LOCKS_NODE", format!("{id} {port} {}", folder.display()));
    command
}

/// Acquires the lock repeatedly, and then releases it, renews it, or lets it expire.
fn compete(client: u64, port: u16, grants: &Mutex<Vec<Grant>>, is_over: &AtomicBool) {
    let mut attempt = 0;
    while !is_over.load(SeqCst) {
        let asked = Instant::now();
        let line = format!("lock door {client}-{attempt} {}", TTL.as_millis());
        let reply = request(port, fastrand::u64(1..=3), &line);
        let from = Instant::now();
        pause();
        let Some(token) = reply.strip_prefix("granted ") else { continue };
        let mut grant = Grant { client, token: token.parse().unwrap(), from, until: asked + TTL };
        match fastrand::u8(0..8) {
            0 => attempt += 1,
            1 | 2 => {}
            _ => {
                // Releasing the lock also ends the earlier grants that were renewed.
                grant.until = grant.until.min(Instant::now());
                for earlier in grants.lock().iter_mut().filter(|other| other.token == grant.token) {
                    earlier.until = earlier.until.min(grant.until);
                }
                request(port, fastrand::u64(1..=3), &format!("unlock door {token}"));
                attempt += 1;
            }
        }
        grants.lock().push(grant);
    }
}

#[test]
fn a_lock_never_has_two_holders_while_nodes_are_killed() {
    let seconds = env::var("CHAOS_SECONDS").map_or(0, |seconds| seconds.parse().unwrap());
    let folder = tempfile::tempdir().unwrap();
    let port = free_base_port();
    let mut processes = Processes::default();
    let grants = Mutex::new(Vec::new());
    let is_over = AtomicBool::new(false);
    let start = Instant::now();
    let mut rounds = 0;
    thread::scope(|scope| {
        scopeguard::defer! { is_over.store(true, SeqCst) }
        for client in 0..3 {
            let grants = &grants;
            let is_over = &is_over;
            scope.spawn(move || compete(client, port, grants, is_over));
        }
        let mut victims = vec![1, 2, 3];
        while rounds < 6 || start.elapsed().as_secs() < seconds {
            for &id in &victims {
                processes.kill(id);
            }
            for &id in &victims {
                processes.start(id, node_command(id, port, folder.path())).unwrap();
            }
            let enough = grants.lock().len() + 8;
            let round_start = Instant::now();
            while grants.lock().len() < enough {
                assert!(round_start.elapsed() < TIMEOUT, "the lock is no longer granted");
                pause();
            }
            rounds += 1;
            let leader = request(port, 1, "leader").parse::<u64>().unwrap().max(1);
            victims = match rounds % 4 {
                0 => vec![1, 2, 3],
                2 => vec![leader, leader % 3 + 1],
                _ => vec![leader],
            };
        }
    });

    let mut grants = grants.into_inner();
    let total = grants.len();
    // A grant that arrived after its time was over gave its client nothing.
    grants.retain(|grant| grant.from < grant.until);
    grants.sort_by_key(|grant| (grant.token, grant.until));
    for pair in grants.chunk_by(|a, b| a.token == b.token).collect::<Vec<_>>().windows(2) {
        let last = pair[0].last().unwrap();
        assert!(pair[0].iter().all(|grant| grant.client == last.client), "one token: {pair:?}");
        assert!(pair[1].iter().all(|next| next.from >= last.until), "two holders: {pair:?}");
    }
    assert!(grants.len() >= 10, "only {} of {total} grants arrived in time", grants.len());
    println!("{} grants in {rounds} rounds of kills", grants.len());
}
