//! Raft, broken by hand. It plays what somebody does to five nodes, always from the start, and keeps nothing: so a
//! link can hold a run. The nodes are `figure2.rs` as it ships.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::Range;
use std::path::Path;

use anyhow::Context as _;
use raft::figure2::{Body, Message, Node, NodeId, Role, StateChange};
use serde_json::{Value, json};

use crate::book::Site;

const NODES: [NodeId; 5] = [1, 2, 3, 4, 5];
/// In milliseconds. So a node waits 200 to 400 for a leader.
const TICK: u32 = 20;
const TRAVEL: Range<u32> = 15..35;
/// What one run may cost: its end, what is done to the nodes, and the commands, which are letters.
const LONGEST: u32 = 10_000;
const DEEDS: usize = 300;
const COMMANDS: u32 = 26;
const EMPTY: StateChange<u32> =
    StateChange { current_term: 0, voted_for: None, kept_entries: 0, new_entries: Vec::new() };

/// The scenes of the page, by its headings, as links hold them.
const SCENES: [(&str, &str); 5] = [
    ("an-election", "9/800/"),
    (
        "a-leader-that-stops",
        "17/1400/320.ask.1.1,420.cut.1.4,420.cut.1.5,430.ask.1.2,520.stop.1,525.mend.1.4,525.mend.1.5,950.ask.3.3,\
         1150.start.1",
    ),
    (
        "two-against-three",
        "5/1300/320.ask.1.1,420.cut.1.3,420.cut.1.4,420.cut.1.5,420.cut.2.3,420.cut.2.4,420.cut.2.5,460.ask.1.2,\
         820.ask.3.3,1000.mend.1.3,1000.mend.1.4,1000.mend.1.5,1000.mend.2.3,1000.mend.2.4,1000.mend.2.5",
    ),
    (
        "a-lost-disk",
        "5/1350/320.ask.1.1,420.cut.1.4,420.cut.1.5,430.ask.1.2,540.erase.3,540.stop.1,540.stop.2,545.mend.1.4,\
         545.mend.1.5,600.start.3,900.ask.5.3,1080.start.1,1080.start.2",
    ),
    // Each step of the paper's figure needs its leader.
    (
        "figure-8",
        "4/1450/20.rush.3,110.ask.3.1,220.rush.1,300.cut.1.3,300.cut.1.4,300.cut.1.5,310.ask.1.2,380.stop.1,\
         385.mend.1.3,385.mend.1.4,385.mend.1.5,400.rush.5,470.cut.5.1,470.cut.5.2,470.cut.5.3,470.cut.5.4,\
         480.ask.5.3,540.stop.5,545.mend.5.1,545.mend.5.2,545.mend.5.3,545.mend.5.4,560.start.1,580.rush.1,\
         650.rush.1,705.cut.1.4,880.stop.1,885.mend.1.4,890.start.5,900.rush.5,970.rush.5,1120.ask.5.4,1280.start.1",
    ),
];

#[derive(Clone, Copy, Debug)]
enum Deed {
    Stop,
    Start,
    /// It stops, and has nothing when it starts.
    Erase,
    /// It waits no longer for a leader.
    Rush,
    Cut(NodeId),
    Mend(NodeId),
    /// A client has a command for it.
    Ask(u32),
}

/// What the page loads: its script, its style, and the scenes as they were played.
pub(crate) fn add_to(site: &mut Site, root: &Path) -> anyhow::Result<()> {
    for file in ["lab.css", "lab.js", "levels.js", "levels.json", "story.css", "story.js"] {
        let file = format!("docs/book/lab/{file}");
        let bytes = fs::read(root.join(&file))?;
        site.insert(file, bytes);
    }
    for (scene, run) in SCENES {
        let record = play(run).with_context(|| format!("the scene {scene} is no run"))?;
        site.insert(format!("docs/book/lab/{scene}.json"), record.into_bytes());
    }
    Ok(())
}

/// Plays a run: its seed, its end, and what is done to the nodes, as in `7/900/420.cut.1.3,500.stop.2`.
pub(crate) fn play(run: &str) -> Option<String> {
    let mut parts = run.split('/');
    let (seed, end, deeds) = (parts.next()?, parts.next()?.parse().ok()?, parts.next()?);
    let deeds = deeds.split(',').filter(|it| !it.is_empty()).map(deed);
    let deeds = deeds.collect::<Option<Vec<_>>>()?;
    if end > LONGEST || deeds.len() > DEEDS {
        return None;
    }
    let mut lab = Lab::new(seed.parse().ok()?);
    for now in 0..end {
        lab.now = now;
        for (_, node, deed) in deeds.iter().filter(|(at, ..)| *at == now) {
            lab.suffer(*node, *deed);
        }
        lab.pass();
    }
    let Lab { nodes, timers, messages, .. } = lab;
    let record = json!({ "run": run, "nodes": nodes, "timers": timers, "messages": messages });
    Some(record.to_string())
}

fn deed(text: &str) -> Option<(u32, NodeId, Deed)> {
    let parts: Vec<_> = text.split('.').collect();
    let [at, deed, node, rest @ ..] = &parts[..] else { return None };
    let node = node.parse().ok().filter(|node| NODES.contains(node))?;
    let other = || rest.first()?.parse().ok().filter(|it| NODES.contains(it) && *it != node);
    let deed = match *deed {
        "stop" => Deed::Stop,
        "start" => Deed::Start,
        "erase" => Deed::Erase,
        "rush" => Deed::Rush,
        "cut" => Deed::Cut(other()?),
        "mend" => Deed::Mend(other()?),
        "ask" => Deed::Ask(rest.first()?.parse().ok().filter(|it| *it <= COMMANDS)?),
        _ => return None,
    };
    Some((at.parse().ok()?, node, deed))
}

struct Place {
    /// `None`: it is stopped.
    node: Option<Node<u32>>,
    disk: StateChange<u32>,
    leads: bool,
    patience: u32,
    /// As it was recorded last.
    seen: Value,
    timer: Value,
}

#[derive(Default)]
struct Lab {
    now: u32,
    rng: fastrand::Rng,
    places: BTreeMap<NodeId, Place>,
    cut: BTreeSet<[NodeId; 2]>,
    /// By their arrival, and their number in the record.
    wire: BTreeMap<(u32, usize), Message<u32>>,
    nodes: Vec<Value>,
    timers: Vec<Value>,
    messages: Vec<Value>,
}

impl Lab {
    fn new(seed: u64) -> Self {
        let mut lab = Self { rng: fastrand::Rng::with_seed(seed), ..Self::default() };
        for id in NODES {
            let (disk, seen, timer) = (EMPTY, Value::Null, Value::Null);
            let place = Place { node: None, disk, leads: false, patience: 0, seen, timer };
            lab.places.insert(id, place);
            lab.suffer(id, Deed::Start);
        }
        lab
    }

    fn place(&mut self, id: NodeId) -> &mut Place {
        self.places.get_mut(&id).expect("each node has a place")
    }

    fn suffer(&mut self, id: NodeId, deed: Deed) {
        let rng = self.rng.fork();
        let place = self.place(id);
        match deed {
            Deed::Stop => place.node = None,
            Deed::Start => {
                let saved = vec![place.disk.clone()];
                place.node.get_or_insert_with(|| Node::new(id, &NODES, saved, rng));
            }
            Deed::Erase => {
                place.node = None;
                place.disk = EMPTY;
            }
            Deed::Rush => {
                let ticks = if place.leads { 0 } else { place.patience };
                return self.act(id, |node| (0..ticks).for_each(|_| node.tick()));
            }
            Deed::Ask(command) => return self.act(id, |node| _ = node.propose(command)),
            Deed::Cut(other) => {
                self.cut.insert([id.min(other), id.max(other)]);
                let is_on_it = |it: &Message<u32>| {
                    [it.from, it.to] == [id, other] || [it.to, it.from] == [id, other]
                };
                for ((_, number), _) in self.wire.extract_if(.., |_, it| is_on_it(it)) {
                    self.messages[number][7] = json!("cut");
                    self.messages[number][8] = json!(self.now);
                }
            }
            Deed::Mend(other) => _ = self.cut.remove(&[id.min(other), id.max(other)]),
        }
        self.act(id, |_| ());
    }

    /// One millisecond.
    fn pass(&mut self) {
        while let Some(first) = self.wire.first_entry()
            && first.key().0 <= self.now
        {
            let ((_, number), message) = first.remove_entry();
            let Message { from, to, term, .. } = message;
            let asks = matches!(message.body, Body::RequestVote { .. });
            self.act(to, |node| node.receive(message));
            let place = self.place(to);
            let fate = match place.disk.voted_for {
                _ if place.node.is_none() => "off",
                Some(voted) if asks && place.disk.current_term == term && voted != from => "voted",
                None if asks && place.disk.current_term == term => "newer",
                _ => continue,
            };
            self.messages[number][7] = json!(fate);
        }
        for id in NODES {
            if self.since_tick(id) == 0 {
                self.act(id, Node::tick);
            }
        }
    }

    /// They do not tick together.
    fn since_tick(&self, id: NodeId) -> u32 {
        (self.now + TICK / 5 * id as u32) % TICK
    }

    /// Has a node do something, and then what it says: first to its disk, then to the others.
    fn act(&mut self, id: NodeId, what: impl FnOnce(&mut Node<u32>)) {
        let (now, since_tick) = (self.now, self.since_tick(id));
        let place = self.place(id);
        let (mut role, mut others, mut out, mut commit) = ("", vec![], vec![], 0);
        if let Some(node) = &mut place.node {
            what(node);
            let output = node.take_output();
            if let Some(change) = output.change {
                place.disk.current_term = change.current_term;
                place.disk.voted_for = change.voted_for;
                place.disk.new_entries.truncate(change.kept_entries);
                place.disk.new_entries.extend(change.new_entries);
            }
            out = output.messages;
            (role, others) = match node.role() {
                Role::Follower { leader } => ("Follower", leader.iter().copied().collect()),
                Role::Candidate { votes } => ("Candidate", votes.iter().copied().collect()),
                Role::Leader { .. } => ("Leader", Vec::new()),
            };
            place.leads = matches!(node.role(), Role::Leader { .. });
            place.patience = node.ticks_until_election().unwrap_or(0);
            commit = node.commit_index();
        }
        let StateChange { current_term: term, voted_for, new_entries: entries, .. } = &place.disk;
        let log: Vec<_> = entries.iter().map(|entry| (entry.term, entry.command)).collect();
        let seen = json!([role, term, voted_for, commit, others, log]);
        let is_patient = place.leads || place.node.is_none();
        let end = if is_patient { 0 } else { now + TICK * place.patience - since_tick };
        let timer = json!(end);
        let is_new = [place.seen != seen, place.timer != timer];
        (place.seen, place.timer) = (seen.clone(), timer.clone());
        self.nodes.extend(is_new[0].then(|| json!([now, id, seen])));
        self.timers.extend(is_new[1].then(|| json!([now, id, timer])));
        for message in out {
            self.send(message);
        }
    }

    fn send(&mut self, message: Message<u32>) {
        let (now, number) = (self.now, self.messages.len());
        let arrival = now + self.rng.u32(TRAVEL);
        let (kind, commands) = match &message.body {
            Body::RequestVote { .. } => ("ask", Vec::new()),
            Body::VoteGranted => ("vote", Vec::new()),
            Body::AppendEntries { entries, .. } => {
                ("append", entries.iter().map(|entry| entry.command).collect())
            }
            Body::AppendAccepted { .. } | Body::Rejected { .. } => ("answer", Vec::new()),
        };
        let Message { from, to, term, .. } = message;
        let is_cut = self.cut.contains(&[from.min(to), from.max(to)]);
        let (fate, end) = if is_cut { ("cut", u32::midpoint(now, arrival)) } else { ("", arrival) };
        self.messages.push(json!([now, arrival, from, to, term, kind, commands, fate, end]));
        if !is_cut {
            self.wire.insert((arrival, number), message);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(run: &str) -> Value {
        serde_json::from_str(&play(run).unwrap()).unwrap()
    }

    /// What each node is at a time: its role, how many entries it knows to be committed, and its log.
    fn at(record: &Value, time: u64) -> Vec<(String, u64, String)> {
        let nodes = record["nodes"].as_array().unwrap();
        let last = |id| {
            let of_it = |it: &&Value| it[1] == id && it[0].as_u64().unwrap() <= time;
            let state = &nodes.iter().rfind(of_it).unwrap()[2];
            let letter = |entry: &Value| char::from(64 + entry[1].as_u64().unwrap() as u8);
            let log = state[5].as_array().unwrap().iter().map(letter).collect();
            (state[0].as_str().unwrap().to_owned(), state[3].as_u64().unwrap(), log)
        };
        NODES.map(last).to_vec()
    }

    /// Each scene shows what the page says of it: how far the first has committed, and all logs, at some times.
    #[test]
    fn scenes_show_what_the_page_says() {
        for (scene, time, leader, commit, logs) in [
            ("an-election", 350, None, 0, ["", "", "", "", ""]),
            ("an-election", 700, Some(2), 0, ["", "", "", "", ""]),
            ("a-leader-that-stops", 519, Some(1), 2, ["AB", "AB", "AB", "A", "A"]),
            ("a-leader-that-stops", 1399, Some(3), 3, ["ABC"; 5]),
            ("two-against-three", 999, Some(1), 1, ["AB", "AB", "AC", "AC", "AC"]),
            ("two-against-three", 1299, Some(3), 2, ["AC"; 5]),
            ("a-lost-disk", 539, Some(1), 2, ["AB", "AB", "AB", "A", "A"]),
            ("a-lost-disk", 1349, Some(5), 2, ["AC"; 5]),
            ("figure-8", 879, Some(1), 0, ["AB", "AB", "AB", "A", "AC"]),
            ("figure-8", 1449, Some(5), 3, ["ACD"; 5]),
        ] {
            let run = SCENES.iter().find(|(name, _)| *name == scene).unwrap().1;
            let nodes = at(&record(run), time);
            let first = nodes.iter().position(|(role, ..)| role == "Leader").map(|at| at + 1);
            assert_eq!((first, nodes[0].1), (leader, commit), "{scene} at {time}: {nodes:?}");
            assert_eq!(
                nodes.iter().map(|it| &*it.2).collect::<Vec<_>>(),
                logs,
                "{scene} at {time}"
            );
        }
    }

    #[test]
    fn a_run_is_refused_if_it_is_too_long_or_unclear() {
        let many = "1/9/".to_owned() + &"1.stop.1,".repeat(DEEDS + 1);
        for run in
            ["", "1/10001/", "x/9/", "1/9/5.stop.6", "1/9/5.cut.1.1", "1/9/5.ask.1.27", &many]
        {
            assert!(play(run).is_none(), "{run}");
        }
    }

    /// Erased disks break what the nodes rely on.
    #[test]
    fn whatever_is_done_to_the_nodes_it_can_be_played() {
        let mut rng = fastrand::Rng::with_seed(1);
        for seed in 0..20 {
            let mut run = format!("{seed}/2000/");
            for _ in 0..100 {
                let deeds = [
                    "stop", "start", "start", "erase", "rush", "cut", "mend", "mend", "ask", "ask",
                ];
                let deed = deeds[rng.usize(..10)];
                let node = rng.u64(1..=5);
                run += &format!("{}.{deed}.{node}.{},", rng.u32(..2000), node % 5 + 1);
            }
            assert!(play(&run).is_some(), "{run}");
        }
    }
}
