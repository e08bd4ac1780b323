//! etcd's services for operators: members, status, backups and moving the leadership.

use std::time::Duration;

use raft_cluster::service;
use tokio::time::timeout;
use tonic::{Request, Response, Status, async_trait};

use crate::api::{Api, Replies, Reply};
use crate::backup;
use crate::error::Error;
use crate::proto::etcd::alarm_request::AlarmAction;
use crate::proto::etcd::cluster_server::Cluster;
use crate::proto::etcd::maintenance_server::Maintenance;
use crate::proto::etcd::{
    AlarmRequest, Empty, HeaderResponse, Member, MemberAddRequest, MemberAddResponse,
    MemberRemoveRequest, MembersResponse, MoveLeaderRequest, SnapshotResponse, StatusResponse,
};
use crate::proto::internal::command::Operation;

/// The version of etcd that kv reports. Kubernetes trusts the progress responses of watches, and
/// serves consistent lists from its cache, only from this version on.
pub(crate) const ETCD_VERSION: &str = "3.5.13";
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

#[async_trait]
impl Cluster for Api {
    /// Gives the new member the next ID. It is a learner until it has caught up, and then votes.
    async fn member_add(&self, request: Request<MemberAddRequest>) -> Reply<MemberAddResponse> {
        let request = request.into_inner();
        if request.is_learner {
            let reason = "kv has no permanent learners: a new member votes once it has caught up";
            return Err(Status::unimplemented(reason));
        }
        let [url] = &request.peer_ur_ls[..] else { return Err(Error::InvalidPeerUrl.into()) };
        let (_, address) = url.split_once("://").ok_or(Error::InvalidPeerUrl)?;
        let retired = self.node.read().await?.highest_retired_member();
        let members = self.node.raft.members();
        if members.iter().any(|member| member.address == address) {
            return Err(Error::PeerUrlExists.into());
        }
        let highest = members.iter().map(|member| member.id).fold(retired, u64::max);
        let id = highest.checked_add(1).ok_or(Error::MemberExists)?;
        self.node.raft.add_member(id, address).await.map_err(Error::from)?;
        let MembersResponse { header, members } = self.members();
        let member = Member { id, peer_ur_ls: request.peer_ur_ls, ..Member::default() };
        Ok(Response::new(MemberAddResponse { header, member: Some(member), members }))
    }

    async fn member_remove(&self, request: Request<MemberRemoveRequest>) -> Reply<MembersResponse> {
        let id = request.into_inner().id;
        // After a linearizable read, this node's list of members is current.
        self.node.read().await?;
        if !self.node.raft.members().iter().any(|member| member.id == id) {
            return Err(Error::MemberNotFound.into());
        }
        // The ID is retired first, so that `member_add` can never give it out again.
        self.node.write(Operation::RetireMember(id)).await?;
        self.node.raft.remove_member(id).await.map_err(Error::from)?;
        Ok(Response::new(self.members()))
    }

    /// Answers without a leader, because clients use the list to find a node that works.
    async fn member_list(&self, _: Request<Empty>) -> Reply<MembersResponse> {
        Ok(Response::new(self.members()))
    }
}

#[async_trait]
impl Maintenance for Api {
    type SnapshotStream = Replies<SnapshotResponse>;

    /// There are never any alarms: a full store accepts puts again as soon as keys are deleted.
    async fn alarm(&self, request: Request<AlarmRequest>) -> Reply<HeaderResponse> {
        if request.into_inner().action() == AlarmAction::Activate {
            return Err(Status::unimplemented("kv has no alarms"));
        }
        Ok(self.only_header(self.node.store().revision()))
    }

    async fn status(&self, _: Request<Empty>) -> Reply<StatusResponse> {
        let raft = self.node.raft.status().ok_or(Error::Stopped)?;
        let store = self.node.store();
        let size = i64::try_from(store.total_bytes()).unwrap_or(i64::MAX);
        Ok(Response::new(StatusResponse {
            header: Some(self.node.header(store.revision())),
            version: ETCD_VERSION.to_owned(),
            db_size: size,
            db_size_in_use: size,
            leader: raft.leader.unwrap_or(0),
            raft_index: raft.commit,
            raft_term: raft.term,
            raft_applied_index: raft.applied,
            is_learner: !raft.members.is_voter(self.node.raft.id()),
        }))
    }

    async fn snapshot(&self, _: Request<Empty>) -> Reply<Self::SnapshotStream> {
        Ok(Response::new(backup::send(&self.node).await?))
    }

    async fn move_leader(&self, request: Request<MoveLeaderRequest>) -> Reply<HeaderResponse> {
        let target = request.into_inner().target_id;
        let raft = &self.node.raft;
        raft.confirm_leadership().await.map_err(Error::from)?;
        if target != raft.id() {
            raft.transfer_leadership(target).map_err(|_| Error::BadTransferee)?;
        }
        let mut leadership = raft.leadership();
        let moved = leadership.wait_for(|now| now.leader == Some(target));
        let result = timeout(TRANSFER_TIMEOUT, moved).await.map_err(|_| Error::TimedOut)?;
        result.map_err(|_| Error::Stopped)?;
        Ok(self.only_header(self.node.store().revision()))
    }
}

impl Api {
    fn members(&self) -> MembersResponse {
        let describe = |member: service::Member| {
            let is_this_node = member.id == self.node.raft.id();
            let url = if is_this_node { Some(self.node.client_url.clone()) } else { member.info };
            Member {
                id: member.id,
                // etcdctl shows a member without a name as "unstarted".
                name: if url.is_some() { format!("node-{}", member.id) } else { String::new() },
                peer_ur_ls: vec![format!("http://{}", member.address)],
                client_ur_ls: url.into_iter().collect(),
                is_learner: !member.is_voter,
            }
        };
        let members = self.node.raft.members().into_iter().map(describe).collect();
        MembersResponse { header: Some(self.node.header(0)), members }
    }
}
