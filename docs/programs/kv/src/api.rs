//! etcd's services for keys, watches and leases. gRPC and the JSON gateway both call these methods.

use std::sync::Arc;
use std::task::{Poll, ready};

use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt as _, Stream, StreamExt as _};
use tokio::task::spawn_blocking;
use tonic::{Request, Response, Status, Streaming, async_trait};

use crate::error::Error;
use crate::node::Node;
use crate::proto::etcd::kv_server::Kv;
use crate::proto::etcd::lease_server::Lease;
use crate::proto::etcd::request_op::Op;
use crate::proto::etcd::response_op::OpResult;
use crate::proto::etcd::watch_server::Watch;
use crate::proto::etcd::{
    CompactionRequest, DeleteRangeRequest, DeleteRangeResponse, Empty, HeaderResponse,
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesResponse, LeaseResponse,
    LeaseRevokeRequest, LeaseStatus, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, RequestOp, ResponseHeader, TxnRequest, TxnResponse,
    WatchRequest, WatchResponse,
};
use crate::proto::internal::LeaseCall;
use crate::proto::internal::command::Operation;
use crate::{lease, store, watch};

/// The shortest and the longest lease, in seconds. A shorter one is extended, as in etcd.
const MIN_TTL: i64 = 2;
const MAX_TTL: i64 = 9_000_000_000;
/// A client renews all its leases on one stream, so several must be in flight at once.
const CONCURRENT_RENEWALS: usize = 64;

pub(crate) type Reply<T> = Result<Response<T>, Status>;
pub(crate) type Replies<T> = BoxStream<'static, Result<T, Status>>;

#[derive(Clone)]
pub(crate) struct Api {
    pub(crate) node: Arc<Node>,
}

#[async_trait]
impl Kv for Api {
    async fn put(&self, request: Request<PutRequest>) -> Reply<PutResponse> {
        let (header, result) =
            self.run_as_transaction(Op::RequestPut(request.into_inner())).await?;
        let Some(OpResult::ResponsePut(put)) = result else { unreachable!("this was a put") };
        Ok(Response::new(PutResponse { header, ..put }))
    }

    async fn delete_range(
        &self,
        request: Request<DeleteRangeRequest>,
    ) -> Reply<DeleteRangeResponse> {
        let (header, result) =
            self.run_as_transaction(Op::RequestDeleteRange(request.into_inner())).await?;
        let Some(OpResult::ResponseDeleteRange(deleted)) = result else {
            unreachable!("this was a delete")
        };
        Ok(Response::new(DeleteRangeResponse { header, ..deleted }))
    }

    async fn txn(&self, request: Request<TxnRequest>) -> Reply<TxnResponse> {
        Ok(Response::new(self.transaction(request.into_inner()).await?))
    }

    async fn range(&self, request: Request<RangeRequest>) -> Reply<RangeResponse> {
        let request = request.into_inner();
        if request.key.is_empty() {
            return Err(Error::EmptyKey.into());
        }
        let store = if request.serializable {
            self.node.read_local().await?
        } else {
            self.node.read().await?
        };
        let header = Some(self.node.header(store.revision()));
        let response = if request.range_end.is_empty() && request.revision <= 0 {
            store.range(&request)?
        } else {
            // This may visit millions of keys, which would stall the other tasks on this thread.
            spawn_blocking(move || store.range(&request)).await.map_err(|_| Error::Stopped)??
        };
        Ok(Response::new(RangeResponse { header, ..response }))
    }

    async fn compact(&self, request: Request<CompactionRequest>) -> Reply<HeaderResponse> {
        let applied = self.node.write(Operation::Compact(request.into_inner())).await?;
        Ok(self.only_header(applied.revision))
    }
}

#[async_trait]
impl Watch for Api {
    type WatchStream = Replies<WatchResponse>;

    async fn watch(&self, request: Request<Streaming<WatchRequest>>) -> Reply<Self::WatchStream> {
        let requires_leader = requires_leader(&request);
        let node = Arc::clone(&self.node);
        Ok(Response::new(watch::spawn(node, request.into_inner(), requires_leader)))
    }
}

#[async_trait]
impl Lease for Api {
    type LeaseKeepAliveStream = Replies<LeaseResponse>;

    async fn lease_grant(&self, request: Request<LeaseGrantRequest>) -> Reply<LeaseResponse> {
        let request = request.into_inner();
        if request.ttl > MAX_TTL {
            return Err(Error::TtlTooLarge.into());
        }
        self.node.check_quota()?;
        // A random ID is chosen before the command enters the log, so all nodes use the same one.
        let id = if request.id == 0 { fastrand::i64(1..) } else { request.id };
        let ttl = request.ttl.max(MIN_TTL);
        let applied = self.node.write(Operation::Grant(LeaseGrantRequest { ttl, id })).await?;
        let header = Some(self.node.header(applied.revision));
        Ok(Response::new(LeaseResponse { header, id, ttl }))
    }

    async fn lease_revoke(&self, request: Request<LeaseRevokeRequest>) -> Reply<HeaderResponse> {
        let applied = self.node.write(Operation::Revoke(request.into_inner())).await?;
        Ok(self.only_header(applied.revision))
    }

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> Reply<Self::LeaseKeepAliveStream> {
        let requires_leader = requires_leader(&request);
        Ok(Response::new(self.keep_alive(request.into_inner(), requires_leader)))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<LeaseTimeToLiveRequest>,
    ) -> Reply<LeaseTimeToLiveResponse> {
        let LeaseTimeToLiveRequest { id, keys } = request.into_inner();
        let mut response = lease::ask_leader(&self.node, LeaseCall { id, renew: false }).await?;
        // The keys may be large, so they are read here and not in the task that renews all leases.
        if keys && response.ttl >= 0 {
            let store = self.node.read().await?;
            if let Some(lease) = store.leases().get(&id) {
                response.keys = lease.keys.iter().cloned().collect();
            }
        }
        Ok(Response::new(response))
    }

    async fn lease_leases(&self, _: Request<Empty>) -> Reply<LeaseLeasesResponse> {
        let store = self.node.read().await?;
        let leases = store.leases().keys().map(|id| LeaseStatus { id: *id }).collect();
        let header = Some(self.node.header(store.revision()));
        Ok(Response::new(LeaseLeasesResponse { header, leases }))
    }
}

impl Api {
    async fn transaction(&self, request: TxnRequest) -> Result<TxnResponse, Error> {
        store::validate(&request)?;
        if store::has_puts(&request) {
            self.node.check_quota()?;
        }
        let applied = self.node.write(Operation::Txn(request)).await?;
        let header = Some(self.node.header(applied.revision));
        Ok(TxnResponse { header, ..applied.txn.unwrap_or_default() })
    }

    /// Runs a put or a delete as a transaction with one operation.
    async fn run_as_transaction(
        &self,
        op: Op,
    ) -> Result<(Option<ResponseHeader>, Option<OpResult>), Error> {
        let success = vec![RequestOp { op: Some(op) }];
        let mut response =
            self.transaction(TxnRequest { success, ..TxnRequest::default() }).await?;
        Ok((response.header, response.responses.pop().and_then(|response| response.op_result)))
    }

    /// Renews the lease of each request. A TTL of zero in the response says that it has ended.
    pub(crate) fn keep_alive(
        &self,
        requests: impl Stream<Item = Result<LeaseKeepAliveRequest, Status>> + Send + 'static,
        requires_leader: bool,
    ) -> Replies<LeaseResponse> {
        let node = Arc::clone(&self.node);
        let renewals = requests.map(move |request| {
            let node = Arc::clone(&node);
            async move {
                let call = LeaseCall { id: request?.id, renew: true };
                let lease = lease::ask_leader(&node, call).await?;
                Ok(LeaseResponse { header: lease.header, id: lease.id, ttl: lease.ttl.max(0) })
            }
        });
        let node = Arc::clone(&self.node);
        let interrupted = async move { node.stream_interrupted(requires_leader).await };
        let mut responses =
            renewals.buffered(CONCURRENT_RENEWALS).boxed().take_until(interrupted.boxed());
        // If the stream was interrupted, its last item is the error that says why.
        stream::poll_fn(move |context| {
            let next = ready!(responses.poll_next_unpin(context));
            Poll::Ready(next.or_else(|| responses.take_result().map(|error| Err(error.into()))))
        })
        .boxed()
    }

    pub(crate) fn only_header(&self, revision: i64) -> Response<HeaderResponse> {
        Response::new(HeaderResponse { header: Some(self.node.header(revision)) })
    }
}

fn requires_leader<T>(request: &Request<T>) -> bool {
    request.metadata().get("hasleader").is_some_and(|value| value == "true")
}
