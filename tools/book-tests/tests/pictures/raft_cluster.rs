//! The picture of `raft-cluster`: a rolling restart of three nodes, during which a client writes.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_cluster::rules::Core;
use raft_cluster::{Config, Index, NodeId, Stored};

use super::timeline::Shape::{self, Bar, Dot, DottedLine, Moment, ThinLine};
use super::timeline::{add_lanes, draw, now, record};

const IDS: [NodeId; 3] = [1, 2, 3];
const STEP: Duration = Duration::from_millis(5);
const STEPS: u64 = 300;
const FIRST_RESTART_STEP: u64 = 70;
const STEPS_PER_RESTART: u64 = 75;
// The steps of one restart, counted from its beginning.
const TRANSFER_STEP: u64 = 1;
const STOP_STEP: u64 = 10;
const START_STEP: u64 = 50;
const PAUSE_BETWEEN_WRITES: Duration = Duration::from_millis(60);

/// Three nodes whose disks and network take no time, and one client.
#[derive(Default)]
struct Scene {
    nodes: BTreeMap<NodeId, Core>,
    disks: BTreeMap<NodeId, Stored>,
    /// When the client began, or will begin, its current write.
    write_at: Duration,
    /// The index of that write, once a leader has accepted it.
    write_index: Option<Index>,
    spans: BTreeMap<NodeId, Span>,
}

/// A period in which a node has one role. `shape` is `None` while it is down.
struct Span {
    shape: Option<Shape>,
    start: Duration,
}

impl Scene {
    fn start(&mut self, id: NodeId) {
        let disk = self.disks.entry(id).or_default().clone();
        let core = Core::new(Config::new(id, IDS).unwrap(), disk, now()).unwrap();
        self.nodes.insert(id, core);
    }

    fn node(&mut self, id: NodeId) -> &mut Core {
        self.nodes.get_mut(&id).unwrap()
    }

    /// Each node in turn transfers its leadership, stops for 200 ms, and starts again.
    fn advance_rolling_restart(&mut self, step: u64) {
        let Some(step) = step.checked_sub(FIRST_RESTART_STEP) else { return };
        let Some(&id) = IDS.get((step / STEPS_PER_RESTART) as usize) else { return };
        match step % STEPS_PER_RESTART {
            TRANSFER_STEP if self.nodes[&id].is_leader() => {
                let successor = id % 3 + 1;
                self.node(id).transfer(now(), successor).unwrap();
            }
            STOP_STEP => {
                self.nodes.remove(&id);
                record(format!("restart {id}"), Moment, now());
            }
            START_STEP => self.start(id),
            _ => {}
        }
    }

    fn run_node(&mut self, id: NodeId) {
        let Some(node) = self.nodes.get_mut(&id) else { return };
        node.tick(now());
        if self.write_index.is_none() && now() >= self.write_at {
            let proposed = node.propose((*b"more").into());
            self.write_index = proposed.ok().map(|position| position.index);
        }
        for peer in node.peers() {
            self.send_request(id, peer);
        }
    }

    fn send_request(&mut self, from: NodeId, to: NodeId) {
        let Some((context, request)) = self.node(from).next_for(now(), to) else { return };
        let reply = self.nodes.get_mut(&to).and_then(|peer| peer.handle(now(), from, request));
        self.save_all();
        match reply {
            Some((reply, _)) => self.node(from).on_reply(now(), to, context, reply),
            None => self.node(from).on_lost(now(), to, context),
        }
    }

    fn save_all(&mut self) {
        for (id, node) in &mut self.nodes {
            while let Some(save) = node.take_unsaved() {
                let seq = save.seq;
                self.disks.get_mut(id).unwrap().apply(save);
                node.saved(now(), seq);
            }
        }
    }

    fn record_committed_write(&mut self) {
        let Some(index) = self.write_index else { return };
        if self.nodes.values().any(|node| node.commit() >= index) {
            record("client", DottedLine, self.write_at);
            record("client", Dot, now());
            self.write_at = now() + PAUSE_BETWEEN_WRITES;
            self.write_index = None;
        }
    }

    /// Records a node's current span if it has ended.
    fn record_role(&mut self, id: NodeId, is_last_step: bool) {
        let shape = self.nodes.get(&id).map(|node| if node.is_leader() { Bar } else { ThinLine });
        let span = self.spans.entry(id).or_insert(Span { shape, start: now() });
        if span.shape != shape || is_last_step {
            if let Some(ended) = span.shape {
                record(format!("node {id}"), ended, span.start);
            }
            *span = Span { shape, start: now() };
        }
    }
}

#[tokio::test(start_paused = true)]
async fn each_node_is_restarted_and_no_client_waits() {
    let mut scene = Scene::default();
    for id in IDS {
        scene.start(id);
    }
    add_lanes(["client", "node 1", "node 2", "node 3"]);

    for step in 0..STEPS {
        tokio::time::sleep(STEP).await;
        scene.advance_rolling_restart(step);
        for id in IDS {
            scene.run_node(id);
        }
        scene.save_all();
        scene.record_committed_write();
        for id in IDS {
            scene.record_role(id, step == STEPS - 1);
        }
    }

    let legend = [
        (Bar, "leader"),
        (ThinLine, "follower"),
        (DottedLine, "write pending"),
        (Dot, "committed"),
    ];
    draw("raft-cluster", &legend);
}
