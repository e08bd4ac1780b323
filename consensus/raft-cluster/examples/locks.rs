//! A lock service with expiring locks: three processes that replicate a table of locks over TCP.
//!
//! Without arguments, it starts the three, kills the leader while a lock is held, and ends. To run a
//! node yourself, pass `ID BASE_PORT FOLDER`. It then serves clients on port `BASE_PORT + ID`.

#[path = "locks/processes.rs"]
mod processes;
#[path = "locks/server.rs"]
mod server;
#[path = "locks/table.rs"]
mod table;

use std::env;
use std::error::Error;
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use processes::{Processes, exit_with_parent, free_base_port, pause, request};

/// The environment variable that marks a node as started by the demonstration.
const IS_CHILD: &str = "LOCKS_CHILD";
/// How long the demonstration may take until the killed node listens again.
const RESTART_TIMEOUT: Duration = Duration::from_secs(50);

fn main() -> ExitCode {
    let arguments: Vec<_> = env::args().skip(1).collect();
    let result = match &arguments[..] {
        [] => demonstrate(),
        [id, base_port, folder] => run_node(id, base_port, folder),
        _ => Err("pass no arguments, or ID BASE_PORT FOLDER".into()),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    eprintln!("{error}");
    ExitCode::FAILURE
}

fn run_node(id: &str, base_port: &str, folder: &str) -> Result<(), Box<dyn Error>> {
    if env::var_os(IS_CHILD).is_some() {
        exit_with_parent();
    } else {
        tracing_subscriber::fmt().init();
    }
    Ok(server::run(id.parse()?, base_port.parse()?, Path::new(folder))?)
}

/// Shows that a lock survives the death of the leader, and does not expire early.
fn demonstrate() -> Result<(), Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let port = free_base_port();
    let program = env::current_exe()?;
    let node_command = |id: u64| {
        let mut command = Command::new(&program);
        command.args([id.to_string(), port.to_string()]).arg(folder.path()).env(IS_CHILD, "1");
        command
    };
    let show = |id, line: &str| {
        let reply = request(port, id, line);
        println!("node {id}: {line} -> {reply}");
        reply
    };
    let mut processes = Processes::default();
    for id in 1..=3 {
        processes.start(id, node_command(id))?;
    }
    assert_eq!(show(1, "holder printer"), "free");

    let alice_asked = Instant::now();
    show(1, "lock printer alice 2000");
    show(2, "lock printer bob 60000");

    let leader: u64 = request(port, 2, "leader").parse()?;
    let leader = leader.max(1); // It is 0 during an election.
    println!("Killing node {leader}, the leader.");
    processes.kill(leader);
    let survivor = leader % 3 + 1;
    show(survivor, "holder printer");

    println!("Alice does not renew her lock, and Bob keeps asking.");
    while !request(port, survivor, "lock printer bob 60000").starts_with("granted") {
        pause();
    }
    let waited = alice_asked.elapsed();
    println!("Bob got it {waited:.1?} after Alice asked for 2 seconds.");
    assert!(waited.as_secs() >= 2, "the lock expired early");

    println!("Restarting node {leader}.");
    processes.start(leader, node_command(leader))?;
    while TcpStream::connect(server::client_address(port, leader)).is_err() {
        assert!(alice_asked.elapsed() < RESTART_TIMEOUT, "it did not restart");
        pause();
    }
    assert!(show(leader, "holder printer").starts_with("held bob"));
    Ok(())
}
