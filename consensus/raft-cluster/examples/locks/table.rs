//! The replicated state of the lock service.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use raft_cluster::{Index, Machine};

#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum Command {
    /// Acquires a free lock, or renews it for its owner. It is therefore safe to repeat.
    Lock {
        name: String,
        owner: String,
        ttl_ms: u32,
    },
    Unlock {
        name: String,
        token: Index,
    },
    /// Frees a lock, unless it has been renewed since the leader started its timer.
    Expire {
        name: String,
        renewed_at: Index,
    },
}

#[derive(Debug, Clone, BorshSerialize, BorshDeserialize)]
pub(crate) struct Lock {
    pub(crate) owner: String,
    /// A fencing token: the index of the command that acquired the lock, so it only ever grows.
    pub(crate) token: Index,
    pub(crate) renewed_at: Index,
    pub(crate) ttl_ms: u32,
}

/// The table has no clock, because every node must compute the same state.
#[derive(Default)]
pub(crate) struct Table {
    pub(crate) locks: BTreeMap<String, Lock>,
}

impl Command {
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        borsh::to_vec(self).expect("writing to a Vec cannot fail")
    }
}

impl Table {
    fn lock(&mut self, index: Index, name: String, owner: &str, ttl_ms: u32) -> String {
        let new = Lock { owner: owner.to_owned(), token: index, renewed_at: index, ttl_ms };
        let lock = self.locks.entry(name).or_insert(new);
        if lock.owner != owner {
            return format!("held {} {}", lock.owner, lock.token);
        }
        lock.renewed_at = index;
        // A delayed request with a shorter time must not cut a later grant short.
        lock.ttl_ms = lock.ttl_ms.max(ttl_ms);
        format!("granted {}", lock.token)
    }

    fn free_if(&mut self, name: &str, condition: impl Fn(&Lock) -> bool) -> String {
        if self.locks.get(name).is_some_and(condition) {
            self.locks.remove(name);
        }
        "ok".to_owned()
    }
}

impl Machine for Table {
    /// The line to send to the client.
    type Answer = String;

    fn apply(&mut self, index: Index, command: &[u8]) -> String {
        match borsh::from_slice(command) {
            Ok(Command::Lock { name, owner, ttl_ms }) => self.lock(index, name, &owner, ttl_ms),
            Ok(Command::Unlock { name, token }) => self.free_if(&name, |lock| lock.token == token),
            Ok(Command::Expire { name, renewed_at }) => {
                self.free_if(&name, |lock| lock.renewed_at == renewed_at)
            }
            // A panic here would stop every node.
            Err(error) => format!("invalid {error}"),
        }
    }

    fn snapshot(&self) -> Vec<u8> {
        borsh::to_vec(&self.locks).expect("writing to a Vec cannot fail")
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.locks = borsh::from_slice(snapshot).expect("it was written by `snapshot`");
    }
}
