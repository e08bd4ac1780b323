//! The clients, and the check that what they see is linearizable.
//!
//! For a list that only grows, that check is simple. All clients must agree on the item at each
//! position, and a request must see a list that is at least as long as any that was seen before the
//! request began.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raft_cluster::service::{Service, StopReason};
use tokio::time::{MissedTickBehavior, interval};

use crate::service::list::List;

const CLIENT_INTERVAL: Duration = Duration::from_millis(80);

#[derive(Default)]
pub(super) struct History(Mutex<State>);

#[derive(Default)]
struct State {
    /// The ID of the cluster under test. Clients leave nodes of other clusters alone.
    cluster: Option<u64>,
    /// The item at each position, counted from 1.
    items: BTreeMap<usize, String>,
    writes_begun: u64,
    may_have_forked: bool,
    refusals: u32,
    contradictions: u32,
}

impl State {
    /// Returns the length of the longest list that any client has seen.
    fn length(&self) -> usize {
        self.items.keys().next_back().copied().unwrap_or(0)
    }

    fn see(&mut self, position: usize, item: &str) {
        let known = self.items.entry(position).or_insert_with(|| item.to_owned());
        assert_eq!(known, item, "two clients saw different items at position {position}");
    }
}

impl History {
    pub(super) fn watch(&self, cluster: u64) {
        self.0.lock().cluster = Some(cluster);
    }

    pub(super) fn is_watched(&self, service: &Service<List>) -> bool {
        Some(service.cluster_id()) == self.0.lock().cluster
    }

    /// Ends the check for linearizability, because a documented limit may have been reached.
    pub(super) fn allow_fork(&self) {
        self.0.lock().may_have_forked = true;
    }

    pub(super) fn may_have_forked(&self) -> bool {
        self.0.lock().may_have_forked
    }

    /// Writes and reads until it is aborted. `served` is the last list from the node's folder.
    pub(super) async fn run_client(
        self: Arc<Self>,
        service: Arc<Service<List>>,
        served: Arc<Mutex<Vec<String>>>,
    ) {
        let mut ticks = interval(CLIENT_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            if !self.is_watched(&service) {
                continue;
            }
            if let Some(items) = self.read(&service).await {
                let mut served = served.lock();
                assert!(items.starts_with(&served), "node {} has taken back items", service.id());
                *served = items;
            }
            self.write(&service).await;
        }
    }

    /// Returns whether the write was acknowledged.
    pub(super) async fn write(&self, service: &Service<List>) -> bool {
        let length_before = self.0.lock().length();
        let item = self.new_item();
        let Ok(position) = service.propose(item.as_bytes()).await else { return false };
        let mut state = self.0.lock();
        if !state.may_have_forked {
            assert!(position > length_before, "node {} wrote into the past", service.id());
            state.see(position, &item);
        }
        true
    }

    fn new_item(&self) -> String {
        let mut state = self.0.lock();
        state.writes_begun += 1;
        state.writes_begun.to_string()
    }

    pub(super) async fn read(&self, service: &Service<List>) -> Option<Vec<String>> {
        let length_before = self.0.lock().length();
        let items = service.read(|list| list.items.clone()).await.ok()?;
        let mut state = self.0.lock();
        if !state.may_have_forked {
            assert!(items.len() >= length_before, "node {} lacks acknowledged items", service.id());
            for (position, item) in (1..).zip(&items) {
                state.see(position, item);
            }
        }
        Some(items)
    }

    pub(super) fn count_stop(&self, reason: &StopReason) {
        match reason {
            StopReason::Refused(_) => self.0.lock().refusals += 1,
            StopReason::Contradicted => self.0.lock().contradictions += 1,
            other => panic!("a node has stopped: {other}"),
        }
    }

    pub(super) fn summary(&self) -> String {
        let state = self.0.lock();
        let State { refusals, contradictions, may_have_forked, .. } = *state;
        format!(
            "{} items checked, {refusals} refusals, {contradictions} contradictions, limit \
             reached: {may_have_forked}",
            state.length()
        )
    }
}
