//! The Cluster service.

use quorate_config::ids;
use quorate_core::members::{Member, MemberChange, Members, Rules};
use quorate_ids::MemberId;
use quorate_net::url::Url;
use quorate_proto::etcdserverpb::{
    self as pb, MemberAddRequest, MemberAddResponse, MemberListRequest, MemberListResponse,
    MemberPromoteRequest, MemberPromoteResponse, MemberRemoveRequest, MemberRemoveResponse,
    MemberUpdateRequest, MemberUpdateResponse, ResponseHeader, cluster_server::Cluster,
};
use tonic::{Request, Response, Status};

use super::{audit, context::Context, convert, errors::ApiError, metadata, permission};

const FIXED_MEMBERS: &str =
    "the members of a local cluster cannot be changed; start separate servers for that";

pub(super) struct ClusterService {
    context: Context,
    /// `None` if the members are fixed.
    rules: Option<Rules>,
}

#[tonic::async_trait]
impl Cluster for ClusterService {
    async fn member_list(
        &self,
        request: Request<MemberListRequest>,
    ) -> Result<Response<MemberListResponse>, Status> {
        let caller = metadata::check(&self.context, &request)?;
        if request.into_inner().linearizable {
            let barrier = self.context.node.read_barrier().await;
            barrier.map_err(ApiError::from)?;
        }
        permission::anyone(&self.context, &caller).await?;
        Ok(Response::new(MemberListResponse {
            header: self.header(),
            members: to_wire(&self.context.node.members()),
        }))
    }

    async fn member_add(
        &self,
        request: Request<MemberAddRequest>,
    ) -> Result<Response<MemberAddResponse>, Status> {
        let caller = metadata::check(&self.context, &request)?;
        audit::about_member(None, &request.get_ref().peer_ur_ls);
        // Checked before the permission (corner case 153).
        let peer_urls = check_urls(&request.get_ref().peer_ur_ls)?;
        permission::admin(&self.context, &caller).await?;
        let MemberAddRequest {
            is_learner,
            peer_ur_ls,
        } = request.into_inner();
        let id = self.new_member_id(&peer_urls).get();
        audit::about_member(Some(id), &peer_ur_ls);
        let change = MemberChange::Add {
            id,
            peer_urls: peer_urls.iter().map(ToString::to_string).collect(),
            is_learner,
        };
        let members = self.change(&change).await?;
        Ok(Response::new(MemberAddResponse {
            header: self.header(),
            member: members.get(id).map(convert::member),
            members: to_wire(&members),
        }))
    }

    async fn member_remove(
        &self,
        request: Request<MemberRemoveRequest>,
    ) -> Result<Response<MemberRemoveResponse>, Status> {
        let caller = metadata::check(&self.context, &request)?;
        let id = request.into_inner().id;
        audit::about_member(Some(id), &[]);
        permission::admin(&self.context, &caller).await?;
        let members = self.change(&MemberChange::Remove { id }).await?;
        Ok(Response::new(MemberRemoveResponse {
            header: self.header(),
            members: to_wire(&members),
        }))
    }

    async fn member_update(
        &self,
        request: Request<MemberUpdateRequest>,
    ) -> Result<Response<MemberUpdateResponse>, Status> {
        let caller = metadata::check(&self.context, &request)?;
        let MemberUpdateRequest { id, peer_ur_ls } = request.into_inner();
        audit::about_member(Some(id), &peer_ur_ls);
        permission::admin(&self.context, &caller).await?;
        // etcd does not check them, and panics later (corner case 157).
        let peer_urls = check_urls(&peer_ur_ls)?;
        let peer_urls = peer_urls.iter().map(ToString::to_string).collect();
        let members = self.change(&MemberChange::Update { id, peer_urls }).await?;
        Ok(Response::new(MemberUpdateResponse {
            header: self.header(),
            members: to_wire(&members),
        }))
    }

    async fn member_promote(
        &self,
        request: Request<MemberPromoteRequest>,
    ) -> Result<Response<MemberPromoteResponse>, Status> {
        let caller = metadata::check(&self.context, &request)?;
        let id = request.into_inner().id;
        audit::about_member(Some(id), &[]);
        permission::admin(&self.context, &caller).await?;
        let promotions = &self.context.node.metrics().promotions;
        let promoted = self.change(&MemberChange::Promote { id }).await;
        let members = promoted.inspect_err(|status| promotions.failed(status.message()))?;
        promotions.successes.increment();
        Ok(Response::new(MemberPromoteResponse {
            header: self.header(),
            members: to_wire(&members),
        }))
    }
}

impl ClusterService {
    pub(super) fn new(context: Context, rules: Option<Rules>) -> Self {
        Self { context, rules }
    }

    async fn change(&self, change: &MemberChange) -> Result<Members, Status> {
        let rules = self
            .rules
            .ok_or_else(|| Status::failed_precondition(FIXED_MEMBERS))?;
        let changed = self.context.node.change_members(change, rules).await;
        Ok(changed.map_err(ApiError::from)?)
    }

    /// Returns the ID of a new member. etcd uses the time instead of the log index. Since an ID is
    /// never used again, a member that was removed could not be added again within a second.
    fn new_member_id(&self, peer_urls: &[Url]) -> MemberId {
        let index = self.context.node.with_state(|state| state.applied_index());
        ids::member_id(peer_urls, &index.to_string())
    }

    /// As in etcd, responses about members contain no revision.
    #[expect(clippy::unnecessary_wraps, reason = "headers are optional in messages")]
    fn header(&self) -> Option<ResponseHeader> {
        Some(self.context.header(0))
    }
}

fn to_wire(members: &Members) -> Vec<pb::Member> {
    members
        .iter()
        .map(|member: &Member| convert::member(member))
        .collect()
}

/// Checks that there is at least one URL and that all are valid. Returns them in order.
fn check_urls(texts: &[String]) -> Result<Vec<Url>, ApiError> {
    let urls = texts.iter().map(|text| Url::parse(text));
    let urls = urls.collect::<Result<Vec<_>, _>>();
    let mut urls = urls.map_err(|_| ApiError::BadMemberUrls)?;
    if urls.is_empty() {
        return Err(ApiError::BadMemberUrls);
    }
    urls.sort();
    Ok(urls)
}
