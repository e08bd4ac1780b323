//! A partition gives five nodes two leaders. Fencing tokens keep the old one from writing.
//!
//! `cargo run -p bully --example fenced_writer`

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use bully::{Core, Node, NodeId, Token};

const MAX_MESSAGE_DELAY: Duration = Duration::from_millis(10);

/// This map takes the place of a network.
static NODES: Mutex<BTreeMap<NodeId, Node>> = Mutex::new(BTreeMap::new());
static NODE_5_IS_PARTITIONED: AtomicBool = AtomicBool::new(false);

/// Storage that rejects any token smaller than the greatest it has seen.
#[derive(Default)]
struct Storage {
    greatest: Option<Token>,
}

impl Storage {
    /// Returns the greatest token as the error if the write is rejected.
    fn write(&mut self, token: Token) -> Result<(), Token> {
        if let Some(greatest) = self.greatest
            && token < greatest
        {
            println!("  Rejected a write from node {} in epoch {}.", token.id, token.epoch);
            return Err(greatest);
        }
        self.greatest = Some(token);
        println!("  Stored a write from node {} in epoch {}.", token.id, token.epoch);
        Ok(())
    }
}

#[tokio::main]
async fn main() {
    for id in 1..=5 {
        start(id);
    }
    let mut storage = Storage::default();

    let old = wait_for_leader(|token| token.id == 5).await;
    println!("Node 5 is the leader.");
    storage.write(old).unwrap();

    NODE_5_IS_PARTITIONED.store(true, SeqCst);
    let new = wait_for_leader(|token| token.id == 4).await;
    println!("Node 5 is partitioned. The others elect node 4, but node 5 thinks it still leads.");
    storage.write(new).unwrap();
    let seen = storage.write(old).unwrap_err();
    NODES.lock().unwrap()[&5].token_rejected(seen);

    NODE_5_IS_PARTITIONED.store(false, SeqCst);
    let newest = wait_for_leader(|token| token.id == 5 && token > new).await;
    println!("The partition has healed, and node 5 leads in a new epoch.");
    storage.write(newest).unwrap();
}

fn start(id: NodeId) {
    let send = move |to, message| {
        if NODE_5_IS_PARTITIONED.load(SeqCst) && (id == 5 || to == 5) {
            return;
        }
        if let Some(node) = NODES.lock().unwrap().get(&to) {
            node.receive(id, message);
        }
    };
    // No node restarts in this example. A real node writes the epoch to its disk.
    let save = |_epoch| ready(());

    let saved_epoch = 0;
    let core = Core::new(id, 1..=5, MAX_MESSAGE_DELAY, saved_epoch);
    let node = Node::start(core, send, save);
    NODES.lock().unwrap().insert(id, node);
}

/// Waits until node 1 follows a leader whose token meets the condition.
async fn wait_for_leader(condition: impl Fn(Token) -> bool) -> Token {
    let mut leader = NODES.lock().unwrap()[&1].leader();
    let token = leader.wait_for(|token| token.is_some_and(&condition)).await;
    token.expect("node 1 is running").expect("there is a leader")
}
