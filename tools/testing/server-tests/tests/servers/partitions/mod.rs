//! Tests in which the kernel drops packets. Run them with `.ci/nightly partitions`.
//!
//! Each test asks what happens while one end has vanished, and then how soon things work again.
//! Clients that are cut off reach their server at [`FAR`], and all others at 127.0.0.1. The example
//! programs must be on the `PATH`.

mod clusters;
mod postgres;
mod services;

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;

use test_support::Process;

const FAR: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// How many seconds recovery may take. After a partition of 30 s, TCP alone takes more than 20.
const RECOVERY: u64 = 10;

fn far(port: u16) -> SocketAddr {
    (FAR, port).into()
}

fn near(port: u16) -> SocketAddr {
    (Ipv4Addr::LOCALHOST, port).into()
}

/// Prepares a command whose words are separated by spaces.
fn command(line: &str) -> Command {
    let mut words = line.split(' ');
    let mut command = Command::new(words.next().unwrap());
    command.args(words);
    command
}

fn spawn(line: &str) -> Process {
    Process::spawn(&mut command(line))
}
