//! The state that the tasks share. Only the recorder changes the histories.

use metrics::Metrics;
use parking_lot::RwLock;

use crate::config::Config;
use crate::history::{History, State, Update};
use crate::page;

#[derive(Debug)]
pub(crate) struct Board {
    pub(crate) config: Config,
    /// The histories, in the order of `config.sites`. This lock is never held during I/O.
    pub(crate) histories: RwLock<Vec<History>>,
    /// The rendered page, and the hub that sends its changes to the visitors.
    pub(crate) live: live_page::Board,
    pub(crate) metrics: Metrics,
}

impl Board {
    pub(crate) fn new(config: Config, histories: Vec<History>) -> Self {
        let live = live_page::Board::default();
        live.show(page::parts(&config, &histories));
        Self { config, histories: RwLock::new(histories), live, metrics: Metrics::default() }
    }

    /// Adds a stored batch to the histories, and renders the page once for all visitors.
    pub(crate) fn show(&self, first_sequence: u64, batch: Vec<Update>) {
        let mut histories = self.histories.write();
        for (sequence, update) in (first_sequence..).zip(batch) {
            histories[update.site].push(sequence, update.check);
        }
        // Rendering takes longer, and needs only a read lock, which requests can share.
        drop(histories);
        let parts = page::parts(&self.config, &self.histories.read());
        self.live.show(parts);
    }

    /// Returns the names of the sites that are down.
    pub(crate) fn down_sites(&self) -> Vec<String> {
        let histories = self.histories.read();
        let sites = self.config.sites.iter().zip(histories.iter());
        let down = sites.filter(|(_, history)| history.state() == State::Down);
        down.map(|(site, _)| site.name.clone()).collect()
    }

    /// Returns the sequence number of the oldest check that is still in some history.
    pub(crate) fn oldest_sequence(&self) -> u64 {
        self.histories.read().iter().filter_map(History::oldest_sequence).min().unwrap_or(0)
    }
}
