//! A random operator, who combines everything that can be done to a cluster, in any order: stops,
//! crashes and restarts (of removed nodes too), membership changes, partitions, lost logs, wiped,
//! swapped and old folders, and a second cluster on the same addresses.
//!
//! Every node has a client that writes and reads all the time. The test checks that
//!
//! - the clients' history is linearizable, so nothing that was acknowledged is missing,
//! - a node on its own intact folder never stops, and one that has lost data does,
//! - a removal that was accepted leaves a cluster that works, and
//! - an intact majority comes back, whatever runs on the other addresses.
//!
//! The README names one limit: a folder that has lost data is accepted by peers that do not know
//! better. Once that may have happened, the test checks only that no node takes back what it has
//! served, and that nodes stop instead of disagreeing.
//!
//! `CHAOS_SECONDS` sets how long it runs, and `SEED` repeats the choices of one episode.

mod checks;
mod history;
mod host;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use fastrand::Rng;
use raft_cluster::NodeId;
use raft_cluster::service::{Error, StartError};
use tokio::runtime::Builder;
use tokio::time::{sleep, timeout};

use crate::service::links::Links;
use crate::service::{until, within};
use history::History;
use host::{Contents, FOUNDERS, Folder, Host, Standing};

const MAX_NODES: NodeId = 7;
const STEPS_PER_EPISODE: usize = 25;
/// Episodes mostly wait, so several run at once.
const CONCURRENT_EPISODES: usize = 3;

#[test]
fn a_random_operator_cannot_split_a_cluster_or_lose_a_write() {
    let number = |name| env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    if let Some(seed) = number("SEED") {
        return run_episode(seed);
    }
    let end = Instant::now() + Duration::from_secs(number("CHAOS_SECONDS").unwrap_or(15));
    thread::scope(|scope| {
        for _ in 0..CONCURRENT_EPISODES {
            scope.spawn(|| {
                while Instant::now() < end {
                    run_episode(fastrand::u64(..));
                }
            });
        }
    });
}

fn run_episode(seed: u64) {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let mut operator = Operator::new(seed).await;
        while operator.steps.len() < STEPS_PER_EPISODE {
            operator.take_random_step().await;
        }
        operator.recover().await;
        for id in 1..=MAX_NODES {
            operator.host(id).stop().await;
        }
    });
}

struct Operator {
    seed: u64,
    rng: Rng,
    hosts: BTreeMap<NodeId, Host>,
    links: Arc<Links>,
    /// The nodes on one side of the partition. It is empty if there is none.
    cut_off: BTreeSet<NodeId>,
    history: Arc<History>,
    /// What has been done so far.
    steps: Vec<String>,
}

impl Operator {
    /// Founds a cluster and stops it, which leaves the folders of the second cluster. Then founds
    /// the cluster under test on the same addresses.
    async fn new(seed: u64) -> Self {
        let links = Arc::new(Links::default());
        let history = Arc::new(History::default());
        let hosts = Host::create_all(MAX_NODES, &links, &history).await;
        let rng = Rng::with_seed(seed);
        let cut_off = BTreeSet::new();
        let mut operator = Self { seed, rng, hosts, links, cut_off, history, steps: Vec::new() };

        operator.found(|host| host.of_second_cluster.clone()).await;
        for id in FOUNDERS {
            operator.host(id).stop().await;
        }
        operator.found(|host| host.folder.clone()).await;
        operator.history.watch(operator.hosts[&1].service().unwrap().cluster_id());
        operator.check_that_an_intact_majority_works().await;
        operator
    }

    async fn found(&mut self, folder_of: impl Fn(&Host) -> Folder) {
        for id in FOUNDERS {
            let host = self.host(id);
            host.start(folder_of(host)).unwrap();
        }
        for id in FOUNDERS {
            within(self.hosts[&id].service().unwrap().caught_up()).await.unwrap();
        }
    }

    fn host(&mut self, id: NodeId) -> &mut Host {
        self.hosts.get_mut(&id).unwrap()
    }

    /// Picks one of the nodes that have ever been added, and that meet the condition.
    fn pick(&mut self, condition: impl Fn(&Host) -> bool) -> Option<NodeId> {
        let used = self.hosts.values().filter(|host| host.standing != Standing::Unused);
        let candidates: Vec<_> = used.filter(|host| condition(host)).map(|host| host.id).collect();
        self.rng.choice(candidates)
    }

    /// Takes a step unless the chosen one is impossible, and then lets the cluster run for a while.
    async fn take_random_step(&mut self) {
        let is_taken = match self.rng.u8(..100) {
            0..10 => self.stop().await,
            10..14 => self.crash().await,
            14..38 => self.start().await,
            38..43 => self.add().await,
            43..50 => self.remove_any().await,
            50..57 => self.replace().await,
            57..64 => self.change_partition(),
            64..70 => self.lose_log().await,
            70..74 => self.replace_folder().await,
            74..77 => self.roll_back_unnoticed().await,
            77..90 => self.start_on_wrong_folder().await,
            _ => {
                self.recover().await;
                Some(())
            }
        };
        if is_taken.is_some() {
            let pause = Duration::from_millis(self.rng.u64(..700));
            self.watch_for(pause).await;
        }
    }

    #[expect(clippy::disallowed_methods, reason = "real nodes need real time")]
    async fn watch_for(&mut self, duration: Duration) {
        sleep(duration).await;
        self.note_witnesses();
        self.check_that_intact_nodes_run().await;
    }

    async fn stop(&mut self) -> Option<()> {
        let id = self.pick(Host::is_started)?;
        self.steps.push(format!("stop {id}"));
        self.host(id).stop().await;
        if self.rng.bool() {
            self.host(id).back_up();
        }
        Some(())
    }

    async fn crash(&mut self) -> Option<()> {
        let id = self.pick(Host::runs_intact)?;
        self.steps.push(format!("crash {id}"));
        self.host(id).crash().await;
        Some(())
    }

    async fn start(&mut self) -> Option<()> {
        let id = self.pick(|host| host.service().is_none())?;
        self.steps.push(format!("start {id}"));
        self.restart(id).await;
        Some(())
    }

    /// Restores a node's folder while only a peer that has missed its last writes is running. Single
    /// steps would seldom come in this order, which makes the cluster's history fork.
    async fn roll_back_unnoticed(&mut self) -> Option<()> {
        const TIME_TO_WRITE: Duration = Duration::from_millis(1500);

        let restored = self.pick(Host::runs_as_voter)?;
        let unaware = self.pick(|host| host.runs_as_voter() && host.id != restored)?;
        self.steps.push(format!("roll back {restored} while only {unaware} runs"));
        self.host(unaware).stop().await;
        self.host(restored).stop().await;
        self.host(restored).back_up();
        self.restart(restored).await;
        self.watch_for(TIME_TO_WRITE).await;

        for id in 1..=MAX_NODES {
            self.host(id).stop().await;
        }
        self.restart_on(restored, self.hosts[&restored].old_copy()?).await;
        self.restart(unaware).await;
        self.watch_for(TIME_TO_WRITE).await;
        Some(())
    }

    /// Starts a node from the folder in its configuration.
    async fn restart(&mut self, id: NodeId) {
        self.restart_on(id, self.hosts[&id].folder.clone()).await;
    }

    /// Starts a node from a folder, and checks that it is refused if it should be.
    async fn restart_on(&mut self, id: NodeId, folder: Folder) {
        self.host(id).stop().await;
        let contents = folder.contents;
        if let Contents::Outdated { last_run } = contents
            && self.may_go_unnoticed(id, last_run)
        {
            self.steps.push("(writes may be lost from here on)".into());
            self.history.allow_fork();
        }
        let started = self.host(id).start(folder);
        match contents {
            Contents::Current | Contents::SecondCluster => started.unwrap(),
            Contents::Outdated { last_run } => {
                started.unwrap();
                self.check_refusal(id, last_run).await;
            }
            Contents::NoLog => assert!(matches!(started, Err(StartError::DataLost(_)))),
            Contents::OtherNode => assert!(started.is_err()),
        }
    }

    async fn start_on_wrong_folder(&mut self) -> Option<()> {
        let id = self.pick(|_| true)?;
        let folder = match self.rng.u8(..5) {
            0 => Folder::empty(),
            1 => self.hosts[&id].old_copy()?,
            2 => {
                let other = self.pick(|host| host.id != id && host.folder.is_current())?;
                Folder { contents: Contents::OtherNode, ..self.hosts[&other].folder.clone() }
            }
            _ if FOUNDERS.contains(&id) => self.hosts[&id].of_second_cluster.clone(),
            _ => return None,
        };
        self.steps.push(format!("start {id} on a wrong folder: {:?}", folder.contents));
        self.restart_on(id, folder).await;
        Some(())
    }

    /// Wipes a node's folder, or restores an old copy of it.
    async fn replace_folder(&mut self) -> Option<()> {
        let id = self.pick(|_| true)?;
        let folder =
            if self.rng.u8(..3) == 0 { Folder::empty() } else { self.hosts[&id].old_copy()? };
        self.steps.push(format!("replace the folder of {id}: {:?}", folder.contents));
        self.host(id).stop().await;
        self.host(id).folder = folder;
        Some(())
    }

    async fn lose_log(&mut self) -> Option<()> {
        let id = self.pick(|host| host.folder.is_current())?;
        self.steps.push(format!("{id} loses its log, and is started"));
        let host = self.host(id);
        host.stop().await;
        fs::remove_dir_all(host.folder.path().join("log")).unwrap();
        host.folder.contents = Contents::NoLog;
        self.restart(id).await;
        Some(())
    }

    async fn add(&mut self) -> Option<()> {
        let id = self.hosts.values().find(|host| host.standing == Standing::Unused)?.id;
        let via = self.pick(Host::runs_as_voter)?;
        let service = Arc::clone(self.hosts[&via].service()?);
        let result = service.add_member(id, &self.hosts[&id].address).await;
        self.steps.push(format!("add {id} through {via}: {result:?}"));
        if !matches!(result, Ok(()) | Err(Error::Unknown)) {
            return Some(());
        }
        self.host(id).standing = Standing::Joining;
        self.restart(id).await;

        let is_voter = || {
            let status = service.status().filter(|status| status.commit == status.last.index);
            status.is_some_and(|status| status.members.is_voter(id))
        };
        if timeout(Duration::from_secs(2), until("it votes", is_voter)).await.is_ok() {
            self.host(id).standing = Standing::Voter;
        }
        Some(())
    }

    /// Replaces a member as if its machine had died, so that it does not learn of its removal.
    async fn replace(&mut self) -> Option<()> {
        let id = self.pick(|host| host.standing == Standing::Voter)?;
        self.steps.push(format!("stop {id}, to replace it"));
        self.host(id).stop().await;
        self.add().await?;
        self.remove(id).await
    }

    async fn remove_any(&mut self) -> Option<()> {
        let id = self.pick(|host| host.standing != Standing::Removed)?;
        self.remove(id).await
    }

    async fn remove(&mut self, id: NodeId) -> Option<()> {
        let via = self.pick(Host::runs_as_voter)?;
        let service = Arc::clone(self.hosts[&via].service()?);
        // Otherwise its addition may still be on the way, and overtake the removal.
        service.members().iter().find(|member| member.id == id)?;
        let result = service.remove_member(id).await;
        self.steps.push(format!("remove {id} through {via}: {result:?}"));
        let standing = &mut self.host(id).standing;
        match result {
            Ok(()) => {
                *standing = Standing::Removed;
                self.check_that_the_rest_works().await;
            }
            Err(Error::Unknown) => *standing = Standing::Leaving,
            Err(_) => {}
        }
        Some(())
    }

    /// Heals the partition if there is one, and otherwise cuts off one or two nodes.
    fn change_partition(&mut self) -> Option<()> {
        if self.cut_off.is_empty() {
            self.cut_off = [self.pick(|_| true)?, self.pick(|_| true)?].into();
            for &inside in &self.cut_off {
                for outside in (1..=MAX_NODES).filter(|id| !self.cut_off.contains(id)) {
                    self.links.block(inside, outside);
                    self.links.block(outside, inside);
                }
            }
        } else {
            self.heal();
        }
        self.steps.push(format!("cut off {:?}", self.cut_off));
        Some(())
    }

    fn heal(&mut self) {
        self.cut_off.clear();
        self.links.heal();
    }

    /// Heals the network and starts every intact folder, including those of removed nodes. Whatever
    /// runs on the other addresses keeps running.
    async fn recover(&mut self) {
        self.steps.push("recover".into());
        self.heal();
        while let Some(id) = self.pick(|host| host.folder.is_current() && !host.runs_intact()) {
            self.restart(id).await;
        }
        if self.history.may_have_forked() {
            self.check_that_nodes_agree_or_stop().await;
        } else {
            self.check_that_an_intact_majority_works().await;
        }
    }
}

impl Drop for Operator {
    fn drop(&mut self) {
        if thread::panicking() {
            eprintln!("SEED={} failed after:\n  {}", self.seed, self.steps.join("\n  "));
        } else {
            println!("SEED={} passed: {}", self.seed, self.history.summary());
        }
    }
}
