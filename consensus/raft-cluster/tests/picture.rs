//! The picture on the recipe's page. The others are in `docs/book/tests/pictures`; this one is here because a plain
//! `cargo test` does not build this crate.

#[allow(dead_code, reason = "other pictures need more of it")]
#[path = "../../../docs/book/tests/pictures/timeline.rs"]
mod timeline;

use std::collections::BTreeMap;
use std::time::Duration;

use raft_cluster::rules::Core;
use raft_cluster::{Config, Stored};
use timeline::Shape::{Bar, Dot, DottedLine, Moment, ThinLine};
use timeline::{add_lanes, now, record};

#[tokio::test(start_paused = true)]
#[expect(clippy::disallowed_methods, reason = "what is shown is time itself")]
async fn each_node_is_restarted_and_no_client_waits() {
    let ids = [1, 2, 3];
    let start = |id, disk| Core::new(Config::new(id, ids).unwrap(), disk, now()).unwrap();
    let mut disks = BTreeMap::from(ids.map(|id| (id, Stored::default())));
    let mut nodes = BTreeMap::from(ids.map(|id| (id, start(id, Stored::default()))));
    let mut since = BTreeMap::new();
    add_lanes(["client", "node 1", "node 2", "node 3"]);
    let (mut asked, mut wants) = (now(), None);
    for time in 0..300_u64 {
        tokio::time::sleep(Duration::from_millis(5)).await;
        // Each in turn: it hands over the lead, is gone for 0.2 s, and comes back with its disk.
        let (id, step) = (time.saturating_sub(70) / 75 + 1, time.saturating_sub(70) % 75);
        if time > 70 && id <= 3 {
            match step {
                1 if nodes[&id].is_leader() => {
                    nodes.get_mut(&id).unwrap().transfer(now(), id % 3 + 1).unwrap();
                }
                10 => {
                    nodes.remove(&id);
                    record(format!("restart {id}"), Moment, now());
                }
                50 => _ = nodes.insert(id, start(id, disks[&id].clone())),
                _ => {}
            }
        }
        for from in ids {
            let Some(node) = nodes.get_mut(&from) else { continue };
            node.tick(now());
            if wants.is_none() && now() >= asked {
                wants = node.propose((*b"more").into()).ok().map(|it| it.index);
            }
            for to in node.peers() {
                let Some(node) = nodes.get_mut(&from) else { break };
                let Some((context, request)) = node.next_for(now(), to) else { continue };
                let other = nodes.get_mut(&to);
                let reply = other.and_then(|other| other.handle(now(), from, request));
                save(&mut nodes, &mut disks);
                let node = nodes.get_mut(&from).unwrap();
                match reply {
                    Some((reply, _)) => node.on_reply(now(), to, context, reply),
                    None => node.on_lost(now(), to, context),
                }
            }
        }
        save(&mut nodes, &mut disks);
        if wants.is_some_and(|index| nodes.values().any(|node| node.commit() >= index)) {
            record("client", DottedLine, asked);
            record("client", Dot, now());
            (asked, wants) = (now() + Duration::from_millis(60), None);
        }
        for id in ids {
            let is = nodes.get(&id).map(|node| if node.is_leader() { Bar } else { ThinLine });
            let (was, from) = *since.entry(id).or_insert((is, now()));
            if was != is || time == 299 {
                since.insert(id, (is, now()));
                if let Some(was) = was {
                    record(format!("node {id}"), was, from);
                }
            }
        }
    }
    let legend = [
        (Bar, "leader"),
        (ThinLine, "follower"),
        (DottedLine, "write pending"),
        (Dot, "committed"),
    ];
    timeline::draw("raft-cluster", &legend);
}

/// No disk is faster.
fn save(nodes: &mut BTreeMap<u64, Core>, disks: &mut BTreeMap<u64, Stored>) {
    for (id, node) in nodes {
        while let Some(save) = node.take_unsaved() {
            let number = save.seq;
            disks.get_mut(id).unwrap().apply(save);
            node.saved(now(), number);
        }
    }
}
