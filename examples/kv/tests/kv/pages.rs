//! The commands on the pages work as they are written.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use crate::client::Client;
use crate::cluster::{PROGRAM, is_installed, private_loopback, signal};

const PAGE: &str = include_str!("../../../../docs/run-a-cluster.md");

#[test]
fn the_commands_of_run_a_cluster_print_what_the_page_shows() {
    if !is_installed("etcdctl") {
        return;
    }
    // The first block builds the program.
    let commands: String = blocks("sh").skip(1).collect();
    let commands = commands.replace("target/release/kv", PROGRAM);
    let commands = commands.replace("127.0.0.1", &private_loopback().to_string());
    let script = format!("trap 'kill -9 $(jobs -p) 2>/dev/null' EXIT\n{commands}\necho end");
    let run = Command::new("timeout").args(["300", "bash", "-c", &script]).output().unwrap();
    let output = String::from_utf8_lossy(&run.stdout);
    let errors = String::from_utf8_lossy(&run.stderr);
    let mut lines = output.lines();
    for expected in blocks("text").flat_map(str::lines).chain(["end"]) {
        // The page cuts long lines short with two dots.
        let words = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
        let found = lines.any(|line| words(line).starts_with(expected.trim_end_matches("..")));
        assert!(found, "`{expected}` is missing from\n{output}\n{errors}");
    }
}

#[test]
fn kv_without_arguments_starts_three_nodes_and_restarts_those_that_die() {
    let mut launcher = Command::new(PROGRAM).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(launcher.stdout.take().unwrap()).lines();
    let mut started = lines.map(Result::unwrap).filter_map(|line| StartedNode::parse(&line));
    let nodes: Vec<_> = started.by_ref().take(3).collect();
    nodes[0].client.put("sky", "blue");
    for node in &nodes {
        signal(node.pid, "-KILL");
        // Wait until the launcher has restarted it.
        started.next().unwrap();
        assert_eq!(node.client.get("sky").unwrap(), "blue");
    }
    signal(launcher.id(), "-TERM");
    assert!(launcher.wait().unwrap().success());
    assert!(nodes.iter().all(|node| node.client.status().is_null()));
}

/// A node that the launcher has announced.
struct StartedNode {
    client: Client,
    pid: u32,
}

impl StartedNode {
    /// Parses a line like `Node 1 serves clients at http://127.0.0.1:2379, process 4711`.
    fn parse(line: &str) -> Option<Self> {
        let (_, rest) = line.split_once("http://")?;
        let (address, pid) = rest.split_once(", process ")?;
        Some(Self { client: Client::new(address.parse().unwrap()), pid: pid.parse().unwrap() })
    }
}

/// Returns the page's code blocks in one language.
fn blocks(language: &str) -> impl Iterator<Item = &str> {
    let blocks = PAGE.split("```").skip(1).step_by(2);
    blocks.filter_map(move |block| block.strip_prefix(language)?.strip_prefix('\n'))
}
