//! Raft's calls to another member.

use std::sync::Arc;

use futures_util::{Stream, StreamExt as _, stream};
use quorate_ids::MemberId;
use quorate_proto::peer::{
    AppendRequest, AppendResponse, SnapshotHead, SnapshotRequest, SnapshotResponse,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
    snapshot_request::Part,
};
use tonic::{Response, Status, Streaming};

use super::{End, Tap, audit::AuditedStream, text};
use crate::{
    peers::{PeerClient, Peers},
    raft::types::Vote,
};

/// The connection to a peer, which traces Raft's messages.
#[derive(Clone)]
pub(in crate::raft) struct TracedPeer {
    peers: Arc<Peers>,
    peer_id: MemberId,
    tap: Tap,
}

impl TracedPeer {
    pub(in crate::raft) fn new(peers: Arc<Peers>, peer_id: MemberId, tap: Tap) -> Self {
        Self {
            peers,
            peer_id,
            tap,
        }
    }

    /// Returns the current client, whose URLs can change.
    fn client(&self) -> Result<PeerClient, Status> {
        let client = self.peers.get(self.peer_id);
        client.ok_or_else(|| Status::unavailable("the URLs of the peer are not known yet"))
    }

    /// Starts a call with a single request.
    fn call(&self, client: &PeerClient, text: impl FnOnce() -> String) -> End {
        let call = self.tap.call(client.name());
        call.sent(text);
        call
    }

    fn answered<T>(&self, call: &End, answer: Result<Response<T>, Status>) -> Result<T, Status> {
        let answer = self.checked(answer)?.into_inner();
        call.arrived();
        Ok(answer)
    }

    fn checked<T>(&self, answer: Result<T, Status>) -> Result<T, Status> {
        answer.inspect_err(|status| self.peers.failed(status))
    }

    pub(in crate::raft) async fn vote(&self, request: VoteRequest) -> Result<VoteResponse, Status> {
        let client = self.client()?;
        let call = self.call(&client, || text::vote("vote", &request));
        let answer = client.rpc().vote(call.request(request)).await;
        self.answered(&call, answer)
    }

    pub(in crate::raft) async fn pre_vote(
        &self,
        request: VoteRequest,
    ) -> Result<VoteResponse, Status> {
        let client = self.client()?;
        let call = self.call(&client, || text::vote("pre-vote", &request));
        let answer = client.rpc().pre_vote(call.request(request)).await;
        self.answered(&call, answer)
    }

    pub(in crate::raft) async fn transfer_leader(
        &self,
        request: TransferLeaderRequest,
    ) -> Result<TransferLeaderResponse, Status> {
        let client = self.client()?;
        let call = self.call(&client, || "hand-over".to_owned());
        let request = call.request(request);
        let answer = client.rpc().transfer_leader(request).await;
        self.answered(&call, answer)
    }

    /// Sends append requests. Returns their answers, in order.
    pub(in crate::raft) async fn append<S>(
        &self,
        requests: S,
        has_entries: bool,
    ) -> Result<impl Stream<Item = Result<AppendResponse, Status>> + Unpin + use<S>, Status>
    where
        S: Stream<Item = AppendRequest> + Send + 'static,
    {
        let client = self.client()?;
        let call = self.tap.call(client.name());
        let audited = AuditedStream::new(&self.tap, self.peer_id.get());
        let (sending, auditing) = (call.clone(), audited.clone());
        let requests = requests.inspect(move |request| {
            sending.sent(|| text::append(request));
            auditing.iter().for_each(|it| it.sent(request));
        });
        let mut rpc = if has_entries {
            client.transfer_rpc()
        } else {
            client.rpc()
        };
        let answers = rpc.append(call.request(requests)).await;
        let answers = self.checked(answers)?;
        Ok(answers.into_inner().inspect(move |answer| {
            if let Ok(answer) = answer {
                call.arrived();
                audited.iter().for_each(|it| it.arrived(answer));
            }
        }))
    }

    /// Runs the transfer of a snapshot, which ends with the peer's vote. Like the answer to a heartbeat, this
    /// can confirm a read.
    pub(in crate::raft) async fn audited<E>(
        &self,
        transfer: impl Future<Output = Result<Vote, E>>,
    ) -> Result<Vote, E> {
        let audit = self.tap.audit.as_ref().map(|it| (it, it.moment()));
        let vote = transfer.await?;
        if let Some((audit, sent)) = audit {
            audit.accepted(self.peer_id.get(), vote.leader_id.term, sent);
        }
        Ok(vote)
    }

    /// Sends a snapshot. Only its head is traced.
    pub(in crate::raft) async fn snapshot(
        &self,
        head: SnapshotHead,
        chunks: impl Stream<Item = SnapshotRequest> + Send + 'static,
    ) -> Result<Streaming<SnapshotResponse>, Status> {
        let client = self.client()?;
        let call = self.call(&client, || text::snapshot(&head));
        let head = SnapshotRequest {
            part: Some(Part::Head(head)),
        };
        let parts = stream::iter([head]).chain(chunks);
        let answers = client.transfer_rpc().snapshot(call.request(parts)).await;
        Ok(self.checked(answers)?.into_inner())
    }
}
