//! Three machines elect one of them to make the backup, over UDP on loopback. Each leader crashes
//! after its backup, and the next one takes over.
//!
//! `cargo run -p ring --example backup`

use std::collections::BTreeMap;
use std::future::ready;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ring::{Claim, Core, Message, Node, NodeId, Token};
use tokio::net::UdpSocket;
use tokio::sync::watch;
use tokio::task::JoinSet;

const MAX_MESSAGE_DELAY: Duration = Duration::from_millis(10);

/// Dropping a machine stops it, like killing a process.
struct Machine {
    leader: watch::Receiver<Option<Token>>,
    _task: JoinSet<()>,
}

#[tokio::main]
async fn main() -> io::Result<()> {
    let mut sockets = BTreeMap::new();
    let mut addresses = BTreeMap::new();
    for id in 1..=3 {
        let socket = UdpSocket::bind("127.0.0.1:0").await?;
        addresses.insert(id, socket.local_addr()?);
        sockets.insert(id, socket);
    }

    let mut machines = BTreeMap::new();
    for (id, socket) in sockets {
        machines.insert(id, start(id, socket, addresses.clone()));
    }

    let mut leader = machines[&1].leader.clone();
    for id in [3, 2, 1] {
        let elected = leader.wait_for(|token| token.is_some_and(|token| token.id == id)).await;
        let token = elected.expect("machine 1 is running").expect("there is a leader");
        println!("Machine {id} makes the backup in epoch {}, and then crashes.", token.epoch);
        machines.remove(&id);
    }
    Ok(())
}

/// Starts a node, and a task that owns it and passes it the packets that arrive.
fn start(id: NodeId, socket: UdpSocket, addresses: BTreeMap<NodeId, SocketAddr>) -> Machine {
    let socket = Arc::new(socket);
    let sending_socket = Arc::clone(&socket);
    let send = move |to, message| {
        let _ = sending_socket.try_send_to(encode(id, message).as_bytes(), addresses[&to]);
    };
    // No machine restarts in this example. A real one writes the epoch to its disk.
    let save = |_epoch| ready(());
    let saved_epoch = 0;
    let core = Core::new(id, 1..=3, MAX_MESSAGE_DELAY, saved_epoch);
    let node = Node::start(core, send, save);
    let leader = node.leader();

    let mut task = JoinSet::new();
    task.spawn(async move {
        let mut packet = [0; 100];
        while let Ok((length, _)) = socket.recv_from(&mut packet).await {
            if let Some((from, message)) = decode(&packet[..length]) {
                node.receive(from, message);
            }
        }
    });
    Machine { leader, _task: task }
}

/// A packet is a list of numbers: the sender, followed by the fields of the claim, if any.
fn encode(from: NodeId, message: Message) -> String {
    match message {
        Message::Ack => from.to_string(),
        Message::Claim(Claim { token: Token { epoch, id }, elected, sequence }) => {
            format!("{from} {epoch} {id} {} {sequence}", u8::from(elected))
        }
    }
}

fn decode(packet: &[u8]) -> Option<(NodeId, Message)> {
    let text = str::from_utf8(packet).ok()?;
    let numbers: Option<Vec<u64>> = text.split(' ').map(|word| word.parse().ok()).collect();
    match numbers?[..] {
        [from] => Some((from, Message::Ack)),
        [from, epoch, id, elected, sequence] => {
            let claim = Claim { token: Token { epoch, id }, elected: elected == 1, sequence };
            Some((from, Message::Claim(claim)))
        }
        _ => None,
    }
}
