//! etcd's services for keys, watches and leases. gRPC and the JSON gateway both call these methods.

use std::sync::Arc;
use std::task::{Poll, ready};

use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt as _, Stream, StreamExt as _};
use tokio::task::spawn_blocking;
use tonic::{Request, Response, Status, Streaming, async_trait};

use crate::admission::requires_leader;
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

/// The response to a transaction that has only one operation.
struct Outcome {
    header: ResponseHeader,
    result: OpResult,
}

#[async_trait]
impl Kv for Api {
    async fn put(&self, request: Request<PutRequest>) -> Reply<PutResponse> {
        let op = Op::RequestPut(request.into_inner());
        let Outcome { header, result } = self.run_as_transaction(op).await?;
        let OpResult::ResponsePut(put) = result else { unreachable!("this was a put") };
        Ok(Response::new(PutResponse { header: Some(header), ..put }))
    }

    async fn delete_range(
        &self,
        request: Request<DeleteRangeRequest>,
    ) -> Reply<DeleteRangeResponse> {
        let op = Op::RequestDeleteRange(request.into_inner());
        let Outcome { header, result } = self.run_as_transaction(op).await?;
        let OpResult::ResponseDeleteRange(deleted) = result else {
            unreachable!("this was a delete")
        };
        Ok(Response::new(DeleteRangeResponse { header: Some(header), ..deleted }))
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
        let reads_one_current_key = request.range_end.is_empty() && request.revision <= 0;
        let response = if reads_one_current_key {
            store.range(&request)?
        } else {
            // This may visit millions of keys, which would stall the other tasks on this thread.
            let reader = spawn_blocking(move || store.range(&request));
            let result = reader.await.map_err(|_| Error::Stopped)?;
            result?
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
        let requires_leader = requires_leader(request.metadata().as_ref());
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
        let requires_leader = requires_leader(request.metadata().as_ref());
        Ok(Response::new(self.keep_alive(request.into_inner(), requires_leader)))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<LeaseTimeToLiveRequest>,
    ) -> Reply<LeaseTimeToLiveResponse> {
        let LeaseTimeToLiveRequest { id, keys } = request.into_inner();
        let mut response = lease::ask_leader(&self.node, LeaseCall { id, renew: false }).await?;
        // The keys may be large, so they are read here and not in the task that renews all leases.
        if keys && response.ttl != lease::ENDED {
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
    /// Validates a transaction, and replicates it.
    async fn transaction(&self, request: TxnRequest) -> Result<TxnResponse, Error> {
        store::validate(&request)?;
        if store::has_puts(&request) {
            self.node.check_quota()?;
        }
        let applied = self.node.write(Operation::Txn(request)).await?;
        let header = Some(self.node.header(applied.revision));
        let response = applied.txn.expect("applying a transaction returns its response");
        Ok(TxnResponse { header, ..response })
    }

    /// Runs a put or a delete as a transaction with one operation.
    async fn run_as_transaction(&self, op: Op) -> Result<Outcome, Error> {
        let success = vec![RequestOp { op: Some(op) }];
        let request = TxnRequest { success, ..TxnRequest::default() };
        let mut response = self.transaction(request).await?;
        let only_response = response.responses.pop().expect("the operation has a response");
        Ok(Outcome {
            header: response.header.expect("`transaction` sets the header"),
            result: only_response.op_result.expect("the store sets the result"),
        })
    }

    /// Renews the lease of each request, and responds in the order of the requests.
    pub(crate) fn keep_alive(
        &self,
        requests: impl Stream<Item = Result<LeaseKeepAliveRequest, Status>> + Send + 'static,
        requires_leader: bool,
    ) -> Replies<LeaseResponse> {
        let node = Arc::clone(&self.node);
        let renewals = requests.map(move |request| renew(Arc::clone(&node), request));
        let responses = renewals.buffered(CONCURRENT_RENEWALS).boxed();

        let node = Arc::clone(&self.node);
        let interrupted = async move { node.stream_interrupted(requires_leader).await };
        until_interrupted(responses, interrupted.boxed())
    }

    pub(crate) fn only_header(&self, revision: i64) -> Response<HeaderResponse> {
        Response::new(HeaderResponse { header: Some(self.node.header(revision)) })
    }
}

/// Renews one lease. A TTL of zero in the response says that it has ended.
async fn renew(
    node: Arc<Node>,
    request: Result<LeaseKeepAliveRequest, Status>,
) -> Result<LeaseResponse, Status> {
    let id = request?.id;
    let lease = lease::ask_leader(&node, LeaseCall { id, renew: true }).await?;
    Ok(LeaseResponse { header: lease.header, id: lease.id, ttl: lease.ttl.max(0) })
}

/// Passes the responses on. If `interrupted` completes first, the stream ends with its error.
fn until_interrupted(
    responses: Replies<LeaseResponse>,
    interrupted: BoxFuture<'static, Error>,
) -> Replies<LeaseResponse> {
    let mut responses = responses.take_until(interrupted);
    let with_error = stream::poll_fn(move |context| {
        let response = ready!(responses.poll_next_unpin(context));
        if response.is_some() {
            return Poll::Ready(response);
        }
        // The error can be taken only once, so the next poll ends the stream.
        match responses.take_result() {
            Some(error) => Poll::Ready(Some(Err(Status::from(error)))),
            None => Poll::Ready(None),
        }
    });
    with_error.boxed()
}
