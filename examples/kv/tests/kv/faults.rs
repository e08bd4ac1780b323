//! Faults outside a node: a network that is slow or cut, a disk that hangs, and a damaged log.
//!
//! Nodes reach each other through TCP proxies. A proxy simulates a partition by holding data back
//! instead of closing the connection, so the nodes notice it only through their timeouts.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::{fs, thread};

use parking_lot::Mutex;

use crate::cluster::pause;

/// A connection starts with a greeting: a header of 12 bytes, and then the caller's ID.
const CALLER_ID_OFFSET: usize = 12;
/// No node has this ID.
const UNKNOWN_CALLER: u16 = 0;
const SLOW_LINK_DELAY_MILLIS: u64 = 150;

/// What is wrong with a node's network link.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Link {
    /// The node can send, but receives nothing.
    Deaf,
    /// The node receives, but nothing that it sends arrives.
    Mute,
    Isolated,
    Slow,
}

/// A TCP proxy in front of each node. Its threads last as long as the process.
#[derive(Clone, Default)]
pub(crate) struct Network {
    proxied: Arc<Mutex<BTreeSet<u16>>>,
    faults: Arc<Mutex<BTreeMap<u16, Link>>>,
}

impl Network {
    pub(crate) fn impair(&self, id: u16, link: Link) {
        self.faults.lock().insert(id, link);
    }

    /// Data that was held back arrives now, as it would after TCP's retransmissions.
    pub(crate) fn heal(&self) {
        self.faults.lock().clear();
    }

    /// Starts to forward connections from `front` to `node`, unless that node already has a proxy.
    pub(crate) fn proxy(&self, id: u16, front: SocketAddr, node: SocketAddr) {
        let is_new = self.proxied.lock().insert(id);
        if !is_new {
            return;
        }
        let listener = TcpListener::bind(front).unwrap();
        let network = self.clone();
        thread::spawn(move || {
            for caller in listener.incoming().flatten() {
                let network = network.clone();
                thread::spawn(move || network.connect(&caller, id, node));
            }
        });
    }

    fn connect(&self, mut caller: &TcpStream, id: u16, node: SocketAddr) -> io::Result<()> {
        let mut greeting = [0; CALLER_ID_OFFSET + size_of::<u16>()];
        caller.read_exact(&mut greeting)?;
        let caller_id = parse_caller_id(&greeting);
        let mut callee = &TcpStream::connect(node)?;
        callee.write_all(&greeting)?;
        let relay = |from, to, sender, receiver| {
            let _ = self.relay(from, to, sender, receiver);
            let _ = caller.shutdown(Shutdown::Both);
            let _ = callee.shutdown(Shutdown::Both);
        };
        thread::scope(|scope| {
            scope.spawn(|| relay(caller, callee, caller_id, id));
            relay(callee, caller, id, caller_id);
        });
        Ok(())
    }

    /// Copies data in one direction, and delays it according to the links of both nodes.
    fn relay(
        &self,
        mut from: &TcpStream,
        mut to: &TcpStream,
        sender: u16,
        receiver: u16,
    ) -> io::Result<()> {
        to.set_nodelay(true)?;
        let link = |id| self.faults.lock().get(&id).copied();
        let mut buffer = vec![0; 16 << 10];
        while let length @ 1.. = from.read(&mut buffer)? {
            while matches!(link(sender), Some(Link::Mute | Link::Isolated))
                || matches!(link(receiver), Some(Link::Deaf | Link::Isolated))
            {
                pause(20);
            }
            if [link(sender), link(receiver)].contains(&Some(Link::Slow)) {
                pause(SLOW_LINK_DELAY_MILLIS);
            }
            to.write_all(&buffer[..length])?;
        }
        Ok(())
    }
}

/// Compiles `hangs.so` into a folder, for `LD_PRELOAD`.
pub(crate) fn build_hanging_fsync(folder: &Path) {
    fs::write(folder.join("hangs.c"), include_str!("hangs.c")).unwrap();
    let arguments = ["-shared", "-fPIC", "-o", "hangs.so", "hangs.c"];
    assert!(Command::new("cc").args(arguments).current_dir(folder).status().unwrap().success());
}

/// Flips a bit in the first record of a node's log that contains `key`.
pub(crate) fn damage_log(data: &Path, key: &str) {
    let files = fs::read_dir(data.join("log")).unwrap().flatten().map(|file| file.path());
    let segments =
        files.filter(|file| file.extension().is_some_and(|extension| extension == "wal"));
    let newest = segments.max().unwrap();
    let mut bytes = fs::read(&newest).unwrap();
    let offset = bytes.windows(key.len()).position(|window| window == key.as_bytes()).unwrap();
    bytes[offset] ^= 1;
    fs::write(newest, bytes).unwrap();
}

/// With TLS the ID is hidden, so a fault affects only the connections that others open to a node.
fn parse_caller_id(greeting: &[u8]) -> u16 {
    if !greeting.starts_with(b"raft") {
        return UNKNOWN_CALLER;
    }
    u16::from_le_bytes([greeting[CALLER_ID_OFFSET], greeting[CALLER_ID_OFFSET + 1]])
}
