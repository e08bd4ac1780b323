//! What clients of running nodes see, while messages are lost and nodes fall and are cut off, is what one
//! register at a time could have told them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

use raft_cluster::{Error, Index, Machine, NodeId, RoleName};
use simnet::Rng;
use simnet::linearizability::Operation;

use crate::cluster::{Cluster, Handle, LIMIT};
use crate::disk::Mode;
use crate::register::{Op, Swap, judge};
use crate::wires::Weather;

const HISTORIES: u64 = 14;
/// So often something happens to a node in each.
const BLOWS: u32 = 4;
const CLIENTS: u64 = 4;
/// Few registers, so that operations on one meet.
const KEYS: u64 = 3;
/// So long a client waits for a swap. It does not know then what became of it.
const PATIENCE: Duration = Duration::from_millis(100);

#[derive(Default)]
struct Store(BTreeMap<u8, u64>);

impl Machine for Store {
    type Answer = u64;

    fn apply(&mut self, _: Index, command: &[u8]) -> u64 {
        let Swap { key, value } = Swap::read(command);
        self.0.insert(key, value).unwrap_or(0)
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.iter().flat_map(|(&key, &value)| Swap { key, value }.to_bytes()).collect()
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0 = snapshot.chunks(9).map(Swap::read).map(|it| (it.key, it.value)).collect();
    }
}

/// What clients share.
struct Common {
    start: Instant,
    is_over: AtomicBool,
    answered: AtomicU64,
    /// No value is put twice.
    values: AtomicU64,
    doors: Vec<Handle<Store>>,
}

struct Client<'a> {
    rng: Rng,
    common: &'a Common,
    /// Whom it asks first: whoever served it last.
    at: usize,
    seen: Vec<Operation<Op, u64>>,
}

impl Client<'_> {
    fn run(mut self) -> Vec<Operation<Op, u64>> {
        while !self.common.is_over.load(SeqCst) {
            let key = self.rng.below(KEYS) as u8;
            let value = self.common.values.fetch_add(1, SeqCst) + 1;
            let is_read = self.rng.chance(400);
            self.ask(if is_read { Op::Read(key) } else { Op::Swap(Swap { key, value }) });
        }
        self.seen
    }

    /// Asks one node; says whether it was answered.
    fn ask(&mut self, op: Op) -> bool {
        let (common, door) = (self.common, &self.common.doors[self.at]);
        let called = common.start.elapsed();
        // What was certainly not done is no operation.
        let told = match op {
            Op::Read(key) => {
                let read = move |store: &Store| store.0.get(&key).copied().unwrap_or(0);
                door.with(|node| node.read(read)).and_then(Result::ok).map(Some)
            }
            Op::Swap(swap) => {
                let pending = door.with(|node| node.submit(swap.to_bytes()));
                match pending.map(|it| it.wait_timeout(PATIENCE)) {
                    Some(Ok(Ok(before))) => Some(Some(before)),
                    Some(Ok(Err(Error::Unknown)) | Err(_)) => Some(None),
                    Some(Ok(Err(_))) | None => None,
                }
            }
        };
        let answered = told.flatten().map(|answer| (common.start.elapsed(), answer));
        self.seen.extend(told.map(|_| Operation { op, called, answered }));
        if answered.is_some() {
            common.answered.fetch_add(1, SeqCst);
        } else {
            self.at = self.rng.below(common.doors.len() as u64) as usize;
            thread::yield_now();
        }
        answered.is_some()
    }
}

/// Until so many more were answered; or for a time in which a new leader is found.
fn let_work(cluster: &Cluster<Store>, common: &Common, terms: &mut BTreeSet<u64>) {
    let enough = common.answered.load(SeqCst) + 30;
    cluster.news.until(Duration::from_millis(300), || {
        let leads = cluster.nodes().filter_map(|node| node.status());
        terms.extend(leads.filter(|it| it.role == RoleName::Leader).map(|it| it.term));
        (common.answered.load(SeqCst) >= enough).then_some(())
    });
}

fn blow(
    cluster: &mut Cluster<Store>,
    whom: NodeId,
    crash: bool,
    mut meanwhile: impl FnMut(&Cluster<Store>),
) {
    if crash {
        // What is not on the disk by now never will be.
        let brake = cluster.disks[&whom].brake.clone();
        brake.set(Mode::Fails);
        cluster.kill(whom);
        brake.release();
        meanwhile(cluster);
        cluster.start(whom);
    } else {
        cluster.cut_off([whom]);
        meanwhile(cluster);
        cluster.mend([whom]);
    }
}

#[test]
fn every_history_is_linearizable() {
    let (mut judged, mut unknown, mut elections) = (0, 0, 0);
    for seed in 1..=HISTORIES {
        let (nodes, mut rng) = ([3, 5][seed as usize % 2], Rng::new(seed));
        let mut cluster = Cluster::of(nodes, |it| it.snapshot_after = 4_000, |_| Store::default());
        let delay = Duration::from_micros(1_500);
        cluster.wires.set(Weather { loss: seed % 3 * 2, delay, ..Weather::default() });
        let mut terms = BTreeSet::from([cluster.term()]);
        let common = Common {
            start: Instant::now(),
            is_over: AtomicBool::new(false),
            answered: AtomicU64::new(0),
            values: AtomicU64::new(0),
            doors: (1..=nodes).map(|id| cluster.handle(id)).collect(),
        };
        let client = |rng| Client { rng, common: &common, at: 0, seen: Vec::new() };
        let mut seen = thread::scope(|scope| {
            let clients: Vec<_> = (0..CLIENTS)
                .map(|_| client(rng.fork()))
                .map(|client| scope.spawn(|| client.run()))
                .collect();
            for _ in 0..BLOWS {
                let_work(&cluster, &common, &mut terms);
                let any = 1 + rng.below(nodes);
                let whom = cluster.find_leader().filter(|_| rng.chance(700)).unwrap_or(any);
                let meanwhile = |cluster: &Cluster<Store>| let_work(cluster, &common, &mut terms);
                blow(&mut cluster, whom, rng.chance(500), meanwhile);
            }
            let_work(&cluster, &common, &mut terms);
            common.is_over.store(true, SeqCst);
            clients.into_iter().flat_map(|it| it.join().expect("no panic")).collect::<Vec<_>>()
        });
        // What was written and is lost shows here at last.
        let (mut last, end) = (client(rng), Instant::now() + LIMIT);
        for key in 0..KEYS as u8 {
            while !last.ask(Op::Read(key)) {
                assert!(Instant::now() < end, "nobody answers");
            }
        }
        seen.extend(last.seen);
        unknown += seen.iter().filter(|it| it.answered.is_none()).count();
        elections += terms.len() - 1;
        judged += judge(seen);
    }
    // Else little happened, and this shows nothing.
    assert!(
        judged > 1_000 && unknown > 5,
        "{judged} operations, of which {unknown} have no answer"
    );
    assert!(elections >= HISTORIES as usize, "{elections} elections");
    writeln!(std::io::stderr(), "COUNT raft_histories_judged={judged}").expect("stderr is open");
}
