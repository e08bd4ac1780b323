//! What the operator expects of the cluster, given what has been done to it.

use std::time::Duration;

use raft_cluster::NodeId;
use raft_cluster::service::Service;
use tokio::time::{Instant, interval};

use super::Operator;
use super::host::{Contents, FOUNDERS, Host, Standing};
use crate::service::list::List;
use crate::service::{TIMEOUT, until};

impl Operator {
    /// Records which runs of their peers the nodes have been connected to.
    pub(super) fn note_witnesses(&mut self) {
        for host in self.hosts.values_mut().filter(|host| host.runs_intact()) {
            for member in host.service().map(|service| service.members()).unwrap_or_default() {
                if let Some(Ok(run)) = member.info.map(|info| info.parse()) {
                    host.runs_seen.insert(member.id, run);
                }
            }
        }
    }

    /// Returns whether node `id` could take part in the cluster with a folder from after `last_run`.
    pub(super) fn may_go_unnoticed(&self, id: NodeId, last_run: u64) -> bool {
        if is_wiped_founder(id, last_run) {
            return false;
        }
        let is_of_this_cluster = |host: &&Host| {
            host.started_from().is_some_and(|contents| contents != Contents::SecondCluster)
        };
        let mut peers = self.hosts.values().filter(is_of_this_cluster);
        let all_know_better = peers.all(|peer| knows_better(peer, id, last_run));
        !all_know_better || self.reachable_witness(id, last_run).is_none()
    }

    /// Checks that a node on an outdated folder stops, if a member that knows better can reach it.
    pub(super) async fn check_refusal(&self, id: NodeId, last_run: u64) {
        let Some(witness) = self.reachable_witness(id, last_run) else { return };
        let is_harmless = || {
            let Some(service) = self.hosts[&id].service() else { return true };
            // Three wiped founders may have founded a cluster of their own.
            let is_stranger = service.cluster_id() != 0 && !self.history.is_watched(service);
            // After a fork, the witness may have a reason of its own to stop.
            is_stranger || witness.service().is_none()
        };
        until("the outdated folder is refused", is_harmless).await;
    }

    /// Returns a member that dials node `id`, gets through, and knows that its folder is outdated.
    fn reachable_witness(&self, id: NodeId, last_run: u64) -> Option<&Host> {
        let is_member = |host: &Host| matches!(host.standing, Standing::Joining | Standing::Voter);
        if !is_member(&self.hosts[&id]) {
            return None;
        }
        self.hosts.values().filter(|host| host.id != id && is_member(host)).find(|host| {
            let is_reachable = self.cut_off.contains(&host.id) == self.cut_off.contains(&id);
            let dials = host.service().is_some_and(|service| lists(service, id));
            is_reachable && dials && knows_better(host, id, last_run)
        })
    }

    pub(super) async fn check_that_intact_nodes_run(&self) {
        if self.history.may_have_forked() {
            return;
        }
        for host in self.hosts.values().filter(|host| host.runs_intact()) {
            if let (Some(service), None) = (host.started_service(), host.service()) {
                panic!("the intact node {} has stopped: {}", host.id, service.stopped().await);
            }
        }
    }

    /// Checks, after a removal, that the nodes that are running still form a majority.
    pub(super) async fn check_that_the_rest_works(&self) {
        if self.history.may_have_forked() || !self.cut_off.is_empty() {
            return;
        }
        if let Some(service) = self.running_voters().next() {
            let write = async || self.history.write(service).await;
            eventually("a write succeeds after the removal", write).await;
        }
    }

    pub(super) async fn check_that_an_intact_majority_works(&self) {
        // This assumes the worst of every node whose membership is uncertain.
        let may_vote =
            |host: &&Host| !matches!(host.standing, Standing::Unused | Standing::Removed);
        let lost = self.hosts.values().filter(may_vote).filter(|host| !host.runs_intact());
        if self.running_voters().count() <= lost.count() {
            return;
        }
        for service in self.running_voters() {
            let write_and_read = async || {
                self.history.write(service).await && self.history.read(service).await.is_some()
            };
            eventually("the intact majority works", write_and_read).await;
        }
    }

    /// Checks that no two nodes that count each other as members keep serving different histories.
    pub(super) async fn check_that_nodes_agree_or_stop(&self) {
        let agree = async || {
            let mut answers = Vec::new();
            let services = self.hosts.values().filter_map(Host::service);
            for service in services.filter(|service| self.history.is_watched(service)) {
                if let Some(items) = self.history.read(service).await {
                    answers.push((service, items));
                }
            }
            // The reads came one after the other, so each must extend the earlier ones.
            answers.iter().enumerate().all(|(number, (node, items))| {
                answers[..number].iter().all(|(earlier, earlier_items)| {
                    let are_peers = lists(node, earlier.id()) && lists(earlier, node.id());
                    !are_peers || items.starts_with(earlier_items)
                })
            })
        };
        eventually("all nodes that still serve agree", agree).await;
    }

    fn running_voters(&self) -> impl Iterator<Item = &Service<List>> {
        let hosts = self.hosts.values().filter(|host| host.runs_as_voter());
        hosts.filter_map(Host::started_service).map(|service| &**service)
    }
}

/// Every member knows the founders' disks, without having met them.
fn is_wiped_founder(id: NodeId, last_run: u64) -> bool {
    last_run == 0 && FOUNDERS.contains(&id)
}

/// Returns whether `peer` must refuse a folder of node `id` that ends with `last_run`.
fn knows_better(peer: &Host, id: NodeId, last_run: u64) -> bool {
    let has_seen_later_run = peer.runs_seen.get(&id).is_some_and(|run| *run > last_run);
    peer.runs_intact() && (has_seen_later_run || is_wiped_founder(id, last_run))
}

fn lists(service: &Service<List>, id: NodeId) -> bool {
    service.members().iter().any(|member| member.id == id)
}

/// Repeats an attempt until it succeeds, and panics if that takes longer than [`TIMEOUT`].
async fn eventually(what: &str, attempt: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    let mut ticks = interval(Duration::from_millis(50));
    while !attempt().await {
        assert!(Instant::now() < deadline, "timed out before {what}");
        ticks.tick().await;
    }
}
