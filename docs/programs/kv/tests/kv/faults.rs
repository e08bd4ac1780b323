//! Faults outside a node: a network that is slow or cut, a disk that hangs, and a damaged log.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::{fs, thread};

use parking_lot::Mutex;

use crate::cluster::pause;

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

    pub(crate) fn proxy(&self, id: u16, front: SocketAddr, node: SocketAddr) {
        if !self.proxied.lock().insert(id) {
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
        // The caller's ID follows a header of 12 bytes and the cluster's ID in its greeting. With
        // TLS it is hidden, and a fault affects only the connections that others open to a node.
        let mut greeting = [0; 22];
        caller.read_exact(&mut greeting)?;
        let is_plain = greeting.starts_with(b"raft");
        let caller_id = if is_plain { u16::from_le_bytes([greeting[20], greeting[21]]) } else { 0 };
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
                pause(150);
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
