//! Looks up host names, with at most one lookup in progress for each host.
//!
//! A timeout only stops the waiting, because the system's lookup blocks and cannot be cancelled.
//! With reqwest's own resolver, each check that times out leaves one more thread behind, until
//! tokio's blocking pool is full and the lookups of healthy sites wait too.
//!
//! Here a check joins the lookup in progress. Unlike in the `single-flight` recipe, the work does not
//! end with its first caller: it has its own thread, and only that thread removes it from the map.

use std::collections::HashMap;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::{io, thread};

use futures_util::FutureExt as _;
use futures_util::future::Shared;
use parking_lot::Mutex;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use tokio::sync::oneshot;

/// A lookup that many checks can await. If it fails, the sender is dropped.
type Lookup = Shared<oneshot::Receiver<Vec<SocketAddr>>>;

#[derive(Debug, Default)]
pub(crate) struct Resolver {
    in_progress: Arc<Mutex<HashMap<String, Lookup>>>,
}

impl Resolver {
    fn join_or_start(&self, host: &str) -> io::Result<Lookup> {
        // The lock is held to the end, so the thread cannot remove the entry before it is inserted.
        let mut in_progress = self.in_progress.lock();
        if let Some(lookup) = in_progress.get(host) {
            return Ok(lookup.clone());
        }

        let (sender, receiver) = oneshot::channel();
        let map = Arc::clone(&self.in_progress);
        let name = host.to_owned();
        // This is not `spawn_blocking`, because there may be more hosts than that pool has threads.
        thread::Builder::new().spawn(move || {
            let result = (name.as_str(), 0).to_socket_addrs();
            map.lock().remove(&name);
            if let Ok(addresses) = result {
                let _ = sender.send(addresses.collect());
            }
        })?;
        let lookup = receiver.shared();
        in_progress.insert(host.to_owned(), lookup.clone());
        Ok(lookup)
    }
}

impl Resolve for Resolver {
    fn resolve(&self, name: Name) -> Resolving {
        let lookup = self.join_or_start(name.as_str());
        Box::pin(async move {
            let addresses = lookup?.await?;
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}
