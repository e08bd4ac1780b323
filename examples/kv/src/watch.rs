//! Watches: a client receives each change of a range of keys once, in the order of the revisions.
//!
//! Nothing is pushed to a watch. It remembers the next revision that it needs, and reads the
//! store's history from there whenever the store has changed and the client has capacity. A slow
//! client therefore neither blocks writes nor fills a queue, and a node that skips many commands by
//! installing a snapshot skips no event. A watch is canceled if it starts at a compacted revision,
//! or falls so far behind that the store has dropped a revision that it needs.

use std::collections::BTreeMap;
use std::future::ready;
use std::ops::RangeBounds;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt as _};
use prost::Message as _;
use tokio::select;
use tokio::sync::{SemaphorePermit, mpsc};
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use tonic::Status;

use crate::error::Error;
use crate::node::Node;
use crate::proto::etcd::watch_create_request::FilterType;
use crate::proto::etcd::watch_request::Action;
use crate::proto::etcd::{Event, WatchCreateRequest, WatchRequest, WatchResponse};
use crate::store::{Change, KeyRange, Store};

/// The number of watches that one node serves.
pub(crate) const MAX_WATCHES: usize = 10_000;
/// The maximum size of the request that creates a watch, which the watch keeps in memory.
const MAX_REQUEST_BYTES: usize = 8 << 10;
/// How often a watch that asked for it is told the current revision. Without that, the client of a
/// quiet watch would resume at an old revision, which may have been compacted.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// The size at which a response stops taking events from further revisions. The events of one
/// revision are never split, so a response can be larger.
const RESPONSE_BYTES: usize = 256 << 10;
/// The ID in a response that is about the whole stream, or about a watch that was refused.
const NO_WATCH: i64 = -1;
/// The ID in a request that leaves the choice to the node.
const ANY_ID: i64 = 0;

/// Starts the task that serves one client's stream. It ends when the responses are dropped.
pub(crate) fn spawn(
    node: Arc<Node>,
    requests: impl Stream<Item = Result<WatchRequest, Status>> + Send + 'static,
    requires_leader: bool,
) -> BoxStream<'static, Result<WatchResponse, Status>> {
    let (responses, mut receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let status = select! {
            Err(status) = serve(&node, requests, &responses) => status,
            error = node.stream_interrupted(requires_leader) => error.into(),
            () = responses.closed() => return,
        };
        // This fails only if the client has gone.
        let _ = responses.send(Err(status)).await;
    });
    stream::poll_fn(move |context| receiver.poll_recv(context)).boxed()
}

/// Handles the requests of one stream and sends its responses, until the client has gone.
async fn serve(
    node: &Node,
    requests: impl Stream<Item = Result<WatchRequest, Status>>,
    responses: &mpsc::Sender<Result<WatchResponse, Status>>,
) -> Result<(), Status> {
    // A node that has just started must catch up first, or a watch would start at an old revision.
    node.read_local().await?;
    let mut stores = node.stores.clone();
    let mut watches = Watches::new(node);
    // A client may close its half of the stream and keep listening.
    let mut requests = pin!(requests.chain(stream::pending()));
    // The timer is created once, so that writes, which also wake this loop, do not postpone it.
    let mut timer = interval_at(Instant::now() + PROGRESS_INTERVAL, PROGRESS_INTERVAL);
    timer.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut may_have_more = false;
    // Each iteration sends at most one response. It waits for capacity in the channel before it
    // takes a clone of the store, so that a slow client does not keep an old store in memory.
    while let Ok(slot) = responses.reserve().await {
        let mut reply = None;
        select! {
            Some(request) = requests.next() => reply = watches.handle(request?),
            changed = stores.changed() => changed.map_err(|_| Error::Stopped)?,
            _ = timer.tick() => watches.schedule_progress(),
            // After a response, look for the next one without waiting for a change.
            () = ready(()), if may_have_more => {}
        }
        let store = Arc::clone(&stores.borrow_and_update());
        let response = reply.or_else(|| watches.next_response(&store));
        may_have_more = response.is_some();
        if let Some(response) = response {
            slot.send(Ok(response));
        }
    }
    Ok(())
}

/// The watches of one stream.
struct Watches<'a> {
    node: &'a Node,
    by_id: BTreeMap<i64, Watch<'a>>,
    next_id: i64,
    /// The watches take turns, so that a busy one cannot starve the others. This ID is next.
    turn: i64,
    /// Whether the client is waiting for a progress notification that covers all its watches.
    progress_pending: bool,
}

struct Watch<'a> {
    request: WatchCreateRequest,
    /// All events before this revision have been sent.
    next_revision: i64,
    /// Whether its first revision had already been compacted when it was created.
    starts_too_early: bool,
    /// Whether the periodic progress notification of this watch is waiting to be sent.
    progress_pending: bool,
    _permit: SemaphorePermit<'a>,
}

impl<'a> Watches<'a> {
    fn new(node: &'a Node) -> Self {
        Self { node, by_id: BTreeMap::new(), next_id: 0, turn: 0, progress_pending: false }
    }

    /// Handles a request, and returns the reply if one is due at once.
    fn handle(&mut self, request: WatchRequest) -> Option<WatchResponse> {
        let store = self.node.store();
        let revision = store.revision();
        match request.action? {
            Action::CreateRequest(request) => {
                let response = match self.create(request, &store) {
                    Ok(id) => self.response(id, revision),
                    Err(reason) => WatchResponse {
                        canceled: true,
                        cancel_reason: reason.to_owned(),
                        ..self.response(NO_WATCH, revision)
                    },
                };
                Some(WatchResponse { created: true, ..response })
            }
            Action::CancelRequest(request) => {
                self.by_id.remove(&request.watch_id)?;
                Some(WatchResponse { canceled: true, ..self.response(request.watch_id, revision) })
            }
            Action::ProgressRequest(_) => {
                self.progress_pending = true;
                None
            }
        }
    }

    /// Adds a watch, and returns its ID or the reason for refusing it.
    fn create(
        &mut self,
        mut request: WatchCreateRequest,
        store: &Store,
    ) -> Result<i64, &'static str> {
        // As in etcd, an empty key stands for the smallest one, a single zero byte.
        if request.key.is_empty() {
            request.key = vec![0].into();
        }
        if request.encoded_len() > MAX_REQUEST_BYTES {
            return Err("etcdserver: request is too large");
        }
        if !KeyRange::new(&request.key, &request.range_end).contains(&request.key) {
            return Err("mvcc: watcher range is empty");
        }
        let permit =
            self.node.watches.try_acquire().map_err(|_| "etcdserver: too many requests")?;
        let id = self.assign_id(request.watch_id)?;
        let next_revision =
            if request.start_revision > 0 { request.start_revision } else { store.revision() + 1 };
        let watch = Watch {
            request,
            next_revision,
            starts_too_early: next_revision < store.compacted(),
            progress_pending: false,
            _permit: permit,
        };
        self.by_id.insert(id, watch);
        Ok(id)
    }

    /// Returns the ID that the client asked for, or the next free one for [`ANY_ID`].
    fn assign_id(&mut self, requested: i64) -> Result<i64, &'static str> {
        if requested != ANY_ID {
            if self.by_id.contains_key(&requested) {
                return Err("mvcc: duplicate watch ID provided on the WatchStream");
            }
            return Ok(requested);
        }
        while self.by_id.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        let id = self.next_id;
        self.next_id += 1;
        Ok(id)
    }

    /// Schedules a progress notification for each watch that asked for periodic ones.
    fn schedule_progress(&mut self) {
        for watch in self.by_id.values_mut() {
            watch.progress_pending = watch.request.progress_notify;
        }
    }

    /// Returns the next response, or `None` if the client knows everything in `store`.
    fn next_response(&mut self, store: &Store) -> Option<WatchResponse> {
        let turn = self.turn;
        let found = self.poll(turn.., store).or_else(|| self.poll(..turn, store));
        if let Some(response) = found {
            self.turn = response.watch_id.wrapping_add(1);
            if response.canceled {
                self.by_id.remove(&response.watch_id);
            }
            return Some(response);
        }
        // A progress notification tells the client that it has all events up to a revision, and
        // Kubernetes relies on that to serve lists from its cache. It is therefore sent only when
        // no watch has events left.
        if self.progress_pending && self.by_id.values().all(|watch| watch.is_in_sync_with(store)) {
            self.progress_pending = false;
            return Some(self.response(NO_WATCH, store.revision()));
        }
        None
    }

    /// Returns the response of the first watch among `ids` that has one.
    fn poll(&mut self, ids: impl RangeBounds<i64>, store: &Store) -> Option<WatchResponse> {
        for (id, watch) in self.by_id.range_mut(ids) {
            let mut response = WatchResponse { watch_id: *id, ..WatchResponse::default() };
            let Some(events) = watch.read_events(store) else {
                response.header = Some(self.node.header(store.revision()));
                response.canceled = true;
                response.compact_revision = store.compacted();
                return Some(response);
            };
            response.events = events;
            let is_progress_due = watch.progress_pending && watch.is_in_sync_with(store);
            if !response.events.is_empty() || is_progress_due {
                watch.progress_pending = false;
                response.header = Some(self.node.header(watch.next_revision - 1));
                return Some(response);
            }
        }
        None
    }

    fn response(&self, watch_id: i64, revision: i64) -> WatchResponse {
        let header = Some(self.node.header(revision));
        WatchResponse { header, watch_id, ..WatchResponse::default() }
    }
}

impl Watch<'_> {
    /// Reads the next events from the history, and moves past them. Returns `None` if they have
    /// been compacted.
    fn read_events(&mut self, store: &Store) -> Option<Vec<Event>> {
        if self.starts_too_early {
            return None;
        }
        let mut events = Vec::new();
        let mut bytes = 0;
        for (revision, changes) in store.changes_from(self.next_revision)? {
            for change in changes.iter().filter(|change| self.wants(change)) {
                let mut event = change.event(revision);
                if self.request.prev_kv {
                    event.prev_kv = change.before.as_deref().cloned();
                }
                bytes += event.encoded_len();
                events.push(event);
            }
            if bytes > RESPONSE_BYTES {
                self.next_revision = revision + 1;
                return Some(events);
            }
        }
        self.next_revision = self.next_revision.max(store.revision() + 1);
        Some(events)
    }

    fn wants(&self, change: &Change) -> bool {
        let filter = if change.after.is_some() { FilterType::Noput } else { FilterType::Nodelete };
        KeyRange::new(&self.request.key, &self.request.range_end).contains(&change.key)
            && !self.request.filters.contains(&filter.into())
    }

    /// Returns whether the watch has sent all events in `store`, and is not ahead of it.
    ///
    /// A watch that a client has moved here from another node can be ahead of this node. Reporting
    /// this node's older revision would make the client resume there and receive events twice.
    fn is_in_sync_with(&self, store: &Store) -> bool {
        self.next_revision == store.revision() + 1
    }
}
