//! Kills the processes of the `bank` example at random, while clients make transfers.
//!
//! Each transfer has its own amount, so the banks' logs show afterwards which of them committed
//! where. `CHAOS_SECONDS=600` makes the run longer.

use std::collections::BTreeMap;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{self, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};
use std::time::{Duration, Instant};
use std::{env, thread};

use parking_lot::Mutex;
use tcp_cluster::folder::SETTINGS;
use tcp_cluster::process::{Process, exit_with_parent, free_addresses};
use two_phase_commit::log::{DiskLog, Log};
use two_phase_commit::protocol::Record;
use two_phase_commit::{Outcome, TxId};

use super::node::{self, Request, Transfer};
use crate::support::wait_until;

/// Node 0 is the coordinator, and the others are banks.
const NODES: usize = 4;
const INITIAL_BALANCE: i64 = 100_000_000;
const OVERDRAFT: u32 = 1_000_000_000;
/// The exit code of a node whose folder was used with other settings.
const REFUSED: i32 = 3;

#[test]
fn random_kills_leave_no_transfer_half_committed() {
    let seconds = env::var("CHAOS_SECONDS").map_or(2, |text| text.parse().unwrap());
    let end = Instant::now() + Duration::from_secs(seconds);
    let steps = (0..).take_while(|step| *step < 6 || Instant::now() < end);
    // This is any subset of the nodes, sometimes all of them.
    restart_during_transfers(steps.map(|_| (0..NODES).filter(|_| fastrand::bool()).collect()));
}

#[test]
#[ignore = "takes a while"]
fn twenty_rolling_restarts_leave_no_transfer_half_committed() {
    restart_during_transfers((0..20 * NODES).map(|step| vec![step % NODES]));
}

#[test]
fn a_client_whose_coordinator_dies_is_told_that_the_outcome_is_unknown() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let coordinator = listener.local_addr().unwrap();
    thread::spawn(move || drop(listener.accept()));

    let error = Transfer { from: 1, to: 2, amount: 1 }.send(coordinator).unwrap_err();
    assert!(error.starts_with("outcome unknown"), "{error}");
}

#[test]
fn a_folder_is_refused_to_another_bank_and_to_a_coordinator_with_other_banks() {
    let folder = tempfile::tempdir().unwrap();
    let [coordinator, one, two, other] = free_addresses(4).unwrap()[..] else { unreachable!() };
    let nodes = [0, 1, 2].map(|index| start_node(index, &[coordinator, one, two], folder.path()));
    wait_until(|| Transfer { from: 1, to: 2, amount: 1 }.send(coordinator) == Ok(Ok(())));
    drop(nodes);

    for (index, addresses) in [(0, [coordinator, two, one]), (1, [coordinator, other, two])] {
        let mut node = start_node(index, &addresses, folder.path());
        wait_until(|| node.0.try_wait().unwrap().is_some());
        assert_eq!(node.0.wait().unwrap().code(), Some(REFUSED));
    }
}

/// A process that stayed up with a log that has failed would keep money reserved forever.
#[test]
#[cfg(target_os = "linux")]
fn the_coordinator_and_a_bank_exit_once_their_disk_is_full() {
    for victim in [0, 2] {
        let folder = tempfile::tempdir().unwrap();
        let addresses = free_addresses(3).unwrap();
        let mut nodes = [0, 1, 2].map(|index| start_node(index, &addresses, folder.path()));
        let transfer = || Transfer { from: 1, to: 2, amount: 1 }.send(addresses[0]);
        wait_until(|| transfer() == Ok(Ok(())));

        let node = &mut nodes[victim].0;
        let pid = node.id().cast_signed();
        rlimit::prlimit(pid, rlimit::Resource::FSIZE, Some((0, 0)), None).unwrap();
        assert_ne!(transfer(), Ok(Ok(())));
        wait_until(|| node.try_wait().unwrap().is_some());
        assert_eq!(node.wait().unwrap().code(), Some(1));
    }
}

/// Kills and restarts the nodes of each step together, and then checks every transfer.
fn restart_during_transfers(steps: impl Iterator<Item = Vec<usize>>) {
    let folder = tempfile::tempdir().unwrap();
    let addresses = free_addresses(NODES).unwrap();
    let start = |index| start_node(index, &addresses, folder.path());
    let mut nodes: Vec<_> = (0..NODES).map(|index| Some(start(index))).collect();

    let clients = Clients::default();
    let mut kills = 0;
    thread::scope(|scope| {
        let _stop_clients = scopeguard::guard((), |()| clients.stop.store(true, SeqCst));
        for _ in 0..4 {
            scope.spawn(|| clients.run(addresses[0]));
        }
        for victims in steps {
            let target = clients.commits.load(SeqCst) + fastrand::u32(1..20);
            wait_until(|| clients.commits.load(SeqCst) >= target);

            for &index in &victims {
                nodes[index] = None;
            }
            for &index in &victims {
                nodes[index] = Some(start(index));
                kills += 1;
            }
        }
    });

    for &bank in &addresses[1..] {
        let in_doubt = || node::call::<Vec<TxId>>(bank, &Request::InDoubt);
        wait_until(|| in_doubt().is_ok_and(|in_doubt| in_doubt.is_empty()));
        // A bank acknowledges any decision only once its whole log is durable.
        let unknown = TxId { epoch: 0, number: 0 };
        node::call::<()>(bank, &Request::Decide(unknown, Outcome::Aborted)).unwrap();
    }
    drop(nodes);

    let commits = count_commits(folder.path());
    for (amount, banks) in &commits {
        assert_eq!(*banks, 2, "the transfer of {amount} is half committed");
    }
    for (amount, was_committed) in clients.told.lock().iter() {
        assert_eq!(commits.contains_key(amount), *was_committed, "the transfer of {amount}");
    }
    println!("{kills} kills, {} commits", commits.len());
}

#[derive(Default)]
struct Clients {
    last_amount: AtomicU32,
    commits: AtomicU32,
    /// For each amount whose client got a reply, whether that said it had committed.
    told: Mutex<BTreeMap<u32, bool>>,
    stop: AtomicBool,
}

impl Clients {
    #[expect(clippy::disallowed_methods, reason = "retrying at once would use up the ports")]
    fn run(&self, coordinator: SocketAddr) {
        while !self.stop.load(SeqCst) {
            let number = self.last_amount.fetch_add(1, SeqCst) + 1;
            let amount = if number.is_multiple_of(10) { number + OVERDRAFT } else { number };
            let from = fastrand::u64(1..=3);
            let to = (from + fastrand::u64(0..2)) % 3 + 1;

            let reply = Transfer { from, to, amount }.send(coordinator);
            if let Ok(result) = &reply {
                self.told.lock().insert(amount, result.is_ok());
            }
            if let Ok(Ok(())) = reply {
                self.commits.fetch_add(1, SeqCst);
            } else {
                thread::sleep(Duration::from_millis(10));
            }
        }
    }
}

/// Returns, for each amount, the number of banks that have committed it.
fn count_commits(folder: &Path) -> BTreeMap<u32, usize> {
    let mut commits = BTreeMap::new();
    for bank in 1..NODES {
        let mut amounts = BTreeMap::new();
        for record in DiskLog::open(folder.join(bank.to_string())).unwrap().recover() {
            match record {
                Record::Prepared(tx, change) => {
                    amounts.insert(tx, change.parse::<i32>().unwrap().unsigned_abs());
                }
                Record::Decided(tx, Outcome::Committed) => {
                    *commits.entry(amounts[&tx]).or_default() += 1;
                }
                _ => {}
            }
        }
    }
    commits
}

/// Starts this test binary once more, to run `node_process` of the same variant.
fn start_node(index: usize, addresses: &[SocketAddr], folder: &Path) -> Process {
    let (_crate, module) = module_path!().split_once("::").unwrap();
    let addresses: Vec<_> = addresses.iter().map(SocketAddr::to_string).collect();
    let program = env::current_exe().unwrap();
    let mut command = Command::new(&program);
    if cfg!(target_os = "linux") {
        // With `SIGXFSZ` ignored, a write beyond the file size limit fails as on a full disk.
        command = Command::new("sh");
        command.args(["-c", "trap '' XFSZ; exec \"$0\" \"$@\""]).arg(program);
    }
    command.args(["--exact", &format!("{module}::node_process"), "--ignored", "--nocapture"]);
    command.env("NODE", index.to_string()).env("ADDRESSES", addresses.join(" "));
    command.env("FOLDER", folder.join(index.to_string())).stdout(Stdio::null());
    Process::spawn(&mut command).unwrap()
}

#[test]
#[ignore = "the tests above run this as a child process"]
fn node_process() {
    let Ok(index) = env::var("NODE") else { return };
    exit_with_parent();
    let folder = env::var("FOLDER").unwrap();
    let addresses = env::var("ADDRESSES").unwrap();
    let addresses: Vec<SocketAddr> = addresses.split(' ').flat_map(str::parse).collect();

    // A node can be killed during its first start. A real script must never decide this.
    let is_new = !Path::new(&folder).join(SETTINGS).exists();
    let result = match index.parse().unwrap() {
        0 => {
            let banks = (1..).zip(addresses[1..].iter().copied()).collect();
            node::run_coordinator(addresses[0], folder.as_ref(), is_new, banks, Duration::ZERO)
        }
        bank => node::run_bank(addresses[bank], folder.as_ref(), is_new, INITIAL_BALANCE),
    };
    let error = result.unwrap_err().to_string();
    assert!(error.contains("other settings"), "{error}");
    process::exit(REFUSED);
}
